package main

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

// The README's demo. The demo itself fails if a request fails that should not.
func TestMakeDemo(t *testing.T) {
	if testing.Short() || os.Geteuid() != 0 {
		t.Skip("a long test: run it with make stories")
	}
	out, err := exec.CommandContext(t.Context(), "make", "-C", "../..", "demo").CombinedOutput()
	if err != nil || !strings.Contains(string(out), "It has removed its network namespaces") {
		t.Errorf("%v\n%s", err, out)
	}
}
