package lab

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// What a package brings is gone with the program that needed it. Other files are the machine's.
func TestPackagesLeaveNoTrace(t *testing.T) {
	trace := filepath.Base(t.TempDir()) + "-trace"
	own := []string{"/etc/" + trace, "/usr/sbin/" + trace, "/var/lib/" + trace}
	shared := filepath.Join("/var/tmp", trace)
	t.Cleanup(func() { os.Remove(shared) })
	installed := make(chan error)
	go func() { // its thread ends with it
		err := copyFolders()
		if err == nil {
			for _, path := range append(own, shared) {
				err = errors.Join(err, os.WriteFile(path, nil, 0o600))
			}
		}
		installed <- err
	}()
	require.NoError(t, <-installed)
	for _, path := range own {
		if _, err := os.Stat(path); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("%s is on the machine: %v", path, err)
			os.Remove(path)
		}
	}
	_, err := os.Stat(shared)
	assert.NoError(t, err)
}

// The lab's own namespaces stand for the host here.
func TestPackageScriptsDoNotReachTheHost(t *testing.T) {
	require.NoError(t, os.MkdirAll("/run/systemd/system", 0o755))
	t.Cleanup(func() { _ = os.RemoveAll("/run/systemd") }) // it ends with the namespace anyway
	shares := func(kind string) string {
		own, err := os.Readlink("/proc/thread-self/ns/" + kind)
		require.NoError(t, err)
		return `"$(readlink /proc/self/ns/` + kind + `)" = "` + own + `"`
	}
	for what, reached := range map[string]string{
		"systemd": "-d /run/systemd/system", "sysctl": "-w /proc/sys/net/ipv4/ip_forward", "sysfs": "-d /sys/module",
		"processes": shares("pid"), "network": shares("net"),
	} {
		script := "if [ " + reached + " ]; then echo yes; else echo no; fi"
		plain, _ := exec.Command("sh", "-c", script).CombinedOutput()
		got, err := isolated(t.Context(), "sh", "-c", script).CombinedOutput()
		if string(plain) != "yes\n" || string(got) != "no\n" {
			t.Errorf("a script reaches %s: %q (%v), and without isolation %q", what, got, err, plain)
		}
	}
}
