package lease

import (
	"context"
	"errors"
	"testing"
	"time"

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
				expect(t, "has a lease", u.kernelLeft() > 0, obstacle == "none")
				expect(t, "the holder's view", u.Left(time.Now()), u.kernelLeft())
			})
		}
		withHolder(t, source+"/a lease still runs", func(t *testing.T, u *holding) {
			u.grantFor(held, 8)
			u.grantFor(moment, 7)
			u.contested = true
			bring(u)
			expect(t, "renewed", u.kernelLeft() >= held, true)
		})
	}
}

func TestGrantsThatWaitForAMapP3(t *testing.T) {
	withHolder(t, "the longest counts", func(t *testing.T, u *holding) {
		u.grantFor(held, 8)
		u.grantFor(moment, 8)
		newest, _ := u.Ends()
		expect(t, "newest grant", time.Until(newest), held)
		expect(t, "one waits for map 7", u.GrantWaits(7), false)
		expect(t, "granted for map 8", time.Until(u.GrantedUntil(8)), held)
		u.MapApplied(8)
		expect(t, "lease", u.kernelLeft(), held)
	})
	withHolder(t, "they expire", func(t *testing.T, u *holding) {
		u.grantFor(moment, 8)
		time.Sleep(moment)
		expect(t, "one waits", u.GrantWaits(8), false)
		u.grantFor(held, 9)
		expect(t, "grants kept", len(u.grants.waiting), 1)
	})
}

func TestAPromisedLeaseQ1(t *testing.T) {
	withHolder(t, "counts from its request", func(t *testing.T, u *holding) {
		expect(t, "error", u.TakePromised(time.Now().Add(-moment)), nil)
		expect(t, "lease", u.kernelLeft(), held-moment)
		expect(t, "announcements", u.announced, 1)
	})
	withHolder(t, "remembers the end of the grant", func(t *testing.T, u *holding) {
		u.grantFor(3*moment, 7)
		for range 2 {
			time.Sleep(moment)
			expect(t, "error", u.TakePromised(time.Now()), nil)
		}
		from, byPromises := u.PromisedFrom()
		expect(t, "by promises", byPromises, true)
		expect(t, "rest of the grant", time.Until(from), moment)
		expect(t, "announcements", u.announced, 1)
	})
	withHolder(t, "and that of an inherited lease", func(t *testing.T, u *holding) {
		u.kernel.LeaseEnd = time.Now().Add(moment)
		u.start(t)
		expect(t, "error", u.TakePromised(time.Now()), nil)
		from, _ := u.PromisedFrom()
		expect(t, "its rest", time.Until(from), moment)
	})
	withHolder(t, "gives way to a fresh grant", func(t *testing.T, u *holding) {
		expect(t, "error", u.TakePromised(time.Now()), nil)
		u.grantFor(moment, 7)
		expect(t, "after a late grant", u.kernelLeft(), held)
		u.grantFor(held-moment, 7)
		expect(t, "after a fresh one", u.kernelLeft(), held-moment)
		_, byPromises := u.PromisedFrom()
		expect(t, "by promises", byPromises, false)
	})
	withHolder(t, "shortens no restart lease", func(t *testing.T, u *holding) {
		u.held = heldLease{source: inherited, until: time.Now().Add(time.Second)}
		u.kernel.LeaseEnd = u.held.until
		expect(t, "error", u.TakePromised(time.Now()), nil)
		expect(t, "lease", u.kernelLeft(), time.Second)
	})
}

func TestANodeThatLeavesRenewsNothing(t *testing.T) {
	u := newHolding(t)
	u.Suspend(true)
	expect(t, "error", u.TakePromised(time.Now()), nil)
	expect(t, "lease", u.kernelLeft(), noLease)
	_, due := u.Exchange(protocol.HeartbeatGrant{})
	expect(t, "a request is due", due, false)
	expect(t, "grants from an empty heartbeat", len(u.exchange.granted), 0)
}

// stuckKernel cannot end its lease.
type stuckKernel struct{ Kernel }

func (stuckKernel) EndLease() error { return errors.ErrUnsupported }

func TestTheLeaseOfAClaimS10(t *testing.T) {
	claim := func(u *holding) error { return u.Claim(time.Now().Add(moment)) }
	withHolder(t, "needs a claim", func(t *testing.T, u *holding) {
		expect(t, "error", claim(u), errClaimEnds)
		u.grantFor(held, 7)
		expect(t, "begins under a grant", u.BeginClaim(), false)
		expect(t, "the map is still good", u.GoesOn(), true)
	})
	withHolder(t, "is announced once", func(t *testing.T, u *holding) {
		for range 2 {
			expect(t, "begins", u.BeginClaim(), true)
			expect(t, "error", claim(u), nil)
		}
		expect(t, "announcements", u.announced, 1)
	})
	withHolder(t, "ends with the agent", func(t *testing.T, u *holding) {
		u.BeginClaim()
		expect(t, "error", claim(u), nil)
		u.grantFor(held, 7)
		u.stopping = true
		expect(t, "error", claim(u), errClaimEnds)
		u.EndClaim()
		expect(t, "lease", u.kernelLeft(), moment)
		time.Sleep(moment)
		expect(t, "begins again", u.BeginClaim(), false)
		expect(t, "the map is good", u.GoesOn(), false)
	})
	withHolder(t, "is followed by no grant once it is over", func(t *testing.T, u *holding) {
		u.BeginClaim()
		u.grantFor(held, 7)
		u.EndClaim()
		expect(t, "lease", u.kernelLeft(), noLease)
	})
	withHolder(t, "is what the kernel has", func(t *testing.T, u *holding) {
		u.BeginClaim()
		expect(t, "error", claim(u), nil)
		u.kernel.HasIndex = false
		u.Holder.kernel = stuckKernel{u.kernel}
		expect(t, "renewed", u.Claim(time.Now().Add(held)) == nil, false)
		expect(t, "revoked", u.Revoke() == nil, false)
		expect(t, "lease", u.Left(time.Now()), moment)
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
			expect(t, "taken", u.TakeRestartLease(ctx) == nil, false)
			expect(t, "lease", u.kernelLeft(), noLease)
		})
	}
	withHolder(t, "a claim may follow it", func(t *testing.T, u *holding) {
		expect(t, "error", u.restartLease(t.Context(), false), nil)
		time.Sleep(u.kernelLeft())
		expect(t, "begins", u.BeginClaim(), true)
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
			expect(t, "error", u.restartLease(t.Context(), false), nil)
			u.noMap = true
			for sent, g := range c.grants {
				u.take(u.leaseOf(time.Now().Add(sent), g))
			}
			u.noMap = false
			u.MapApplied(7)
			expect(t, "it stays", u.kernelLeft() > time.Second, c.stays)
		})
	}
	withHolder(t, "after that, the usual rules apply", func(t *testing.T, u *holding) {
		expect(t, "error", u.restartLease(t.Context(), false), nil)
		time.Sleep(time.Second)
		u.grantFor(held, 7)
		u.grantFor(moment, 7)
		expect(t, "lease", u.kernelLeft(), held)
	})
}

// Only a promised lease may outlast the leader's declaration of a death, so a reader of the logs must be able to tell.
func TestTheLogSaysIfALostLeaseWasPromised(t *testing.T) {
	for name, byPromises := range map[string]bool{"granted": false, "promised": true} {
		withHolder(t, name, func(t *testing.T, u *holding) {
			expect(t, "the promised lease", u.TakePromised(time.Now()), nil)
			time.Sleep(moment)
			if !byPromises {
				u.grantFor(held, 0)
			}
			time.Sleep(held)
			u.logLoss(time.Now())
			expect(t, "the loss is logged", u.logged(LogLost) > 0, true)
			expect(t, "its reason is empty", u.logged("<nil>") > 0, false)
			expect(t, "it names the promises", u.logged(" served_by=promises") > 0, byPromises)
		})
	}
}
