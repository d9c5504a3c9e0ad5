package testenv

import (
	"os"
	"strings"
)

// InGuest reports whether this is a guest of make kernels. Only there may a test change the kernel.
func InGuest() bool {
	options, _ := os.ReadFile("/proc/cmdline") // a guest has it
	return strings.Contains(string(options), "earshot_guest")
}
