package nft

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// envProbe makes the test program print the failures that Probe finds.
const envProbe = "EARSHOT_TEST_PROBE"

func printFailures() int {
	for _, f := range worst(Probe(nil)) {
		fmt.Fprintln(os.Stdout, f.Text(), "->", f.Fix)
	}
	return 0
}

// In a user namespace a process has all capabilities, and still the kernel may refuse. Probe then names the
// user namespace, and neither a kernel version nor a module.
func TestProbeInAUserNamespace(t *testing.T) {
	t.Parallel()
	for name, flags := range map[string]uintptr{"its own network": syscall.CLONE_NEWNET, "the network of others": 0} {
		t.Run(name, func(t *testing.T) {
			root := []syscall.SysProcIDMap{{ContainerID: 0, HostID: 0, Size: 1}}
			cmd := exec.Command("/proc/self/exe")
			cmd.Env = append(os.Environ(), envProbe+"=1")
			cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWUSER | flags, UidMappings: root, GidMappings: root}
			var out []byte
			var err error
			nfttest.New(t).Do(func() { out, err = cmd.CombinedOutput() })
			if errors.Is(err, syscall.EPERM) || errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EINVAL) {
				t.Skipf("this machine allows no user namespaces: %v", err)
			}
			if err != nil || flags == 0 && len(out) == 0 {
				t.Fatalf("%v, failures: %q", err, out)
			}
			for line := range strings.Lines(string(out)) {
				t.Log(line)
				if !strings.Contains(line, "user namespace") || strings.Contains(line, "Linux") || strings.Contains(line, "modprobe") {
					t.Error("this failure does not name its cause")
				}
			}
		})
	}
}

func TestMissingNFTablesIsNamed(t *testing.T) {
	f := openFinding(&spec.UnsupportedError{Feature: "nf_tables", Needs: "its module"})
	if f.Severity != spec.Fail || !strings.HasPrefix(f.Text(), "nf_tables: not supported") || !strings.Contains(f.Fix, "NF_TABLES") {
		t.Errorf("finding %+v", f)
	}
}
