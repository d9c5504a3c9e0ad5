package lab

import (
	"bufio"
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"earshot/internal/devtools/testenv"
)

// startVictim starts a second program with a lab of its own, and waits until its processes run. The
// mark in their arguments identifies them.
func startVictim(t *testing.T, mark string) *exec.Cmd {
	t.Helper()
	cmd := exec.Command("/proc/self/exe", "victim", mark)
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Process.Kill() })
	line, err := bufio.NewReader(out).ReadString('\n')
	if err != nil || !strings.HasPrefix(line, "ready") {
		t.Fatalf("second program: %q, %v", line, err)
	}
	return cmd
}

func marked(mark string) ([]string, error) {
	files, err := filepath.Glob("/proc/[0-9]*/cmdline")
	if err != nil {
		return nil, err
	}
	var found []string
	for _, f := range files {
		args, err := os.ReadFile(f)
		if err != nil {
			continue // it has just ended
		}
		if bytes.Contains(args, []byte(mark)) {
			found = append(found, string(bytes.ReplaceAll(args, []byte{0}, []byte{' '})))
		}
	}
	return found, nil
}

// However a program ends, none of its processes and namespaces is left.
func TestNothingIsLeftBehind(t *testing.T) {
	for _, s := range []syscall.Signal{unix.SIGKILL, unix.SIGTERM, unix.SIGINT} {
		t.Run(s.String(), func(t *testing.T) {
			mark := fmt.Sprintf("victim-%d-%d", os.Getpid(), s)
			cmd := startVictim(t, mark)
			Eventually(t, time.Minute, "the second program runs", func() error {
				found, err := marked(mark)
				if err == nil && len(found) != 6 { // outside, inside, two children with one child each
					err = fmt.Errorf("its processes: %q", found)
				}
				return err
			})
			require.NoError(t, cmd.Process.Signal(s))
			_ = cmd.Wait()
			Eventually(t, time.Minute, "all processes gone", func() error {
				found, err := marked(mark)
				if err == nil && len(found) > 0 {
					err = fmt.Errorf("still there: %q", found)
				}
				return err
			})
			_, err := os.Stat("/run/netns")
			assert.ErrorIs(t, err, os.ErrNotExist, "named namespaces")
		})
	}
}

// A lab without agents needs no root: nobody runs the tests of this package again.
func TestRootless(t *testing.T) {
	_, err := os.ReadFile("/proc/self/uid_map")
	require.NoError(t, err)
	if !initialUsers(t) {
		t.Log("already in a user namespace: all other tests show it")
		return
	}
	dir, err := os.MkdirTemp("", "rootless")
	require.NoError(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) }) // the directory is on the private tmpfs
	require.NoError(t, os.Chmod(dir, 0o755))
	bin := filepath.Join(dir, "lab.test")
	self, err := os.ReadFile("/proc/self/exe")
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(bin, self, 0o755))
	cmd := exec.Command(bin, "-test.run=ManySources|OneWay|LeftBehind|Snooping|Snapshot", "-test.v")
	cmd.Dir = "/"
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 65534, Gid: 65534}}
	out, err := cmd.CombinedOutput()
	if _, reason, skipped := strings.Cut(string(out), testenv.SkipPrefix); skipped {
		t.Skip(strings.TrimSpace(reason))
	}
	if err != nil {
		t.Fatalf("as nobody: %v\n%s", err, out)
	}
}

// initialUsers reports whether this is the initial user namespace.
func initialUsers(t *testing.T) bool {
	t.Helper()
	text, err := os.ReadFile("/proc/self/uid_map")
	require.NoError(t, err)
	return strings.Join(strings.Fields(string(text)), " ") == "0 0 4294967295"
}
