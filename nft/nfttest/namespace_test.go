package nfttest

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

func TestMain(m *testing.M) { os.Exit(Main(m)) }

// A test may make /proc/sys read-only, for example. The machine and the tests of other packages, which
// run at the same time, must not see it.
func TestMountsStayWithTheTests(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, unix.Mount("nfttest", dir, "tmpfs", 0, "size=4k"))
	t.Cleanup(func() { require.NoError(t, unix.Unmount(dir, unix.MNT_DETACH)) })
	for process, want := range map[int]bool{os.Getpid(): true, os.Getppid(): false} {
		mounts, err := os.ReadFile(fmt.Sprintf("/proc/%d/mountinfo", process))
		require.NoError(t, err)
		assert.Equal(t, want, strings.Contains(string(mounts), dir), "process %d sees the mount", process)
	}
}
