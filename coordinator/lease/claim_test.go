package lease

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/protocol"
)

// A claim begins only without a lease. Meanwhile the leases of a leader wait, and one that is there
// follows the claim at once.
func TestLeasesWaitForTheEndOfAClaim(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := newHolding(t)
		long := u.timing.HoldFor(u.timing.Lease)
		u.take(lease{until: time.Now().Add(long)})
		if u.BeginClaim() {
			t.Fatal("a claim beside a lease")
		}
		time.Sleep(long)
		if !u.BeginClaim() {
			t.Fatal("no claim without a lease")
		}
		u.take(lease{until: time.Now().Add(long)})
		if left := u.kernelLeft(); left > 0 {
			t.Errorf("a lease of %v beside a claim", left)
		}
		if err := u.Claim(time.Now().Add(long / 2)); err != nil || u.kernelLeft() != long/2 {
			t.Errorf("claimed for %v, %v", u.kernelLeft(), err)
		}
		if !u.GrantWaits(0) {
			t.Error("the grant is gone")
		}
		u.EndClaim()
		if left := u.kernelLeft(); left != long {
			t.Errorf("after the claim there are %v left, want %v", left, long)
		}
		if err := u.Revoke(); err != nil || u.kernelLeft() > 0 || u.Left(time.Now()) > 0 {
			t.Errorf("revoked: %v left, %v", u.kernelLeft(), err)
		}
	})
}

// A restart lease that was replaced long since must not keep the node from its claim.
func TestARestartLeaseThatWasReplacedIsOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := newHolding(t)
		u.held = heldLease{source: inherited, until: time.Now().Add(time.Hour), restartOpen: true}
		if u.BeginClaim() {
			t.Fatal("a claim beside a restart lease")
		}
		u.take(lease{until: time.Now().Add(2 * time.Hour)})
		time.Sleep(30 * time.Minute)
		u.held.until = time.Now() // it has run out
		if !u.BeginClaim() {
			t.Error("no claim without a lease")
		}
	})
}

func TestANodeThatQuitsTakesNoFurtherLeaseP41(t *testing.T) {
	withHolder(t, "a restart lease is on its way", func(t *testing.T, u *holding) {
		u.grantFor(held, 7)
		u.answer = func(context.Context, protocol.Renewal) (protocol.Grant, error) { return protocol.Grant{}, u.Quit() }
		assert.False(t, u.restartLease(t.Context(), false) == nil, "granted")
		u.grantFor(held, 7)
		assert.False(t, u.kernelLeft() > 0, "has a lease")
		assert.False(t, u.BeginClaim(), "claims")
	})
}

// The log goes on while the kernel takes a large map. The next grant must not wait for another one.
func TestTheMapThatEndsAClaimIsGoodForFurtherLeasesP3(t *testing.T) {
	for name, c := range map[string]struct {
		mapIndex, died  uint64
		revoked, goesOn bool
	}{
		"it has the first grant's map": {mapIndex: 7, died: 7, goesOn: true},
		"it lacks that map":            {mapIndex: 8},
		"it has died since":            {mapIndex: 7, died: 8},
		"it withdraws":                 {mapIndex: 7, revoked: true},
	} {
		withHolder(t, name, func(t *testing.T, u *holding) {
			u.grantFor(held, 1) // before the claim
			time.Sleep(held)
			assert.True(t, u.BeginClaim(), "claims")
			u.grantFor(held, c.mapIndex)
			time.Sleep(held)
			u.grantFor(held, 9)
			assert.True(t, u.Claim(time.Now().Add(held)) == nil, "renewed")
			u.changed = c.died
			if c.revoked {
				assert.True(t, u.Revoke() == nil, "revoked")
			}
			u.EndClaim()
			assert.Equal(t, c.goesOn, u.GoesOn(), "goes on")
		})
	}
}

func TestTheLeaderHearsOfTheEndOfAClaimAtOnceP3(t *testing.T) {
	withHolder(t, "a grant waits", func(t *testing.T, u *holding) {
		u.start(t)
		u.BeginClaim()
		assert.NoError(t, u.Claim(time.Now().Add(held)))
		u.until(60 * ms)
		u.EndClaim()
		synctest.Wait()
		assert.Equal(t, "50 60", u.askedAt(ordinary), "requests")
		assert.True(t, u.lastRequest().GoesOn, "goes on")
	})
}

func TestWhichLeaseCountsAsOrdinary(t *testing.T) {
	for name, c := range map[string]struct {
		inherits time.Duration
		take     func(*holding) error
		want     time.Duration
	}{
		"its own":                    {0, func(u *holding) error { return u.TakePromised(time.Now()) }, held},
		"that of the process before": {held, func(*holding) error { return nil }, noLease},
		"an inherited restart lease": {time.Second, func(*holding) error { return nil }, time.Second},
		"a claim": {0, func(u *holding) error {
			u.BeginClaim()
			return u.Claim(time.Now().Add(held))
		}, noLease},
	} {
		withHolder(t, name, func(t *testing.T, u *holding) {
			u.kernel.LeaseEnd = time.Now().Add(c.inherits)
			u.start(t)
			assert.NoError(t, c.take(u))
			assert.Equal(t, c.want, max(time.Until(u.OrdinaryLeaseEnd()), 0), "left")
		})
	}
}
