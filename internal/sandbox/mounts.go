package sandbox

import (
	"path/filepath"
	"slices"
	"strings"

	"github.com/prometheus/procfs"
)

// mount is what a line of /proc/self/mountinfo says about the sandbox.
type mount struct {
	point string
	// protected: the mount is read-only, though its file system is not. After an I/O error both are.
	protected bool
	// hiddenBy is the setting of the unit that covers the machine's directory, or "".
	hiddenBy string
}

// unescape reverts the kernel's escapes, which procfs leaves in a path.
var unescape = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)

func mountsOf(table []*procfs.MountInfo) []mount {
	var all []mount
	for _, info := range table {
		m := mount{point: unescape.Replace(info.MountPoint), protected: readOnly(info.Options) && !readOnly(info.SuperOptions)}
		switch {
		case strings.Contains(info.Root, "/systemd-private-"):
			m.hiddenBy = "PrivateTmp"
		case strings.Contains(info.Root, "/systemd/inaccessible/") && slices.Contains([]string{"/home", "/root", "/run/user"}, m.point):
			m.hiddenBy = "ProtectHome"
		case m.point == "/dev" && info.FSType == "tmpfs" && m.protected:
			m.hiddenBy = "PrivateDevices"
		}
		all = append(all, m)
	}
	return all
}

func readOnly(options map[string]string) bool {
	_, ordinary := options["ro"]
	_, afterError := options["emergency_ro"]
	return ordinary || afterError
}

// mountOf returns the mount that has a path. Of several at one place, the last one is on top.
func mountOf(mounts []mount, path string) (found mount) {
	path = filepath.Clean(path) + "/"
	for _, m := range mounts {
		if strings.HasPrefix(path, strings.TrimSuffix(m.point, "/")+"/") && len(m.point) >= len(found.point) {
			found = m
		}
	}
	return found
}
