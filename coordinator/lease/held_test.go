package lease

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/nft/spec"
)

func TestAnInheritedLeaseIsNotTheProcessOwnS9(t *testing.T) {
	for _, left := range []time.Duration{held, held + moment} {
		withHolder(t, left.String(), func(t *testing.T, f *holderFixture) {
			isRestart := left > held
			f.kernel.LeaseEnd = time.Now().Add(left)
			f.contested = true
			assert.NoError(t, f.inherit())
			assert.True(t, f.HasLease(time.Now()), "answers")
			assert.Equal(t, noLease, f.Left(time.Now()), "its own")
			assert.Equal(t, holderStatus{}, f.status(), "status")
			assert.Equal(t, isRestart, f.request(time.Now()).Restarting, "tells of a restart")
			assert.Equal(t, isRestart, f.mayInstallLease(), "may be prolonged")
		})
	}
	withHolder(t, "promises were faster", func(t *testing.T, f *holderFixture) {
		assert.NoError(t, errors.Join(f.TakePromised(time.Now()), f.inherit()))
		assert.Equal(t, held, f.Left(time.Now()), "its own")
	})
	withHolder(t, "it cannot be read", func(t *testing.T, f *holderFixture) {
		f.Holder.kernel = unreadableKernel{}
		assert.ErrorIs(t, f.Run(within(t, time.Second)), errors.ErrUnsupported)
	})
}

// unreadableKernel cannot tell how much of its lease is left.
type unreadableKernel struct{ noKernel }

func (unreadableKernel) LeaseLeft() (time.Duration, error) { return 0, errors.ErrUnsupported }

func TestAClaimIsNoRestartLeaseS12(t *testing.T) {
	withHolder(t, "after one has run out", func(t *testing.T, f *holderFixture) {
		f.held = heldLease{source: inherited, until: time.Now(), restartOpen: true}
		f.ofTwo = true
		f.BeginClaim()
		assert.NoError(t, f.Claim(time.Now().Add(held)))
		assert.True(t, f.request(time.Now()).Restarting, "tells of the restart")
		assert.False(t, f.keepRestartLease(), "the agent may end under it")
		f.until(held + moment)
		assert.True(t, f.request(time.Now()).Restarting, "tells of the restart in a gap of the claim")
	})
}

func TestALeaseThatTheKernelRefusesIsNoneP3(t *testing.T) {
	withHolder(t, "no rules", func(t *testing.T, f *holderFixture) {
		f.kernel.HasIndex = false
		f.grantFor(held, 7)
		assert.Equal(t, holderStatus{granted: true, reason: spec.ErrNoTable}, f.status(), "status")
		assert.Error(t, f.TakePromised(time.Now()), "promises fail")
		assert.False(t, f.HasLease(time.Now()), "answers")
		assert.False(t, f.GoesOn(), "its map is confirmed")
		assert.True(t, f.GrantWaits(7), "the grant waits")

		assert.NoError(t, f.Revoke(), "error of a revocation")
		assert.False(t, f.GrantWaits(7), "the grant waits after it")
	})
}
