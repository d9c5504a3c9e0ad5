package survivor

import (
	"context"
	"fmt"
	"time"

	"earshot/raftstore/cluster"
)

// step reads, judges and speaks. It returns when the next step is due.
func (s *Survivor) step(ctx context.Context) time.Duration {
	now := s.wakeAndListen()
	s.judgeFitness(now)
	s.judgeLapse(now)
	s.watch(now)
	s.judgeRoles(now)
	claimedBefore := s.claims()
	worked := s.advanceClaim(ctx, now)
	if !worked {
		s.follows(ctx, now)
	}
	if s.claims() && !claimedBefore { // the next step begins the claim
		return 0
	}
	s.askKernel(now)
	s.mu.Lock()
	every := s.monitor.beaconInterval(now)
	due := every - time.Since(s.monitor.lastSent)
	reply := s.monitor.beaconDue
	judged := s.monitor.nextJudgement(now)
	calls := s.claiming && s.monitor.onlyTCPPasses(now)
	s.mu.Unlock()
	if calls { // a peer with a lease does not call, and both would go on (rule S13)
		s.call(ctx)
	}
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

// wakeAndListen reads all beacons, and returns a time from before that.
func (s *Survivor) wakeAndListen() (now time.Time) {
	now = time.Now()
	s.mu.Lock()
	s.monitor.wake(now)
	s.mu.Unlock()
	s.listen()
	if s.Neighbours != nil && s.seen.Load().state.HasLastNode() { // a pair listens for a third node
		s.hearOthers()
	}
	return now
}

// follows is the step of a node that does not claim.
func (s *Survivor) follows(ctx context.Context, now time.Time) {
	m, hears := s.asMember(now)
	switch m.next() {
	case standAside:
		s.stopServing()
	case giveWay:
		s.Log.Warn("this node was cut off, and its peer has served the clients: it stops serving, so that their connections go on")
		s.stopServing()
	case endSplitBrain:
		s.Log.Warn("split brain: another node is leader, too; this node stops serving")
		s.stopServing()
	case stopCutOff:
		s.Log.Warn("this node reaches neither clients nor its peer: it stops serving, so that the peer can take over")
		s.stopServing()
	case callPeer:
		s.call(ctx)
	case setArmed:
		s.arm(hears)
	case carryOn:
	}
}

func (s *Survivor) stopServing() { s.note("cannot end the lease", s.Lease.Revoke()) }

// asMember also reports whether beacons come through in both directions.
func (s *Survivor) asMember(now time.Time) (m member, hears bool) {
	elected := s.elected()
	leads := !elected.IsZero()
	m.leased = s.Lease.Left(now) > 0
	m.serves = s.Lease.Answers(now)
	s.mu.Lock()
	defer s.mu.Unlock()
	hears = s.monitor.hears(now)
	m.mayStartServing = s.monitor.mayStartServing(now, elected)
	m.cutOff = s.monitor.cutOff(now)
	m.givesWay = s.givesWay(now)
	m.standsAside = s.standsAside(now)
	// A restart lease outlasts a leader that has died, so it does not show that only the beacons are lost.
	m.judgesBeacons = hears || leads || now.Sub(s.monitor.lastSignOfLife) < s.Timing.Lease
	// A rival without a lease takes none (rule S9), and may be about to give its history up.
	rivalServes := s.monitor.within(now, s.monitor.bothLeadAt) && !s.monitor.peerServesAt.IsZero()
	m.secondLeader = leads && s.monitor.second && rivalServes
	return m, hears
}

// arm remembers whether the other node is heard on the clients' network.
func (s *Survivor) arm(hears bool) {
	if !hears && s.bothVote() {
		return
	}
	other := s.seen.Load().state.Other(s.Node).Name
	told := other + " is reachable on the clients' network: this node takes over if it fails"
	if !hears {
		told = other + " is unreachable on the clients' network: this node will not take over from it"
	}
	s.saveArmed(hears, told)
}

// saveArmed does not wait, because a disk may hang.
func (s *Survivor) saveArmed(hears bool, told string) {
	if s.Store.Armed() == hears {
		return
	}
	select {
	case s.arming <- struct{}{}:
		go func() {
			defer func() { <-s.arming }()
			err := s.Store.SetArmed(hears)
			s.note("cannot save whether the peer is reachable", err)
			if err == nil {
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
