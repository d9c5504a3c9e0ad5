package health

import (
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// shrink makes a listener's queue as short as can be.
func shrink(t *testing.T, raw syscall.RawConn) {
	t.Helper()
	var failed error
	require.NoError(t, raw.Control(func(fd uintptr) { failed = syscall.Listen(int(fd), 0) }))
	require.NoError(t, failed)
}
