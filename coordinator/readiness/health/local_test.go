package health

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"earshot/internal/devtools/testenv"
)

func TestFile(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "weight")
	spec := Spec{Kind: kindFile, Target: path}
	judges(t, spec, "does not exist")
	write(t, path, "5\n")
	judges(t, spec, "")
	spec.Expect = "/^[1-9]/"
	judges(t, spec, "")
	write(t, path, "0\n")
	judges(t, spec, "does not match")
	write(t, path, string(make([]byte, maxContent+1)))
	judges(t, spec, "longer than 64 KiB")
	spec.Target = dir
	judges(t, spec, "not a regular file")
	spec.Expect = ""
	judges(t, spec, "")
}

// Opening a pipe without a writer would block.
func TestFileDoesNotWaitForAPipe(t *testing.T) {
	path := filepath.Join(t.TempDir(), "pipe")
	require.NoError(t, unix.Mkfifo(path, 0o600))
	judges(t, Spec{Kind: kindFile, Target: path, Expect: "x"}, "not a regular file")
}

func write(t *testing.T, path, text string) {
	t.Helper()
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
}

// program copies a program to a new file with that name.
func program(t *testing.T, name string) string {
	t.Helper()
	data, err := os.ReadFile("/bin/sleep")
	if err != nil {
		t.Skip(err)
	}
	path := filepath.Join(t.TempDir(), name)
	require.NoError(t, os.WriteFile(path, data, 0o700))
	return path
}

func TestProcess(t *testing.T) {
	for kind, name := range map[string]string{"short": "es", "long": "earshot-test-with-a-long-name"} {
		t.Run(kind, func(t *testing.T) {
			name := fmt.Sprint(os.Getpid(), name) // this test may run twice on the machine
			cmd := exec.Command(program(t, name), "60")
			byName := Spec{Kind: kindProcess, Target: name}
			c := makeCheck(t, byName)
			a := attempts{check: c}
			require.Error(t, a.once(t.Context()), "it runs before its start")
			require.NoError(t, cmd.Start())
			pidFile := filepath.Join(t.TempDir(), "pid")
			write(t, pidFile, fmt.Sprintf(" %d\n", cmd.Process.Pid))
			byFile := Spec{Kind: kindProcess, Target: pidFile}
			for range 2 { // the second time it is known where to look
				assert.NoError(t, a.once(t.Context()))
				judges(t, byFile, "")
			}
			require.NoError(t, cmd.Process.Kill())
			// Also while it is a zombie.
			testenv.Eventually(t, "the process is no more", func() bool { return a.once(t.Context()) != nil })
			judges(t, byFile, "does not run")
			_ = cmd.Wait() // says that it was killed
			judges(t, byName, name+" does not run")
			judges(t, byFile, "does not run")
		})
	}
}

func TestProcessCheckRejectsInvalidPidFiles(t *testing.T) {
	path := filepath.Join(t.TempDir(), "pid")
	spec := Spec{Kind: kindProcess, Target: path}
	judges(t, spec, "no such file")
	for _, text := range []string{"", "nginx\n", "-1\n", "0\n"} {
		write(t, path, text)
		judges(t, spec, "no process ID")
	}
	write(t, path, string(make([]byte, maxContent+1)))
	judges(t, spec, "longer than")
}
