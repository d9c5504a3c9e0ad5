package container

import (
	"errors"
	"fmt"
	"io/fs"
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
		has, err := process.Holds(socket)
		if errors.Is(err, fs.ErrPermission) { // as in the agent's unit
			return sharesCgroup(process, socket)
		}
		return has
	})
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
