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
		withHolder(t, left.String(), func(t *testing.T, u *holding) {
			isRestart := left > held
			u.kernel.LeaseEnd = time.Now().Add(left)
			u.contested = true
			assert.NoError(t, u.inherit())
			assert.True(t, u.Answers(time.Now()), "answers")
			assert.Equal(t, noLease, u.Left(time.Now()), "its own")
			assert.Equal(t, status{}, u.status(), "status")
			assert.Equal(t, isRestart, u.request(time.Now()).Restarting, "tells of a restart")
			assert.Equal(t, isRestart, u.mayInstallLease(), "may be prolonged")
		})
	}
	withHolder(t, "promises were faster", func(t *testing.T, u *holding) {
		assert.NoError(t, errors.Join(u.TakePromised(time.Now()), u.inherit()))
		assert.Equal(t, held, u.Left(time.Now()), "its own")
	})
	withHolder(t, "it cannot be read", func(t *testing.T, u *holding) {
		u.Holder.kernel = unreadable{}
		assert.True(t, errors.Is(u.Run(within(t, time.Second)), errors.ErrUnsupported), "fails")
	})
}

type unreadable struct{ noKernel }

func (unreadable) LeaseLeft() (time.Duration, error) { return 0, errors.ErrUnsupported }

func TestAClaimIsNoRestartLeaseS12(t *testing.T) {
	withHolder(t, "after one has run out", func(t *testing.T, u *holding) {
		u.held = heldLease{source: inherited, until: time.Now(), restartOpen: true}
		u.ofTwo = true
		u.BeginClaim()
		assert.NoError(t, u.Claim(time.Now().Add(held)))
		assert.True(t, u.request(time.Now()).Restarting, "tells of the restart")
		assert.False(t, u.keepRestartLease(), "the agent may end under it")
	})
}

func TestALeaseThatTheKernelRefusesIsNoneP3(t *testing.T) {
	withHolder(t, "no rules", func(t *testing.T, u *holding) {
		u.kernel.HasIndex = false
		u.grantFor(held, 7)
		assert.Equal(t, status{granted: true, reason: spec.ErrNoTable}, u.status(), "status")
		assert.True(t, u.TakePromised(time.Now()) != nil, "promises fail")
		assert.False(t, u.Answers(time.Now()), "answers")
		assert.False(t, u.GoesOn(), "its map is confirmed")
		assert.True(t, u.GrantWaits(7), "the grant waits")

		assert.NoError(t, u.Revoke(), "error of a revocation")
		assert.False(t, u.GrantWaits(7), "the grant waits after it")
	})
}
