package container

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"earshot/internal/sockets"
)

// opaqueProxy reports that the holder of a port is a proxy that does not reveal where it leads.
func opaqueProxy(c census, p Port) bool {
	holder := p.holder()
	socket := p.Own[slices.IndexFunc(p.Own, func(l sockets.Listener) bool { return l.Inode == holder })]
	return slices.ContainsFunc(c.proxies, func(process sockets.Process) bool {
		tells := holders[programOf(process)].target != nil
		if tells || !p.sharesUser(process) {
			return false
		}
		has, err := hasSocket(process, socket)
		if errors.Is(err, fs.ErrPermission) { // as in the agent's unit
			return sharesCgroup(process, socket)
		}
		return has
	})
}

// mostFiles bounds the descriptors that hasSocket reads. A proxy has two for each client.
const mostFiles = 1024

func hasSocket(process sockets.Process, socket sockets.Listener) (bool, error) {
	dir, err := os.Open(fmt.Sprintf("/proc/%d/fd", process))
	if err != nil {
		return false, err
	}
	defer dir.Close()
	names, _ := dir.Readdirnames(mostFiles)
	wanted := fmt.Sprintf("socket:[%d]", socket.Inode)
	for _, name := range names {
		target, err := os.Readlink(dir.Name() + "/" + name)
		if target == wanted || errors.Is(err, fs.ErrPermission) {
			return err == nil, err
		}
	}
	return false, nil
}

// sharesCgroup reports whether a process is in the cgroup that made a socket. Its id is the inode of its directory.
func sharesCgroup(process sockets.Process, socket sockets.Listener) bool {
	_, path, _ := strings.Cut(readFile(fmt.Sprintf("/proc/%d/cgroup", process)), "0::/")
	path = strings.TrimSpace(path)
	if path == "" || socket.Cgroup == 0 { // everything may be in the top one
		return false
	}
	return inodeOf("/sys/fs/cgroup/"+path) == socket.Cgroup || inodeOf("/sys/fs/cgroup/unified/"+path) == socket.Cgroup
}
