package survivor

import (
	"context"
	"time"

	"earshot/raftstore/cluster"
)

// advanceClaim takes a claim one step further, or announces one. It reports whether there was any such work.
func (s *Survivor) advanceClaim(ctx context.Context, now time.Time) (worked bool) {
	switch {
	case s.withdraws:
		s.withdraw(ctx)
	case s.claims():
		s.goOn(ctx, now)
	case s.mayClaim(now):
		s.claim(ctx)
	default:
		return false
	}
	return true
}

// mayClaim reports whether nothing speaks against a claim. Rule S7 says when a node is armed.
func (s *Survivor) mayClaim(now time.Time) bool {
	needsNoClaim := s.Store.Leadership().Self || s.Lease.Left(now) > 0
	return !needsNoClaim && s.Store.Armed() && s.rivalry().allowsClaim(now)
}

// canServe reports whether this node takes part, and can serve a service that wants a survivor.
func (s *Survivor) canServe() bool {
	st := s.seen.Load().state
	if st.Nodes[s.Node].Out {
		return false
	}
	notReady, _ := s.Ready.NotReady()
	for name, v := range st.Services {
		if _, not := notReady[name]; !not && st.ClaimableBy(s.Node, v) {
			return true
		}
	}
	return false
}

// claim prepares the kernel to answer for all. The other node hears of it before (rule S10). The
// kernel answers nobody before goOn has judged again, because this may take long.
func (s *Survivor) claim(ctx context.Context) {
	begun := s.Lease.BeginClaim()
	if !begun {
		return
	}
	s.setClaiming(true)
	s.sendBeacon()
	err := s.writeRules(ctx, s.seen.Load().state)
	if err != nil {
		s.note("cannot take over from the peer", err)
		s.failedAt = time.Now()
		s.withdraw(ctx)
	}
}

func (s *Survivor) setClaiming(claims bool) {
	s.minorityMu.Lock()
	s.minority.announce(time.Now(), claims && s.seen.Load().last)
	s.minorityMu.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.claiming = claims
	s.served = nil
	s.monitor.kernelRepliedAt = time.Time{}
}

// goOn renews the claim, or ends it. Its lease counts from now, before this judgement.
func (s *Survivor) goOn(ctx context.Context, now time.Time) {
	c := s.asClaimant(now)
	switch c.next() {
	case expireClaim:
		s.Log.Warn("the claim expired: this node probes its peer again before it takes over")
		s.noteExpiry(now)
		s.begin()
		s.withdraw(ctx)
	case yieldClaim:
		s.yield(ctx, c.begun)
	case abandonClaim:
		s.withdraw(ctx)
	case enterClaim:
		s.enter(ctx)
	case renewClaim:
		s.renew(now, !c.begun)
	case keepClaim:
	}
}

func (s *Survivor) asClaimant(now time.Time) claimant {
	served, _ := s.Serves()
	c := claimant{begun: served != nil}
	st := s.Store.State()
	c.leased = s.Lease.Left(now) > 0
	c.mayBegin = s.mayClaim(now)
	granted := s.Lease.GrantWaits(st.Index)
	c.committed = granted && st.ClaimEntered(s.Node)
	c.renewalDue = now.Sub(s.renewedAt) >= s.Timing.Renew
	return s.rivalry().judgeClaim(now, c, granted)
}

func (s *Survivor) noteExpiry(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.expired = now
}

// yield ends the claim for good.
func (s *Survivor) yield(ctx context.Context, served bool) {
	if served {
		s.Log.Warn("the peer serves again: this node withdraws its claim")
	}
	s.yields = true
	s.withdraw(ctx)
}

func (s *Survivor) renew(now time.Time, begins bool) {
	s.rivalry().beforeRenewal()
	if err := s.Lease.Claim(now.Add(s.Timing.HoldFor(s.Timing.Lease))); err != nil {
		s.note("cannot renew the claim", err)
		return
	}
	s.renewedAt = now
	if begins {
		s.failedAt = time.Time{} // this claim shows whether that fault is over
		st := s.seen.Load().state
		s.Log.Warn("peer unreachable: taking over all buckets", "silent", Silent(st, s.Node))
		served := entered(st, s.Node)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.served, s.since = served, now
	}
}

// enter lets the map in the kernel follow the log, which gives this node all buckets by now (rule
// S12). The claim's lease runs until the leader's replaces it.
func (s *Survivor) enter(ctx context.Context) {
	err := s.endWithGrant()
	if err == nil {
		err = s.writeRules(ctx, nil)
	}
	if err != nil {
		s.note("cannot follow the map again", err)
		return
	}
	s.endClaim()
	s.Log.Info("the leader is back, and has committed this node's claim")
}

// endWithGrant cuts the claim's lease to that of the leader, who counts from the request of a grant that may have come late.
func (s *Survivor) endWithGrant() error {
	now := time.Now()
	granted := s.Lease.GrantedUntil(s.Store.State().Index)
	if s.Lease.Left(now) <= granted.Sub(now) {
		return nil
	}
	return s.Lease.Claim(granted)
}

// writeRules has the kernel take the claim of a state, or with nil the map. That may take several leases, and must not
// count as a stall. So the node goes on listening and speaking, and a committed claim runs on.
func (s *Survivor) writeRules(ctx context.Context, claim *cluster.State) error {
	written := make(chan error, 1)
	go func() { written <- s.Kernel.AnswerAll(ctx, claim) }()
	tick := time.NewTicker(s.Timing.Renew)
	defer tick.Stop()
	for {
		select {
		case err := <-written:
			return err
		case <-s.Wire.News():
			s.rivalry().hearNews()
		case <-tick.C:
			s.rivalry().stayAwake()
			s.prolong()
		}
	}
}

// prolong renews a committed claim, but not beyond the leader's grant: the map may open services that need a quorum.
func (s *Survivor) prolong() {
	st, now := s.Store.State(), time.Now()
	granted := s.Lease.GrantedUntil(st.Index)
	left := s.Lease.Left(now)
	runsOn := left > 0 && granted.Sub(now) > left
	if runsOn && st.ClaimEntered(s.Node) {
		s.note("cannot renew the claim", s.Lease.Claim(granted))
	}
}

// withdraw ends the lease first, then the rules of the claim, and only then tells the other node. If
// a step fails, the next call tries it again.
func (s *Survivor) withdraw(ctx context.Context) {
	s.withdraws = true
	if err := s.Lease.Revoke(); err != nil {
		s.note("cannot end the lease", err)
		return
	}
	if err := s.Kernel.AnswerAll(ctx, nil); err != nil {
		s.note("cannot follow the map again", err)
		return
	}
	if s.yields { // only here: until the kernel follows the map, the claim could take them again
		s.yieldRoles()
	}
	s.endClaim()
}

func (s *Survivor) endClaim() {
	s.withdraws, s.yields = false, false
	s.setClaiming(false)
	s.Lease.EndClaim()
	s.sendBeacon()
}
