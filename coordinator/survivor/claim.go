package survivor

import (
	"context"
	"fmt"
	"time"

	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// step reads, judges and speaks. It returns when the next step is due.
func (s *Survivor) step(ctx context.Context) time.Duration {
	now := time.Now()
	s.mu.Lock()
	s.monitor.wake(now)
	s.mu.Unlock()
	s.listen()
	s.judgeFitness(now)
	s.judgeLapse(now)
	s.watch(now)
	s.judgeRoles(now)
	switch {
	case s.withdraws:
		s.withdraw(ctx)
	case s.claims():
		s.goOn(ctx, now)
	case s.mayClaim(now):
		if s.claim(ctx, now); s.claims() {
			return 0
		}
	default:
		s.follows(ctx, now)
	}
	s.askKernel(now)
	s.mu.Lock()
	every := s.monitor.beaconInterval(now)
	due, reply, judged := every-time.Since(s.monitor.lastSent), s.monitor.reply, s.monitor.nextJudgement(now)
	s.mu.Unlock()
	if reply || due <= 0 {
		s.sendBeacon()
		due = every
	}
	for _, next := range []time.Duration{s.untilQuestion(), judged} {
		if next > 0 {
			due = min(due, next)
		}
	}
	return max(due, time.Millisecond)
}

// follows is the step of a node that does not claim.
func (s *Survivor) follows(ctx context.Context, now time.Time) {
	elected, left := s.elected(), s.Lease.Left(now)
	serves := s.Lease.Answers(now) // also by the restart lease of the process before
	s.mu.Lock()
	sure, hears := s.monitor.sure(now, elected), s.monitor.hears(now)
	cutOff, givesWay, aside := s.monitor.cutOff(now), s.givesWay(now), s.standsAside(now)
	// A restart lease outlasts a leader that has died, so it does not show that only the beacons are lost.
	judges := hears || !elected.IsZero() || now.Sub(s.monitor.lastSignOfLife) < s.Timing.Lease
	// A rival without a lease takes none (rule S9), and may be about to give its history up.
	rivalServes := s.monitor.within(now, s.monitor.bothLead) && !s.monitor.answers.IsZero()
	twoLead := !elected.IsZero() && s.monitor.second && rivalServes
	s.mu.Unlock()
	switch {
	case serves && aside:
		s.note("cannot end the lease", s.Lease.Revoke())
	case serves && givesWay:
		s.Log.Warn("this node was cut off, and its peer has served the clients: it stops serving, so that their connections go on")
		s.note("cannot end the lease", s.Lease.Revoke())
	case serves && twoLead: // after `earshot recover`, the old cluster may still have a node
		s.Log.Warn("split brain: another node is leader, too; this node stops serving")
		s.note("cannot end the lease", s.Lease.Revoke())
	case serves && cutOff:
		s.Log.Warn("this node reaches neither clients nor its peer: it stops serving, so that the peer can take over")
		s.note("cannot end the lease", s.Lease.Revoke())
	case left == 0 && !sure && !aside:
		s.call(ctx)
	case left > 0 && judges:
		s.arm(hears)
	}
}

// arm remembers whether the other node is heard on the clients' network. A disk may hang.
func (s *Survivor) arm(hears bool) {
	if s.Store.Armed() == hears || !hears && s.bothVote() {
		return
	}
	other := s.seen.Load().state.Other(s.Node).Name
	told := other + " is reachable on the clients' network: this node takes over if it fails"
	if !hears {
		told = other + " is unreachable on the clients' network: this node will not take over from it"
	}
	select {
	case s.arming <- struct{}{}:
		go func() {
			defer func() { <-s.arming }()
			err := s.Store.SetArmed(hears)
			if s.note("cannot save whether the peer is reachable", err); err == nil {
				s.Log.Info(told)
			}
		}()
	default: // it is being written
	}
}

// bothVote reports whether a vote is just being handed over. Then this node may need its claim,
// whatever happens to the other one.
func (s *Survivor) bothVote() bool { return len(cluster.Voters(s.Store.Servers())) > 1 }

// note logs an error once, although the same step is tried again and again.
func (s *Survivor) note(what string, err error) {
	if err != nil && s.trouble.Note(fmt.Errorf("%s: %w", what, err)) {
		s.Log.Warn(what, "error", err)
	}
}

// mayClaim reports whether nothing speaks against a claim (rules S7, S8, S15, S18 and O12).
func (s *Survivor) mayClaim(now time.Time) bool {
	if s.Store.Leadership().Self || !s.Store.Armed() || s.Lease.Left(now) > 0 || s.pairEnded() {
		return false
	}
	canServe, holdsRoles := s.canServe(), s.holdsRoles()
	s.mu.Lock()
	defer s.mu.Unlock()
	peerDead := s.monitor.silence(now) >= s.monitor.silent() && s.monitor.kernelSilent(now)
	resumes := holdsRoles && s.monitor.peerWaits(now)
	return (canServe && peerDead || resumes) && !s.monitor.outranked(now, s.reach())
}

func (s *Survivor) pairEnded() bool { return s.PairEnded != nil && s.PairEnded(s.seen.Load().state) }

// canServe reports whether this node takes part, and can serve a service that wants a survivor.
func (s *Survivor) canServe() bool {
	st := s.seen.Load().state
	if st.Nodes[s.Node].Out {
		return false
	}
	notReady, _ := s.Ready.NotReady()
	for name, v := range st.Services {
		if _, not := notReady[name]; !not && st.Claimable(v) {
			return true
		}
	}
	return false
}

// claim prepares the kernel to answer for all. The other node hears of it before (rule S10). The
// kernel answers nobody before goOn has judged again, because this may take long.
func (s *Survivor) claim(ctx context.Context, now time.Time) {
	if !s.Lease.BeginClaim() {
		return
	}
	s.setClaiming(true)
	s.sendBeacon()
	if err := s.Kernel.AnswerAll(ctx, s.seen.Load().state); err != nil {
		s.note("cannot take over from the peer", err)
		s.withdraw(ctx)
	}
}

func (s *Survivor) setClaiming(claims bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.claiming, s.served, s.monitor.answered = claims, nil, time.Time{}
}

// goOn renews the claim, or ends it. Its lease counts from now, before this judgement.
func (s *Survivor) goOn(ctx context.Context, now time.Time) {
	s.mu.Lock()
	yields, answers := s.monitor.yields(now, s.reach()) || s.standsAside(now), s.served != nil
	s.mu.Unlock()
	st := s.Store.State()
	switch {
	case answers && s.Lease.Left(now) == 0:
		s.Log.Warn("the claim expired: this node probes its peer again before it takes over")
		s.noteExpiry(now)
		s.begin()
		s.withdraw(ctx)
	case yields, s.pairEnded():
		s.yield(ctx, answers)
	case !answers && !s.mayClaim(now):
		s.withdraw(ctx)
	case st.ClaimEntered(s.Node) && s.Lease.GrantWaits(st.Index):
		s.enter(ctx)
	case !answers || now.Sub(s.looked) >= s.Timing.Renew:
		s.renew(now, !answers)
	}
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
	s.sendBeacon()
	if err := s.Lease.Claim(now.Add(s.Timing.HoldFor(s.Timing.Lease))); err != nil {
		s.note("cannot renew the claim", err)
		return
	}
	s.looked = now
	if begins {
		st := s.seen.Load().state
		s.Log.Warn("peer unreachable: taking over all buckets", "silent", st.Other(s.Node).Name)
		served := entered(st, s.Node)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.served, s.since = served, now
	}
}

// enter lets the map in the kernel follow the log, which gives this node all buckets by now (rule
// S12). The claim's lease runs until the leader's replaces it.
func (s *Survivor) enter(ctx context.Context) {
	if err := s.Kernel.AnswerAll(ctx, nil); err != nil {
		s.note("cannot follow the map again", err)
		return
	}
	s.endClaim()
	s.Log.Info("the leader is back, and has committed this node's claim")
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

// askKernel asks the other kernel whether it answers, if that is due (rule S15).
func (s *Survivor) askKernel(now time.Time) {
	every := s.asksEvery(now)
	s.mu.Lock()
	due, lasting := every > 0 && now.Sub(s.monitor.asked) >= every, s.monitor.lasting(now, s.claiming)
	if due {
		s.monitor.ask(now)
		// A beacon goes with a claimant's question, so that an agent tells its reach when its kernel answers.
		s.monitor.reply = s.monitor.reply || s.claiming
	}
	if every == 0 {
		s.monitor.rest()
	}
	s.mu.Unlock()
	if !due {
		return
	}
	// A kernel has one lease, so one address of a network shows it. In a lasting state the networks
	// take turns: they may share a switch port.
	about := spec.OnePerNetwork(s.seen.Load().addresses)
	if s.turn++; lasting && len(about) > 1 {
		about = about[s.turn%len(about):][:1]
	}
	if err := s.Wire.AskKernel(about); err != nil {
		s.Log.Debug("cannot probe the virtual IPs", "error", err)
	}
}

func (s *Survivor) asksEvery(now time.Time) time.Duration {
	leads := s.Store.Leadership().Self
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.monitor.asksEvery(now, s.claiming, leads)
}

// untilQuestion is when the next question is due; 0 for never.
func (s *Survivor) untilQuestion() time.Duration {
	now := time.Now()
	every := s.asksEvery(now)
	if every == 0 {
		return 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return max(every-now.Sub(s.monitor.asked), time.Millisecond)
}
