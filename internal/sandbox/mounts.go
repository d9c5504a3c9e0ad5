package sandbox

import (
	"path/filepath"
	"slices"
	"strings"
)

// mount is what a line of /proc/self/mountinfo says about the sandbox.
type mount struct {
	point string
	// protected: the mount is read-only, though its file system is not. After an I/O error both are.
	protected bool
	// hiddenBy is the setting of the unit that covers the machine's directory, or "".
	hiddenBy string
}

var unescape = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)

func parseMounts(table string) []mount {
	var all []mount
	for line := range strings.Lines(table) {
		before, after, _ := strings.Cut(strings.TrimSpace(line), " - ")
		own, system := strings.Split(before, " "), strings.Split(after, " ")
		if len(own) < 6 || len(system) < 3 {
			continue
		}
		root, m := own[3], mount{point: unescape.Replace(own[4])}
		m.protected = readOnly(own[5]) && !readOnly(system[2])
		switch {
		case strings.Contains(root, "/systemd-private-"):
			m.hiddenBy = "PrivateTmp"
		case strings.Contains(root, "/systemd/inaccessible/") && slices.Contains([]string{"/home", "/root", "/run/user"}, m.point):
			m.hiddenBy = "ProtectHome"
		case m.point == "/dev" && system[0] == "tmpfs" && m.protected:
			m.hiddenBy = "PrivateDevices"
		}
		all = append(all, m)
	}
	return all
}

func readOnly(options string) bool {
	return slices.ContainsFunc(strings.Split(options, ","), func(o string) bool { return o == "ro" || o == "emergency_ro" })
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
