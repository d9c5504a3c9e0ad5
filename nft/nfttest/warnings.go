package nfttest

import (
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// KernelWarnings returns a function that returns the kernel's warnings since then, or "". It looks at
// the taint flags, and at the kernel log if that can be read.
func KernelWarnings(t testing.TB) func() string {
	t.Helper()
	tainted := func() string {
		text, err := os.ReadFile("/proc/sys/kernel/tainted")
		require.NoError(t, err)
		return string(text)
	}
	before := tainted()
	log, err := openKernelLog(t)
	if err != nil {
		t.Logf("cannot read the kernel log: %v", err)
		log = nil
	}
	return func() string {
		if tainted() != before {
			return "tainted"
		}
		if log == nil {
			return ""
		}
		return complaint(log)
	}
}

// openKernelLog opens the log at its end.
func openKernelLog(t testing.TB) (*os.File, error) {
	log, err := os.OpenFile("/dev/kmsg", os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	t.Cleanup(func() { log.Close() })
	_, err = log.Seek(0, 2)
	return log, err
}

// complaint returns the first warning among the new lines of the kernel log.
func complaint(log *os.File) string {
	buf := make([]byte, 8192)
	for {
		if err := log.SetReadDeadline(time.Now().Add(time.Millisecond)); err != nil {
			return err.Error()
		}
		n, err := log.Read(buf)
		switch {
		case errors.Is(err, unix.EPIPE):
			continue // lines were overwritten: read the next one
		case err != nil:
			return ""
		}
		for _, word := range []string{"WARNING", "BUG", "Oops", "Call Trace", "general protection"} {
			if strings.Contains(string(buf[:n]), word) {
				return string(buf[:n])
			}
		}
	}
}
