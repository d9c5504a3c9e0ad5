package lease

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/protocol"
)

// A claim begins only without a lease. Meanwhile the leases of a leader wait, and one that is there
// follows the claim at once.
func TestLeasesWaitForTheEndOfAClaim(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newHolderFixture(t)
		long := f.timing.HoldFor(f.timing.Lease)
		f.take(lease{until: time.Now().Add(long)})
		require.False(t, f.BeginClaim(), "a claim beside a lease")
		time.Sleep(long)
		require.True(t, f.BeginClaim(), "no claim without a lease")
		f.take(lease{until: time.Now().Add(long)})
		assert.LessOrEqual(t, f.kernelLeft(), time.Duration(0), "the lease beside a claim")
		if err := f.Claim(time.Now().Add(long / 2)); err != nil || f.kernelLeft() != long/2 {
			t.Errorf("claimed for %v, %v", f.kernelLeft(), err)
		}
		assert.True(t, f.GrantWaits(0), "the grant is gone")
		f.EndClaim()
		assert.Equal(t, long, f.kernelLeft(), "the lease after the claim")
		if err := f.Revoke(); err != nil || f.kernelLeft() > 0 || f.Left(time.Now()) > 0 {
			t.Errorf("revoked: %v left, %v", f.kernelLeft(), err)
		}
	})
}

// A restart lease that was replaced long since must not keep the node from its claim.
func TestARestartLeaseThatWasReplacedIsOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newHolderFixture(t)
		f.held = heldLease{source: inherited, until: time.Now().Add(time.Hour), restartOpen: true}
		require.False(t, f.BeginClaim(), "a claim beside a restart lease")
		f.take(lease{until: time.Now().Add(2 * time.Hour)})
		time.Sleep(30 * time.Minute)
		f.held.until = time.Now() // it has run out
		assert.True(t, f.BeginClaim(), "no claim without a lease")
	})
}

func TestANodeThatQuitsTakesNoFurtherLeaseP41(t *testing.T) {
	withHolder(t, "a restart lease is on its way", func(t *testing.T, f *holderFixture) {
		f.grantFor(held, 7)
		f.answer = func(context.Context, protocol.Renewal) (protocol.Grant, error) { return protocol.Grant{}, f.Quit() }
		assert.Error(t, f.restartLease(t.Context(), false))
		f.grantFor(held, 7)
		assert.False(t, f.kernelLeft() > 0, "has a lease")
		assert.False(t, f.BeginClaim(), "claims")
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
		withHolder(t, name, func(t *testing.T, f *holderFixture) {
			f.grantFor(held, 1) // before the claim
			time.Sleep(held)
			assert.True(t, f.BeginClaim(), "claims")
			f.grantFor(held, c.mapIndex)
			time.Sleep(held)
			f.grantFor(held, 9)
			assert.NoError(t, f.Claim(time.Now().Add(held)))
			f.changed = c.died
			if c.revoked {
				assert.NoError(t, f.Revoke())
			}
			f.EndClaim()
			assert.Equal(t, c.goesOn, f.GoesOn(), "goes on")
		})
	}
}

func TestTheLeaderHearsOfTheEndOfAClaimAtOnceP3(t *testing.T) {
	withHolder(t, "a grant waits", func(t *testing.T, f *holderFixture) {
		f.start(t)
		f.BeginClaim()
		assert.NoError(t, f.Claim(time.Now().Add(held)))
		f.until(60 * ms)
		f.EndClaim()
		synctest.Wait()
		assert.Equal(t, "50 60", f.askedAt(ordinary), "requests")
		assert.True(t, f.lastRequest().GoesOn, "goes on")
	})
}

func TestWhichLeaseCountsAsOrdinary(t *testing.T) {
	for name, c := range map[string]struct {
		inherits time.Duration
		take     func(*holderFixture) error
		want     time.Duration
	}{
		"its own":                    {take: func(f *holderFixture) error { return f.TakePromised(time.Now()) }, want: held},
		"that of the process before": {inherits: held, take: func(*holderFixture) error { return nil }, want: noLease},
		"an inherited restart lease": {inherits: time.Second, take: func(*holderFixture) error { return nil }, want: time.Second},
		"a claim": {take: func(f *holderFixture) error {
			f.BeginClaim()
			return f.Claim(time.Now().Add(held))
		}, want: noLease},
	} {
		withHolder(t, name, func(t *testing.T, f *holderFixture) {
			f.kernel.LeaseEnd = time.Now().Add(c.inherits)
			f.start(t)
			assert.NoError(t, c.take(f))
			assert.Equal(t, c.want, max(time.Until(f.OrdinaryLeaseEnd()), 0), "left")
		})
	}
}
