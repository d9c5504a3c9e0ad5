package survivor

import (
	"context"
	"sync"
	"time"

	"earshot/raftstore/cluster"
)

// A claim lets this node serve all buckets without a leader. Its steps are the same for both protocols: announce it,
// write its rules, and renew its lease, until the node withdraws it or a leader commits it (S10).
type claim struct {
	*localNode
	protocols protocols

	// mu guards the next four fields, which only Run writes. Its holder takes no other lock.
	mu       sync.Mutex
	claiming bool           // the claim is announced, or about to be
	served   *cluster.State // the state as if the claim were committed; nil until the claim has had a lease
	since    time.Time      // when the claim got its first lease
	expired  time.Time      // when a claim was last found expired

	// Only Run uses these.
	failedAt  time.Time // when a claim last failed its clients, or its rules could not be written
	renewedAt time.Time // the claim's lease counts from then
	withdraws bool      // a withdrawal has begun, and is not complete
	yields    bool      // the withdrawal also gives up the claimed roles
}

// claims reports whether the claim is announced, or about to be.
func (c *claim) claims() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.claiming
}

// serves implements [Survivor.Serves].
func (c *claim) serves() (st *cluster.State, since time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.served, c.since
}

// expiredSince reports that no claim serves, and that the last claim expired after the given time.
func (c *claim) expiredSince(at time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.served == nil && at.Before(c.expired)
}

// advance takes a claim one step further, or announces one. It reports whether there was any such work.
func (c *claim) advance(ctx context.Context, now time.Time) (worked bool) {
	switch {
	case c.withdraws:
		c.withdraw(ctx)
	case c.claims():
		c.review(ctx, now)
	default:
		may := c.mayClaim(now)
		if !may {
			return false
		}
		c.announce(ctx)
	}
	return true
}

// mayClaim reports whether this node needs a claim, is armed (S7), and is allowed one by its protocol (S8, L1). It may
// read the beacons.
func (c *claim) mayClaim(now time.Time) bool {
	needsNoClaim := c.Store.Leadership().Self || c.Lease.Left(now) > 0
	return !needsNoClaim && c.Store.Armed() && c.protocols.rules().allowsClaim(now)
}

// announce sends a beacon with the claim, and then writes the claim's rules (S10). The kernel gets no lease here: the
// writing may take long, so review decides again first.
func (c *claim) announce(ctx context.Context) {
	begun := c.Lease.BeginClaim()
	if !begun {
		return
	}
	c.setClaiming(true)
	c.protocols.sendBeacon()
	err := c.writeRules(ctx, c.view.Load().state)
	if err != nil {
		c.note("cannot take over from the peer", err)
		c.failedAt = time.Now()
		c.withdraw(ctx)
	}
}

func (c *claim) setClaiming(claims bool) {
	c.protocols.noteClaiming(claims)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.claiming = claims
	c.served = nil
}

// review begins an announced claim, renews it, or ends it. A lease counts from now, which is from before the facts were
// read. So a stall after the decision cannot lengthen the claim.
func (c *claim) review(ctx context.Context, now time.Time) {
	facts := c.asClaimant(now)
	switch facts.next() {
	case expireClaim:
		c.Log.Debug("the claim expired: this node probes its peer again before it takes over")
		c.noteExpiry(now)
		c.protocols.listenAnew()
		c.withdraw(ctx)
	case yieldClaim:
		c.yield(ctx, facts.begun)
	case abandonClaim:
		c.withdraw(ctx)
	case replaceClaim:
		c.replaceByGrant(ctx)
	case renewClaim:
		c.renew(now, !facts.begun)
	case keepClaim:
	}
}

// asClaimant collects the facts for the next decision about the claim.
func (c *claim) asClaimant(now time.Time) claimant {
	served, _ := c.serves()
	facts := claimant{begun: served != nil}
	st := c.Store.State()
	facts.leased = c.Lease.Left(now) > 0
	facts.mayBegin = c.mayClaim(now)
	granted := c.Lease.GrantWaits(st.Index)
	facts.committed = granted && st.ClaimEntered(c.Node)
	facts.renewalDue = now.Sub(c.renewedAt) >= c.Timing.Renew
	return c.protocols.rules().judgeClaim(now, facts, granted)
}

func (c *claim) noteExpiry(now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.expired = now
}

// yield withdraws the claim together with the roles that it has taken (S13, L7).
func (c *claim) yield(ctx context.Context, served bool) {
	if served {
		c.Log.Debug("the peer serves again: this node withdraws its claim")
	}
	c.yields = true
	c.withdraw(ctx)
}

// renew gives the kernel a lease that counts from now. begins says that it is the first lease of the claim.
func (c *claim) renew(now time.Time, begins bool) {
	c.protocols.rules().beforeRenewal()
	if err := c.Lease.Claim(now.Add(c.Timing.HoldFor(c.Timing.Lease))); err != nil {
		c.note("cannot keep serving without a quorum", err)
		return
	}
	c.renewedAt = now
	if begins {
		c.failedAt = time.Time{} // the new claim will show whether the old fault is over
		st := c.view.Load().state
		c.Log.Debug("peer unreachable: taking over all buckets", "silent", ClaimedFor(st, c.Node))
		served := asIfCommitted(st, c.Node)
		c.mu.Lock()
		defer c.mu.Unlock()
		c.served, c.since = served, now
	}
}

// replaceByGrant ends a claim that the leader has committed (S12). The kernel follows the map again, in which this node
// owns the claimed buckets. The claim's lease runs until the leader's grant replaces it.
func (c *claim) replaceByGrant(ctx context.Context) {
	if err := c.returnToMap(ctx); err != nil {
		c.note("cannot restore the nftables rules after the takeover", err)
		return
	}
	c.endClaim()
	c.Log.Debug("the leader is back, and has committed this node's claim")
}

func (c *claim) returnToMap(ctx context.Context) error {
	if err := c.endWithGrant(); err != nil {
		return err
	}
	return c.writeRules(ctx, nil)
}

// endWithGrant cuts the claim's lease to the end of the leader's grant. A grant that came late may end sooner than the
// claim, and the leader waits only for the grant.
func (c *claim) endWithGrant() error {
	now := time.Now()
	granted := c.Lease.GrantedUntil(c.Store.State().Index)
	if c.Lease.Left(now) <= granted.Sub(now) {
		return nil
	}
	return c.Lease.Claim(granted)
}

// writeRules writes the rules of a claim for the given state, or with nil the rules of the map. That may take several
// leases, and must not count as a stall. So the node goes on reading and sending beacons, and a committed claim runs
// on.
func (c *claim) writeRules(ctx context.Context, claim *cluster.State) error {
	written := make(chan error, 1)
	go func() { written <- c.Kernel.AnswerAll(ctx, claim) }()
	tick := time.NewTicker(c.Timing.Renew)
	defer tick.Stop()
	for {
		select {
		case err := <-written:
			return err
		case <-c.Wire.News():
			c.protocols.rules().hearNews()
		case <-tick.C:
			c.protocols.rules().stayAwake()
			c.prolong()
		}
	}
}

// prolong renews a committed claim, but not beyond the leader's grant: the map may open services that need a quorum.
func (c *claim) prolong() {
	st, now := c.Store.State(), time.Now()
	granted := c.Lease.GrantedUntil(st.Index)
	left := c.Lease.Left(now)
	runsOn := left > 0 && granted.Sub(now) > left
	if runsOn && st.ClaimEntered(c.Node) {
		c.note("cannot keep serving without a quorum", c.Lease.Claim(granted))
	}
}

// withdraw ends the lease first, then the rules of the claim, and only then the announcement (S10). If a step fails,
// the next call tries it again.
func (c *claim) withdraw(ctx context.Context) {
	c.withdraws = true
	if err := c.Lease.Revoke(); err != nil {
		c.note("cannot stop serving", err)
		return
	}
	if err := c.Kernel.AnswerAll(ctx, nil); err != nil {
		c.note("cannot restore the nftables rules after the takeover", err)
		return
	}
	// The roles go last: until the kernel follows the map, the claim could take them again.
	if c.yields {
		c.yieldRoles()
	}
	c.endClaim()
}

func (c *claim) endClaim() {
	c.withdraws, c.yields = false, false
	c.setClaiming(false)
	c.Lease.EndClaim()
	c.protocols.sendBeacon()
}
