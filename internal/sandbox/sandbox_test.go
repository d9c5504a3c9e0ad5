package sandbox

import (
	"fmt"
	"io/fs"
	"net"
	"strings"
	"syscall"
	"testing"

	"github.com/prometheus/procfs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/internal/devtools/testenv"
)

// inUnit are the limits of the unit. The disk at /mnt/bad disk was remounted after an I/O error.
func inUnit(t *testing.T) limits {
	t.Helper()
	proc, err := procfs.NewFS("testdata/proc")
	require.NoError(t, err)
	table, err := proc.GetMounts()
	require.NoError(t, err)
	return limits{unprivileged: true, noSetuid: true, mounts: mountsOf(table)}
}

func TestErrorsAboutFiles(t *testing.T) {
	failed := func(op, path string, errno syscall.Errno) error {
		return fmt.Errorf("start: %w", &fs.PathError{Op: op, Path: path, Err: errno})
	}
	for err, want := range map[error]string{
		failed("mkdir", "/srv/earshot", syscall.EROFS):         "ReadWritePaths=/srv/earshot with",
		failed("open", "/srv/earshot/raft.db", syscall.EROFS):  "ReadWritePaths=/srv/earshot with",
		failed("mkdir", "/srv/my 100%", syscall.EROFS):         `ReadWritePaths="/srv/my 100%%" with`,
		failed("open", "/mnt/bad disk/raft.db", syscall.EROFS): "",
		failed("open", "/mnt/worse/raft.db", syscall.EROFS):    "",
		failed("open", "/srv/raft.db", syscall.EIO):            "",
		failed("stat", "/tmp/alive", syscall.ENOENT):           "PrivateTmp=no",
		failed("stat", "/tmpfiles/alive", syscall.ENOENT):      "",
		failed("stat", "/dev/sda", syscall.ENOENT):             "PrivateDevices=no",
		failed("stat", "/dev/shm/alive", syscall.ENOENT):       "",
		failed("open", "/home/me/key", syscall.EACCES):         "ProtectHome=no",
		failed("open", "/run/app/pid", syscall.EACCES):         "CAP_DAC_OVERRIDE",
		failed("open", "/run/app/pid", syscall.ENOENT):         "",

		&net.OpError{Op: "listen", Net: "unix", Addr: &net.UnixAddr{Name: "/var/e/sock"}, Err: syscall.EROFS}: "ReadWritePaths=/var/e with",
	} {
		testenv.ContainsOrEmpty(t, inUnit(t).file(err), want, err)
		assert.Empty(t, limits{}.file(err), err)
	}
}

func TestFailuresOfPrograms(t *testing.T) {
	for _, c := range []struct{ command, said, want string }{
		{"nginx -t", "syntax is ok\nopen() \"/var/log/nginx/error.log\" failed (30: Read-only file system)", "read-only"},
		{"killall -0 haproxy", "haproxy(7): Operation not permitted", "root's rights"},
		{"sudo true", `sudo: The "no new privileges" flag is set`, "root's rights"},
		{"/home/nobody-here/check", "cannot start: permission denied", "hides /home"},
		{"test -e /tmp/no-such-flag", "", "hides /tmp"},
		{"check", "cat: /tmp/no-such-flag: No such file or directory", "hides /tmp"},
		{"curl -sf -o /dev/null http://localhost/tmp/x", "", ""},
		{"curl -o /tmp/no-such-page localhost", "Connection refused", ""},
		{"/usr/bin/systemd-run --wait cat /etc/x", "Permission denied", ""},
		{"/etc/passwd", "cannot start: permission denied", ""},
	} {
		testenv.ContainsOrEmpty(t, inUnit(t).program(strings.Fields(c.command), c.said), c.want, c)
		assert.Empty(t, limits{}.program(strings.Fields(c.command), c.said), c)
	}
}

func TestNoHintOutsideAUnit(t *testing.T) {
	t.Setenv("INVOCATION_ID", "")
	assert.Empty(t, Hint(&fs.PathError{Op: "open", Path: "/etc/x", Err: syscall.EACCES}), "a file")
	assert.Empty(t, ProgramHint([]string{"kill"}, "Operation not permitted"), "a program")
}
