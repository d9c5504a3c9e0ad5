package lease

import (
	"errors"
	"testing"
	"time"

	"earshot/nft/spec"
)

func TestAnInheritedLeaseIsNotTheProcessOwnS9(t *testing.T) {
	for _, left := range []time.Duration{held, held + moment} {
		withHolder(t, left.String(), func(t *testing.T, u *holding) {
			isRestart := left > held
			u.kernel.LeaseEnd = time.Now().Add(left)
			u.contested = true
			expect(t, "error", u.inherit(), nil)
			expect(t, "answers", u.Answers(time.Now()), true)
			expect(t, "its own", u.Left(time.Now()), noLease)
			expect(t, "status", u.status(), status{})
			expect(t, "tells of a restart", u.request(time.Now()).Restarting, isRestart)
			expect(t, "may be prolonged", u.mayInstallLease(), isRestart)
		})
	}
	withHolder(t, "promises were faster", func(t *testing.T, u *holding) {
		expect(t, "error", errors.Join(u.TakePromised(time.Now()), u.inherit()), nil)
		expect(t, "its own", u.Left(time.Now()), held)
	})
	withHolder(t, "it cannot be read", func(t *testing.T, u *holding) {
		u.Holder.kernel = unreadable{}
		expect(t, "fails", errors.Is(u.Run(within(t, time.Second)), errors.ErrUnsupported), true)
	})
}

type unreadable struct{ noKernel }

func (unreadable) LeaseLeft() (time.Duration, error) { return 0, errors.ErrUnsupported }

func TestAClaimIsNoRestartLeaseS12(t *testing.T) {
	withHolder(t, "after one has run out", func(t *testing.T, u *holding) {
		u.held = heldLease{source: inherited, until: time.Now(), restartOpen: true}
		u.ofTwo = true
		u.BeginClaim()
		expect(t, "error", u.Claim(time.Now().Add(held)), nil)
		expect(t, "tells of the restart", u.request(time.Now()).Restarting, true)
		expect(t, "the agent may end under it", u.keepRestartLease(), false)
	})
}

func TestALeaseThatTheKernelRefusesIsNoneP3(t *testing.T) {
	withHolder(t, "no rules", func(t *testing.T, u *holding) {
		u.kernel.HasIndex = false
		u.grantFor(held, 7)
		expect(t, "status", u.status(), status{granted: true, reason: spec.ErrNoTable})
		expect(t, "promises fail", u.TakePromised(time.Now()) != nil, true)
		expect(t, "answers", u.Answers(time.Now()), false)
		expect(t, "its map is confirmed", u.GoesOn(), false)
		expect(t, "the grant waits", u.GrantWaits(7), true)

		expect(t, "error of a revocation", u.Revoke(), nil)
		expect(t, "the grant waits after it", u.GrantWaits(7), false)
	})
}
