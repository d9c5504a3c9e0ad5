package units

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
)

// cgroupOf is the cgroup in which systemd keeps a process, or "". A machine may have hierarchies of both
// versions, and systemd uses the one in which it has its own scope.
func (s Systemd) cgroupOf(pid string) string {
	for _, hierarchy := range []string{"", "name=systemd"} {
		if strings.HasSuffix(s.cgroupIn(hierarchy, "1"), "/init.scope") {
			return s.cgroupIn(hierarchy, pid)
		}
	}
	return ""
}

func (s Systemd) cgroupIn(hierarchy, pid string) string {
	text, _ := os.ReadFile(s.path("/proc/" + pid + "/cgroup"))
	for line := range strings.Lines(string(text)) {
		if f := strings.SplitN(strings.TrimSpace(line), ":", 3); len(f) == 3 && f[1] == hierarchy {
			return f[2]
		}
	}
	return ""
}

// top is the cgroup below which systemd works. It is empty, except in some containers.
func (s Systemd) top() string { return strings.TrimSuffix(s.cgroupOf("1"), "/init.scope") }

// own is the unit of this process, or "".
func (s Systemd) own() string { return unitIn(strings.TrimPrefix(s.cgroupOf("self"), s.top())) }

// cgroupsByID has the paths of all cgroups of version 2. The id of each is the inode of its directory, of
// which a 32-bit machine has the lower half.
func (s Systemd) cgroupsByID() map[uint32]string {
	paths := map[uint32]string{}
	for _, mount := range []string{"/sys/fs/cgroup", "/sys/fs/cgroup/unified"} {
		root := s.path(mount + s.top())
		if _, err := os.Stat(root + "/cgroup.controllers"); err != nil {
			continue
		}
		_ = filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
			var st syscall.Stat_t
			if err == nil && d.IsDir() && syscall.Stat(path, &st) == nil { // cgroups come and go
				paths[uint32(st.Ino)] = strings.TrimPrefix(path, root)
			}
			return nil
		})
	}
	return paths
}

// unitName is what may go into a unit file. Others can name the cgroups that were delegated to them.
var unitName = regexp.MustCompile(`^[\w:.@\\-]+\.(service|scope|socket)$`)

// unitIn is the system's unit that has a cgroup, or "". What lies below it is that unit's own business, as
// the services of a user are.
func unitIn(cgroup string) string {
	for name := range strings.SplitSeq(strings.TrimPrefix(cgroup, "/"), "/") {
		name = strings.TrimPrefix(name, "_") // systemd's escape for names that the kernel might use
		if unitName.MatchString(name) {
			return name
		}
		if !strings.HasSuffix(name, ".slice") {
			break
		}
	}
	return ""
}

// stoppedBy are the units whose stop ends the processes of a cgroup.
func stoppedBy(cgroup string) []string {
	unit := unitIn(cgroup)
	is := func(prefix string) bool { return strings.HasPrefix(unit, prefix) && strings.HasSuffix(unit, ".scope") }
	switch {
	case is("docker-"), strings.HasPrefix(cgroup, "/docker/"): // systemd leaves containers to their engine
		return []string{"docker.service"}
	case is("cri-containerd-"), is("nerdctl-"):
		return []string{"containerd.service"}
	case is("crio-"):
		return []string{"crio.service"}
	case is("libpod-"):
		return []string{unit, "podman-restart.service"}
	case unit == "", unit == "init.scope", strings.HasSuffix(unit, ".socket"):
		return nil
	}
	return []string{unit}
}
