package agent

import (
	"bytes"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"earshot/internal/devtools/testenv"
)

func TestMemoryOfTheAgentStaysInRAM(t *testing.T) {
	t.Cleanup(func() { _ = unix.Munlockall() })
	var log bytes.Buffer
	keepMemory(slog.New(slog.NewTextHandler(&log, nil)))
	if !mayLockMemory(t) {
		require.Contains(t, log.String(), "LimitMEMLOCK=infinity", "a warning with a hint")
		t.Skip("locking memory needs CAP_IPC_LOCK, or no limit")
	}
	require.Empty(t, log.String())
	before := locked(t)
	later, err := unix.Mmap(-1, 0, 4<<20, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	require.NoError(t, err)
	defer func() {
		assert.NoError(t, unix.Munmap(later))
	}()
	if more := locked(t) - before; before == 0 || more < len(later)>>10 {
		t.Errorf("%d KiB locked, and %d of %d that came later", before, more, len(later)>>10)
	}
}

// mayLockMemory asks the kernel, not the code under test.
func mayLockMemory(t *testing.T) bool {
	var limit unix.Rlimit
	require.NoError(t, unix.Getrlimit(unix.RLIMIT_MEMLOCK, &limit))
	return limit.Max == unix.RLIM_INFINITY || testenv.Capable(unix.CAP_IPC_LOCK)
}

// locked is how much memory of this process is locked, in KiB.
func locked(t *testing.T) (kib int) {
	t.Helper()
	status, err := os.ReadFile("/proc/self/status")
	require.NoError(t, err)
	_, rest, _ := strings.Cut(string(status), "VmLck:")
	if _, err := fmt.Sscan(rest, &kib); err != nil {
		t.Fatalf("no VmLck in %s", status)
	}
	return kib
}
