package queue

import (
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"earshot/nft/nfttest"
)

// A child process has a copy of every socket between fork and exec. The queues are free after a close all the same.
func TestACopyOfTheSocketKeepsNoQueue(t *testing.T) {
	t.Parallel()
	holdCopy := func(t *testing.T, fd uintptr) {
		t.Helper()
		copied, err := unix.FcntlInt(fd, unix.F_DUPFD_CLOEXEC, 0)
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, unix.Close(copied)) })
	}
	t.Run("queued", func(t *testing.T) {
		w := nfttest.NewTestbed(t)
		f := newQueueFixture(w)
		k := w.Keep(f)
		require.NoError(t, f.socket.Raw().Control(func(fd uintptr) { holdCopy(t, fd) }))
		require.NoError(t, k.Stop())
		w.Keep(f)
	})
	t.Run("kept", func(t *testing.T) {
		kept := newQueueFixture(nfttest.NewTestbed(t)).Kept()
		defer kept.Close()
		require.NoError(t, kept.Open(100))
		holdCopy(t, uintptr(kept.fd))
		kept.Close()
		require.NoError(t, kept.Open(100))
	})
}
