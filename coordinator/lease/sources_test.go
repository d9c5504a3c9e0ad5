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
	sources := map[string]func(*holderFixture){
		"a grant":         func(f *holderFixture) { f.grantFor(held, 7) },
		"a grant's map":   func(f *holderFixture) { f.MapApplied(8) },
		"promises":        func(f *holderFixture) { _ = f.TakePromised(time.Now()) },
		"a restart lease": func(f *holderFixture) { _ = f.restartLease(context.Background(), false) },
	}
	obstacles := map[string]func(*holderFixture){
		"none":               func(*holderFixture) {},
		"the peer may claim": func(f *holderFixture) { f.contested = true },
		"this node claims":   func(f *holderFixture) { f.BeginClaim() },
		"the agent ends":     func(f *holderFixture) { f.stopping = true },
		"the kernel refuses": func(f *holderFixture) { f.kernel.HasIndex = false },
	}
	for source, bring := range sources {
		for obstacle, prepare := range obstacles {
			withHolder(t, source+"/"+obstacle, func(t *testing.T, f *holderFixture) {
				f.grantFor(held, 8)
				prepare(f)
				bring(f)
				assert.Equal(t, obstacle == "none", f.kernelLeft() > 0, "has a lease")
				assert.Equal(t, f.kernelLeft(), f.Left(time.Now()), "the holder's view")
			})
		}
		withHolder(t, source+"/a lease still runs", func(t *testing.T, f *holderFixture) {
			f.grantFor(held, 8)
			f.grantFor(moment, 7)
			f.contested = true
			bring(f)
			assert.True(t, f.kernelLeft() >= held, "renewed")
		})
	}
}

func TestGrantsThatWaitForAMapP3(t *testing.T) {
	withHolder(t, "the longest counts", func(t *testing.T, f *holderFixture) {
		f.grantFor(held, 8)
		f.grantFor(moment, 8)
		newest, _ := f.Ends()
		assert.Equal(t, held, time.Until(newest), "newest grant")
		assert.False(t, f.GrantWaits(7), "one waits for map 7")
		assert.Equal(t, held, time.Until(f.GrantedUntil(8)), "granted for map 8")
		f.MapApplied(8)
		assert.Equal(t, held, f.kernelLeft(), "lease")
	})
	withHolder(t, "they expire", func(t *testing.T, f *holderFixture) {
		f.grantFor(moment, 8)
		time.Sleep(moment)
		assert.False(t, f.GrantWaits(8), "one waits")
		f.grantFor(held, 9)
		assert.Equal(t, 1, len(f.grants.waiting), "grants kept")
	})
}

func TestAPromisedLeaseQ1(t *testing.T) {
	withHolder(t, "counts from its request", func(t *testing.T, f *holderFixture) {
		assert.NoError(t, f.TakePromised(time.Now().Add(-moment)))
		assert.Equal(t, held-moment, f.kernelLeft(), "lease")
		assert.Equal(t, 1, f.announced, "announcements")
	})
	withHolder(t, "remembers the end of the grant", func(t *testing.T, f *holderFixture) {
		f.grantFor(3*moment, 7)
		for range 2 {
			time.Sleep(moment)
			assert.NoError(t, f.TakePromised(time.Now()))
		}
		from, byPromises := f.PromisedFrom()
		assert.True(t, byPromises, "by promises")
		assert.Equal(t, moment, time.Until(from), "rest of the grant")
		assert.Equal(t, 1, f.announced, "announcements")
	})
	withHolder(t, "and that of an inherited lease", func(t *testing.T, f *holderFixture) {
		f.kernel.LeaseEnd = time.Now().Add(moment)
		f.start(t)
		assert.NoError(t, f.TakePromised(time.Now()))
		from, _ := f.PromisedFrom()
		assert.Equal(t, moment, time.Until(from), "its rest")
	})
	withHolder(t, "gives way to a fresh grant", func(t *testing.T, f *holderFixture) {
		assert.NoError(t, f.TakePromised(time.Now()))
		f.grantFor(moment, 7)
		assert.Equal(t, held, f.kernelLeft(), "after a late grant")
		f.grantFor(held-moment, 7)
		assert.Equal(t, held-moment, f.kernelLeft(), "after a fresh one")
		_, byPromises := f.PromisedFrom()
		assert.False(t, byPromises, "by promises")
	})
	withHolder(t, "shortens no restart lease", func(t *testing.T, f *holderFixture) {
		f.held = heldLease{source: inherited, until: time.Now().Add(time.Second)}
		f.kernel.LeaseEnd = f.held.until
		assert.NoError(t, f.TakePromised(time.Now()))
		assert.Equal(t, time.Second, f.kernelLeft(), "lease")
	})
}

func TestANodeThatLeavesRenewsNothing(t *testing.T) {
	f := newHolderFixture(t)
	f.Suspend(true)
	assert.NoError(t, f.TakePromised(time.Now()))
	assert.Equal(t, noLease, f.kernelLeft(), "lease")
	_, due := f.Exchange(protocol.HeartbeatGrant{})
	assert.False(t, due, "a request is due")
	assert.Equal(t, 0, len(f.exchange.granted), "grants from an empty heartbeat")
}

// stuckKernel cannot end its lease.
type stuckKernel struct{ Kernel }

func (stuckKernel) EndLease() error { return errors.ErrUnsupported }

func TestTheLeaseOfAClaimS10(t *testing.T) {
	claim := func(f *holderFixture) error { return f.Claim(time.Now().Add(moment)) }
	withHolder(t, "needs a claim", func(t *testing.T, f *holderFixture) {
		assert.Same(t, errClaimEnds, claim(f))
		f.grantFor(held, 7)
		assert.False(t, f.BeginClaim(), "begins under a grant")
		assert.True(t, f.GoesOn(), "the map is still good")
	})
	withHolder(t, "is announced once", func(t *testing.T, f *holderFixture) {
		for range 2 {
			assert.True(t, f.BeginClaim(), "begins")
			assert.NoError(t, claim(f))
		}
		assert.Equal(t, 1, f.announced, "announcements")
	})
	withHolder(t, "ends with the agent", func(t *testing.T, f *holderFixture) {
		f.BeginClaim()
		assert.NoError(t, claim(f))
		f.grantFor(held, 7)
		f.stopping = true
		assert.Same(t, errClaimEnds, claim(f))
		f.EndClaim()
		assert.Equal(t, moment, f.kernelLeft(), "lease")
		time.Sleep(moment)
		assert.False(t, f.BeginClaim(), "begins again")
		assert.False(t, f.GoesOn(), "the map is good")
	})
	withHolder(t, "is followed by no grant once it is over", func(t *testing.T, f *holderFixture) {
		f.BeginClaim()
		f.grantFor(held, 7)
		f.EndClaim()
		assert.Equal(t, noLease, f.kernelLeft(), "lease")
	})
	withHolder(t, "is what the kernel has", func(t *testing.T, f *holderFixture) {
		f.BeginClaim()
		assert.NoError(t, claim(f))
		f.kernel.HasIndex = false
		f.Holder.kernel = stuckKernel{f.kernel}
		assert.Error(t, f.Claim(time.Now().Add(held)))
		assert.Error(t, f.Revoke())
		assert.Equal(t, moment, f.Left(time.Now()), "lease")
	})
}

func TestARestartLeaseNeverRunsBesideAClaimS2(t *testing.T) {
	for name, meanwhile := range map[string]func(*holderFixture) error{
		"the leader refuses": func(*holderFixture) error { return protocol.ErrNotLeader },
		"the lease of one of two nodes has ended": func(f *holderFixture) error {
			f.ofTwo = true
			return nil
		},
		"a claim begins": func(f *holderFixture) error {
			f.BeginClaim()
			return nil
		},
	} {
		withHolder(t, name, func(t *testing.T, f *holderFixture) {
			f.answer = func(context.Context, protocol.Renewal) (protocol.Grant, error) {
				return protocol.Grant{}, meanwhile(f)
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			assert.Error(t, f.TakeRestartLease(ctx))
			assert.Equal(t, noLease, f.kernelLeft(), "lease")
		})
	}
	withHolder(t, "a claim may follow it", func(t *testing.T, f *holderFixture) {
		assert.NoError(t, f.restartLease(t.Context(), false))
		time.Sleep(f.kernelLeft())
		assert.True(t, f.BeginClaim(), "begins")
	})
}

func TestWhichGrantEndsARestartLeaseP33(t *testing.T) {
	ends := protocol.Grant{QuorumEnds: true}
	for name, c := range map[string]struct {
		grants map[time.Duration]protocol.Grant // by the time of the request, from the restart lease
		stays  bool
	}{
		"a later one":                  {grants: map[time.Duration]protocol.Grant{1: {}}, stays: false},
		"an earlier one":               {grants: map[time.Duration]protocol.Grant{-1: {}}, stays: true},
		"the quorum ends by this one":  {grants: map[time.Duration]protocol.Grant{1: ends, 2: {Bound: 8}}, stays: true},
		"the quorum ends by the newer": {grants: map[time.Duration]protocol.Grant{1: {}, 2: ends}, stays: true},
	} {
		withHolder(t, name, func(t *testing.T, f *holderFixture) {
			assert.NoError(t, f.restartLease(t.Context(), false))
			f.noMap = true
			for sent, g := range c.grants {
				f.take(f.leaseOf(time.Now().Add(sent), g))
			}
			f.noMap = false
			f.MapApplied(7)
			assert.Equal(t, c.stays, f.kernelLeft() > time.Second, "it stays")
		})
	}
	withHolder(t, "after that, the usual rules apply", func(t *testing.T, f *holderFixture) {
		assert.NoError(t, f.restartLease(t.Context(), false))
		time.Sleep(time.Second)
		f.grantFor(held, 7)
		f.grantFor(moment, 7)
		assert.Equal(t, held, f.kernelLeft(), "lease")
	})
}

// Only a promised lease may outlast the leader's declaration of a death, so a reader of the logs must be able to tell.
func TestTheLogSaysIfALostLeaseWasPromised(t *testing.T) {
	for name, byPromises := range map[string]bool{"granted": false, "promised": true} {
		withHolder(t, name, func(t *testing.T, f *holderFixture) {
			assert.NoError(t, f.TakePromised(time.Now()), "the promised lease")
			time.Sleep(moment)
			if !byPromises {
				f.grantFor(held, 0)
			}
			time.Sleep(held)
			f.logLoss(time.Now())
			assert.True(t, f.logged(LogLost) > 0, "the loss is logged")
			assert.False(t, f.logged("<nil>") > 0, "its reason is empty")
			assert.Equal(t, byPromises, f.logged(" served_by=promises") > 0, "it names the promises")
		})
	}
}
