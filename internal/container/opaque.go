package container

import (
	"errors"
	"io/fs"
	"slices"

	"github.com/prometheus/procfs"

	"earshot/internal/sockets"
)

// opaqueProxy reports that the holder of a port is a proxy that does not reveal where it leads.
func opaqueProxy(c census, p Port) bool {
	holder := p.holder()
	socket := p.Own[slices.IndexFunc(p.Own, func(l sockets.Listener) bool { return l.Inode == holder })]
	return slices.ContainsFunc(c.proxies, func(process procfs.Proc) bool {
		tells := holders[programOf(process)].target != nil
		if tells || !p.sharesUser(process) {
			return false
		}
		has, err := sockets.Process(process.PID).Holds(socket)
		if errors.Is(err, fs.ErrPermission) { // as in the agent's unit
			return sharesCgroup(process, socket)
		}
		return has
	})
}

// sharesCgroup reports whether a process is in the cgroup that made a socket. Its id is the inode of its directory.
func sharesCgroup(process procfs.Proc, socket sockets.Listener) bool {
	cgroups, _ := process.Cgroups() // the process may have ended
	unified := slices.IndexFunc(cgroups, func(c procfs.Cgroup) bool { return c.HierarchyID == 0 })
	if unified < 0 || cgroups[unified].Path == "/" || socket.Cgroup == 0 { // everything may be in the top one
		return false
	}
	path := cgroups[unified].Path
	return inodeOf("/sys/fs/cgroup"+path) == socket.Cgroup || inodeOf("/sys/fs/cgroup/unified"+path) == socket.Cgroup
}
