package survivor

import (
	"context"
	"time"

	"earshot/coordinator/internal/absence"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// elected is when this node began to lead; zero if it does not.
func (s *Survivor) elected() time.Time {
	if lead := s.Store.Leadership(); lead.Self {
		return lead.Since
	}
	return time.Time{}
}

// listen reads everything that has come.
func (s *Survivor) listen() {
	elected, heard := s.elected(), s.Store.LeaderHeard()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, m := range s.Wire.Beacons() {
		if b, err := s.fromOther(m); err == nil {
			s.monitor.hear(time.Now(), b, true, elected)
		}
	}
	s.monitor.noteSignOfLife(heard)
	if s.Wire.KernelAnswered() {
		s.monitor.hearKernel(time.Now())
	}
}

// fromOther reads a beacon of the other node. Those of a third one, which has just left or has not
// heard yet that it is one of three, would make this node deaf to it.
func (s *Survivor) fromOther(message []byte) (b beacon, err error) {
	for _, key := range s.Keys.Or(s.Key) {
		b, err = decode(message, key, s.seen.Load().state.Other(s.Node).Name)
		if err == nil {
			break
		}
	}
	return b, err
}

// sendBeacon sends a beacon to the clients' network.
func (s *Survivor) sendBeacon() {
	leads := s.Store.Leadership().Self
	s.mu.Lock()
	s.monitor.noteSent(time.Now())
	silent := leads && s.standsAside(time.Now()) && !s.peerHasTakenOver(time.Now())
	s.mu.Unlock()
	if silent {
		return
	}
	err := s.rivalry().transmit()
	s.minorityMu.Lock()
	s.minority.noteSent(time.Now(), err == nil)
	s.minorityMu.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		s.monitor.sendFailsSince = time.Time{}
		return
	}
	s.Log.Debug("cannot send a beacon", "error", err)
	s.monitor.noteSendFailure(time.Now())
}

// beacon is the next one, signed.
func (s *Survivor) beacon() []byte {
	lead, answers := s.Store.Leadership().Self, s.Lease.Answers(time.Now())
	holdsRoles := s.holdsRoles()
	s.mu.Lock()
	defer s.mu.Unlock()
	f := flags{answers: answers && !s.claiming, claims: s.claiming || holdsRoles, leads: lead, fit: s.fit, reach: s.reach()}
	return s.monitor.next(time.Now(), f).encode(s.Keys.Or(s.Key)[0], s.Node)
}

// BeforeRenewal sends a beacon, unless one was sent just before: the lease that the node asks for
// must end before the other node may claim (rule S4). It reports whether this node claims.
func (s *Survivor) BeforeRenewal() (claims bool) {
	if !s.seen.Load().active {
		return s.holdsRoles()
	}
	s.listen()
	s.mu.Lock()
	spoke := s.monitor.lastSent
	s.mu.Unlock()
	if time.Since(spoke) > s.Timing.Renew/2 {
		s.sendBeacon()
	}
	return s.claims() || s.holdsRoles()
}

// Hear says that the other node's agent has sent something.
func (s *Survivor) Hear() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.monitor.noteSignOfLife(time.Now())
}

// Answered says that the other node's agent has answered what this one asked at that time.
func (s *Survivor) Answered(asked time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.monitor.noteSignOfLife(time.Now())
	s.monitor.confirm(asked)
}

// Answer answers a beacon that came from the other node's agent, and not by the clients' network.
func (s *Survivor) Answer(_ context.Context, b protocol.Beacon) (protocol.Beacon, error) {
	if err := s.hearCall(b); err != nil {
		return b, err
	}
	return protocol.Beacon{Message: s.beacon()}, nil
}

func (s *Survivor) hearCall(m protocol.Beacon) error {
	b, err := s.fromOther(m.Message)
	if err != nil {
		return err
	}
	elected := s.elected()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.monitor.hear(time.Now(), b, false, elected)
	return nil
}

// call exchanges beacons with the other node's agent. Where the clients' network keeps the nodes
// apart, a node that begins to answer has no other way to know that the other one does not claim.
func (s *Survivor) call(ctx context.Context) {
	select {
	case s.calling <- struct{}{}:
	default:
		return // the last call is still open
	}
	to := s.seen.Load().state.Other(s.Node).Listen
	go func() {
		defer func() { <-s.calling }()
		ctx, cancel := context.WithTimeout(ctx, s.Timing.Lease)
		defer cancel()
		var answer protocol.Beacon
		if err := s.Peers.Call(ctx, to, protocol.PathBeacon, protocol.Beacon{Message: s.beacon()}, &answer); err == nil {
			_ = s.hearCall(answer) // a bad one is none
		}
	}()
}

// MayBegin reports whether this node may begin to answer, or judge the other one while it answers
// nobody (rules S9 and L5).
func (s *Survivor) MayBegin() bool {
	if !s.noLastNode() {
		return false
	}
	if !s.Store.State().OfTwo(s.Node) {
		return true
	}
	s.listen()
	elected := s.elected()
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	holdsBack := s.claiming || s.awaitsSurvivor(now) || s.standsAside(now) || s.givesWay(now)
	return !holdsBack && s.monitor.mayStartServing(now, elected)
}

// Alone reports whether this node may claim, and its peers have been silent for so long that they do not run.
func (s *Survivor) Alone() bool {
	if v := s.seen.Load(); !v.active {
		return v.last && s.isLast.Load()
	}
	s.listen()
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.monitor.silence(time.Now()) >= s.monitor.claimTimeout()
}

// OtherWouldClaim reports whether beacons come through, so that the other node would take over (rule S7). This node's
// disk learns that only with a lease, and while it can write.
func (s *Survivor) OtherWouldClaim() bool {
	armed := s.Store.Armed()
	s.mu.Lock()
	defer s.mu.Unlock()
	return armed || s.monitor.hears(time.Now())
}

func (s *Survivor) claims() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.claiming
}

// Serves is the cluster's state as if this node's claim were entered, and since when the node answers
// for all. The state is nil while it does not.
func (s *Survivor) Serves() (st *cluster.State, since time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.served, s.since
}

// Problem says in words why neither node would answer for the other one; empty if it would.
func (s *Survivor) Problem() string {
	v, now := s.seen.Load(), time.Now()
	other := v.state.Other(s.Node)
	away := other.Failed || other.Restarting() || absence.Reason(other) != ""
	if !v.active || away || now.Sub(v.returned) < settles*s.Timing.Lease {
		return ""
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.monitor.hears(now) || !s.monitor.within(now, s.monitor.lastSignOfLife) || now.Sub(s.monitor.listeningSince) < settles*s.Timing.Lease {
		return ""
	}
	return "it does not reach its peer on the clients' network, so neither takes over from the other: filters must pass IP protocol 253, and `earshot check` names the reason"
}

// settles is how many leases the nodes may take to hear each other.
const settles = 20

// HeardClaim reports whether a claim of the peer was read in the last T. After a stall, its beginning and its end are read at once.
func (s *Survivor) HeardClaim() bool {
	if s.heardLastNode() {
		return true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.monitor.within(time.Now(), s.monitor.claimHeard)
}

// Claimant names the node that answers for all, without a leader; empty for none.
func (s *Survivor) Claimant() string {
	v := s.seen.Load()
	if !v.active {
		return ""
	}
	s.listen()
	holdsRoles := s.holdsRoles()
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.claiming:
		return s.Node
	case s.monitor.otherClaims(time.Now()), s.givesWay(time.Now()):
		return v.state.Other(s.Node).Name
	case holdsRoles:
		return s.Node
	}
	return ""
}

// CountsAsIn reports that this node goes by an `earshot in` that the log lacks. It does not block.
func (s *Survivor) CountsAsIn() bool { return s.seen.Load().pendingIn }

// ClaimsByPendingIn reports that its claim does so. It then asks for no lease: the leader would commit the claim, and
// give no bucket to a node that is out (rule S24).
func (s *Survivor) ClaimsByPendingIn() bool { return s.CountsAsIn() && (s.claims() || s.holdsRoles()) }

// HearsNobody reports that this node claims, and has heard no client since it lost its peers.
func (s *Survivor) HearsNobody() bool {
	last, reached := s.asLastNode()
	s.mu.Lock()
	defer s.mu.Unlock()
	if !last {
		reached = s.monitor.alone.reach != reachNone
	}
	return s.served != nil && !reached
}
