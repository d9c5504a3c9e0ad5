package lease

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/protocol"
)

func TestWhatKeepsEveryLeaseOutOfTheKernelS9(t *testing.T) {
	// The test reads the outcome from the kernel, so the errors say nothing new.
	sources := map[string]func(*holding){
		"a grant":         func(u *holding) { u.grantFor(held, 7) },
		"a grant's map":   func(u *holding) { u.MapApplied(8) },
		"promises":        func(u *holding) { _ = u.TakePromised(time.Now()) },
		"a restart lease": func(u *holding) { _ = u.restartLease(context.Background(), false) },
	}
	obstacles := map[string]func(*holding){
		"none":               func(*holding) {},
		"the peer may claim": func(u *holding) { u.contested = true },
		"this node claims":   func(u *holding) { u.BeginClaim() },
		"the agent ends":     func(u *holding) { u.stopping = true },
		"the kernel refuses": func(u *holding) { u.kernel.HasIndex = false },
	}
	for source, bring := range sources {
		for obstacle, prepare := range obstacles {
			withHolder(t, source+"/"+obstacle, func(t *testing.T, u *holding) {
				u.grantFor(held, 8)
				prepare(u)
				bring(u)
				assert.Equal(t, obstacle == "none", u.kernelLeft() > 0, "has a lease")
				assert.Equal(t, u.kernelLeft(), u.Left(time.Now()), "the holder's view")
			})
		}
		withHolder(t, source+"/a lease still runs", func(t *testing.T, u *holding) {
			u.grantFor(held, 8)
			u.grantFor(moment, 7)
			u.contested = true
			bring(u)
			assert.True(t, u.kernelLeft() >= held, "renewed")
		})
	}
}

func TestGrantsThatWaitForAMapP3(t *testing.T) {
	withHolder(t, "the longest counts", func(t *testing.T, u *holding) {
		u.grantFor(held, 8)
		u.grantFor(moment, 8)
		newest, _ := u.Ends()
		assert.Equal(t, held, time.Until(newest), "newest grant")
		assert.False(t, u.GrantWaits(7), "one waits for map 7")
		assert.Equal(t, held, time.Until(u.GrantedUntil(8)), "granted for map 8")
		u.MapApplied(8)
		assert.Equal(t, held, u.kernelLeft(), "lease")
	})
	withHolder(t, "they expire", func(t *testing.T, u *holding) {
		u.grantFor(moment, 8)
		time.Sleep(moment)
		assert.False(t, u.GrantWaits(8), "one waits")
		u.grantFor(held, 9)
		assert.Equal(t, 1, len(u.grants.waiting), "grants kept")
	})
}

func TestAPromisedLeaseQ1(t *testing.T) {
	withHolder(t, "counts from its request", func(t *testing.T, u *holding) {
		assert.NoError(t, u.TakePromised(time.Now().Add(-moment)))
		assert.Equal(t, held-moment, u.kernelLeft(), "lease")
		assert.Equal(t, 1, u.announced, "announcements")
	})
	withHolder(t, "remembers the end of the grant", func(t *testing.T, u *holding) {
		u.grantFor(3*moment, 7)
		for range 2 {
			time.Sleep(moment)
			assert.NoError(t, u.TakePromised(time.Now()))
		}
		from, byPromises := u.PromisedFrom()
		assert.True(t, byPromises, "by promises")
		assert.Equal(t, moment, time.Until(from), "rest of the grant")
		assert.Equal(t, 1, u.announced, "announcements")
	})
	withHolder(t, "and that of an inherited lease", func(t *testing.T, u *holding) {
		u.kernel.LeaseEnd = time.Now().Add(moment)
		u.start(t)
		assert.NoError(t, u.TakePromised(time.Now()))
		from, _ := u.PromisedFrom()
		assert.Equal(t, moment, time.Until(from), "its rest")
	})
	withHolder(t, "gives way to a fresh grant", func(t *testing.T, u *holding) {
		assert.NoError(t, u.TakePromised(time.Now()))
		u.grantFor(moment, 7)
		assert.Equal(t, held, u.kernelLeft(), "after a late grant")
		u.grantFor(held-moment, 7)
		assert.Equal(t, held-moment, u.kernelLeft(), "after a fresh one")
		_, byPromises := u.PromisedFrom()
		assert.False(t, byPromises, "by promises")
	})
	withHolder(t, "shortens no restart lease", func(t *testing.T, u *holding) {
		u.held = heldLease{source: inherited, until: time.Now().Add(time.Second)}
		u.kernel.LeaseEnd = u.held.until
		assert.NoError(t, u.TakePromised(time.Now()))
		assert.Equal(t, time.Second, u.kernelLeft(), "lease")
	})
}

func TestANodeThatLeavesRenewsNothing(t *testing.T) {
	u := newHolding(t)
	u.Suspend(true)
	assert.NoError(t, u.TakePromised(time.Now()))
	assert.Equal(t, noLease, u.kernelLeft(), "lease")
	_, due := u.Exchange(protocol.HeartbeatGrant{})
	assert.False(t, due, "a request is due")
	assert.Equal(t, 0, len(u.exchange.granted), "grants from an empty heartbeat")
}

// stuckKernel cannot end its lease.
type stuckKernel struct{ Kernel }

func (stuckKernel) EndLease() error { return errors.ErrUnsupported }

func TestTheLeaseOfAClaimS10(t *testing.T) {
	claim := func(u *holding) error { return u.Claim(time.Now().Add(moment)) }
	withHolder(t, "needs a claim", func(t *testing.T, u *holding) {
		assert.Same(t, errClaimEnds, claim(u))
		u.grantFor(held, 7)
		assert.False(t, u.BeginClaim(), "begins under a grant")
		assert.True(t, u.GoesOn(), "the map is still good")
	})
	withHolder(t, "is announced once", func(t *testing.T, u *holding) {
		for range 2 {
			assert.True(t, u.BeginClaim(), "begins")
			assert.NoError(t, claim(u))
		}
		assert.Equal(t, 1, u.announced, "announcements")
	})
	withHolder(t, "ends with the agent", func(t *testing.T, u *holding) {
		u.BeginClaim()
		assert.NoError(t, claim(u))
		u.grantFor(held, 7)
		u.stopping = true
		assert.Same(t, errClaimEnds, claim(u))
		u.EndClaim()
		assert.Equal(t, moment, u.kernelLeft(), "lease")
		time.Sleep(moment)
		assert.False(t, u.BeginClaim(), "begins again")
		assert.False(t, u.GoesOn(), "the map is good")
	})
	withHolder(t, "is followed by no grant once it is over", func(t *testing.T, u *holding) {
		u.BeginClaim()
		u.grantFor(held, 7)
		u.EndClaim()
		assert.Equal(t, noLease, u.kernelLeft(), "lease")
	})
	withHolder(t, "is what the kernel has", func(t *testing.T, u *holding) {
		u.BeginClaim()
		assert.NoError(t, claim(u))
		u.kernel.HasIndex = false
		u.Holder.kernel = stuckKernel{u.kernel}
		assert.False(t, u.Claim(time.Now().Add(held)) == nil, "renewed")
		assert.False(t, u.Revoke() == nil, "revoked")
		assert.Equal(t, moment, u.Left(time.Now()), "lease")
	})
}

func TestARestartLeaseNeverRunsBesideAClaimS2(t *testing.T) {
	for name, meanwhile := range map[string]func(*holding) error{
		"the leader refuses": func(*holding) error { return protocol.ErrNotLeader },
		"the lease of one of two nodes has ended": func(u *holding) error {
			u.ofTwo = true
			return nil
		},
		"a claim begins": func(u *holding) error {
			u.BeginClaim()
			return nil
		},
	} {
		withHolder(t, name, func(t *testing.T, u *holding) {
			u.answer = func(context.Context, protocol.Renewal) (protocol.Grant, error) {
				return protocol.Grant{}, meanwhile(u)
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			assert.False(t, u.TakeRestartLease(ctx) == nil, "taken")
			assert.Equal(t, noLease, u.kernelLeft(), "lease")
		})
	}
	withHolder(t, "a claim may follow it", func(t *testing.T, u *holding) {
		assert.NoError(t, u.restartLease(t.Context(), false))
		time.Sleep(u.kernelLeft())
		assert.True(t, u.BeginClaim(), "begins")
	})
}

func TestWhichGrantEndsARestartLeaseP33(t *testing.T) {
	ends := protocol.Grant{QuorumEnds: true}
	for name, c := range map[string]struct {
		grants map[time.Duration]protocol.Grant // by the time of the request, from the restart lease
		stays  bool
	}{
		"a later one":                  {map[time.Duration]protocol.Grant{1: {}}, false},
		"an earlier one":               {map[time.Duration]protocol.Grant{-1: {}}, true},
		"the quorum ends by this one":  {map[time.Duration]protocol.Grant{1: ends, 2: {Bound: 8}}, true},
		"the quorum ends by the newer": {map[time.Duration]protocol.Grant{1: {}, 2: ends}, true},
	} {
		withHolder(t, name, func(t *testing.T, u *holding) {
			assert.NoError(t, u.restartLease(t.Context(), false))
			u.noMap = true
			for sent, g := range c.grants {
				u.take(u.leaseOf(time.Now().Add(sent), g))
			}
			u.noMap = false
			u.MapApplied(7)
			assert.Equal(t, c.stays, u.kernelLeft() > time.Second, "it stays")
		})
	}
	withHolder(t, "after that, the usual rules apply", func(t *testing.T, u *holding) {
		assert.NoError(t, u.restartLease(t.Context(), false))
		time.Sleep(time.Second)
		u.grantFor(held, 7)
		u.grantFor(moment, 7)
		assert.Equal(t, held, u.kernelLeft(), "lease")
	})
}

// Only a promised lease may outlast the leader's declaration of a death, so a reader of the logs must be able to tell.
func TestTheLogSaysIfALostLeaseWasPromised(t *testing.T) {
	for name, byPromises := range map[string]bool{"granted": false, "promised": true} {
		withHolder(t, name, func(t *testing.T, u *holding) {
			assert.NoError(t, u.TakePromised(time.Now()), "the promised lease")
			time.Sleep(moment)
			if !byPromises {
				u.grantFor(held, 0)
			}
			time.Sleep(held)
			u.logLoss(time.Now())
			assert.True(t, u.logged(LogLost) > 0, "the loss is logged")
			assert.False(t, u.logged("<nil>") > 0, "its reason is empty")
			assert.Equal(t, byPromises, u.logged(" served_by=promises") > 0, "it names the promises")
		})
	}
}
