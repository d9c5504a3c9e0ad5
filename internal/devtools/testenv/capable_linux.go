package testenv

import (
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// Capable reports whether this process has a capability such as unix.CAP_SYS_NICE for the whole
// machine. The root of a user namespace does not.
func Capable(capability int) bool {
	// A kernel without user namespaces has no such file.
	if users, err := os.ReadFile("/proc/self/uid_map"); err == nil && strings.Join(strings.Fields(string(users)), " ") != "0 0 4294967295" {
		return false
	}
	var sets [2]unix.CapUserData
	if err := unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &sets[0]); err != nil {
		return false
	}
	return sets[capability/32].Effective&(1<<(capability%32)) != 0
}
