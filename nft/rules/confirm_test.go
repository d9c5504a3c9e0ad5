package rules

import (
	"log/slog"
	"testing"
	"time"

	"github.com/google/nftables"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"earshot/nft/nfttest"
)

// A kernel that calls itself 2.6 has the same features as under its real number.
func TestFeaturesDoNotDependOnTheRelease(t *testing.T) {
	t.Parallel()
	w := nfttest.NewTestbed(t)
	want, ns := open(w), w.Node.Conn()
	w.Node.Do(func() { // on a thread of its own
		const uname26 = 0x0020000
		was, _, errno := unix.RawSyscall(unix.SYS_PERSONALITY, uname26, 0, 0)
		if errno != 0 {
			t.Skip("cannot change the personality:", errno)
		}
		defer unix.RawSyscall(unix.SYS_PERSONALITY, was, 0, 0) //nolint:errcheck // it has just worked
		require.False(t, release(3, 0), "the kernel tells its real release")
		got, err := New(slog.New(slog.DiscardHandler), ns, 300*time.Millisecond, true)
		require.NoError(t, err)
		defer got.Close()
		if got.can != want.can || !got.can.reject || !got.can.count || (got.noPacketRenewal == nil) != (want.noPacketRenewal == nil) {
			t.Errorf("features %+v, %v; want %+v, %v", got.can, got.noPacketRenewal, want.can, want.noPacketRenewal)
		}
	})
	assert.Empty(t, w.List(), "the trials have left")
}

// No kernel that runs the tests lacks these features. So the trials ask for their like, which none has.
func TestTrialsFindWhatIsMissing(t *testing.T) {
	t.Parallel()
	w := nfttest.NewTestbed(t)
	tables := open(w)
	const unknownAttribute = 999
	for what, err := range map[string]error{
		"reject in postrouting": tables.tryRejectAt(*nftables.ChainHookPostrouting),
		"an unknown attribute":  tables.tryExpressionInSet(unknownAttribute),
	} {
		assert.ErrorIs(t, err, unix.EOPNOTSUPP, what)
	}
	assert.Empty(t, w.List(), "the trials have left")
}
