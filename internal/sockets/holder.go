package sockets

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/prometheus/procfs"
)

// mostFiles bounds the descriptors that Holds reads. A server opens its listeners early, and has one or two for each client.
const mostFiles = 1024

// Holds reports whether the process has a socket open. The agent's unit lacks the permission for that.
func (p Process) Holds(socket Listener) (bool, error) {
	dir, err := os.Open(fmt.Sprintf("/proc/%d/fd", p))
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

// SharesProcess reports whether one process holds both sockets. If their holder cannot be seen, their cgroups decide.
func (l Listener) SharesProcess(other Listener) bool {
	if l.Cgroup != other.Cgroup {
		return false
	}
	all, _ := procfs.AllProcs() // then no holder is seen
	for _, p := range all {
		if holds, _ := Process(p.PID).Holds(l); holds {
			both, _ := Process(p.PID).Holds(other)
			return both
		}
	}
	return true
}
