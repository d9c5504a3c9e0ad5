package survivor

import (
	"time"

	"earshot/coordinator/plan"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// watch is the part of a step that looks for clients, puts the kernel on guard and ends a meeting (rules S17 to S19).
func (s *Survivor) watch(now time.Time) {
	leads, left := s.Store.Leadership().Self, s.Lease.Left(now)
	s.mu.Lock()
	// An open TCP connection goes on in one direction for a while. So a follower may read the entry that declares it
	// dead, and only a lease shows that the leader has heard it. For a leader, see Answered.
	if s.claiming {
		s.monitor.confirm(now)
	} else if left > 0 && !leads {
		s.monitor.confirm(now.Add(left - s.Timing.HoldFor(s.Timing.Lease)))
	}
	apart := s.monitor.apart(now)
	s.mu.Unlock()
	clients := s.watchClients(apart)
	v := s.seen.Load()
	other := v.state.Other(s.Node)
	// Only a node that could take over may tell the other one to give way.
	able := apart && (leads || s.Store.Armed()) && s.canServe()

	s.mu.Lock()
	s.monitor.judgeReach(now, clients)
	if apart {
		s.able, s.owed = able && !s.standsAside(now), nil
	}
	s.mu.Unlock()
	s.meeting(now, v)

	s.mu.Lock()
	was := s.guarded
	guarded := !s.ends && s.monitor.guards(now, was, s.claiming, other.Restarting())
	s.guarded = guarded
	// A claimant on guard may yet yield, and would lose the flows that it has accepted. The voter drains them.
	passes := s.monitor.passes(now) && !s.claiming
	never := s.monitor.alone.reach == reachNone
	deaf := apart && s.monitor.otherReach(now) == reachNone && now.Sub(s.announced) >= s.Timing.Lease
	s.mu.Unlock()
	s.Kernel.Guard(guarded, apart, passes)
	if guarded && !was && never {
		s.Log.Info("this node has reached no client since it lost its peer: it resets no connection until it does")
	}
	// A node whose link only sends takes over, and draws the clients of a unicast address to itself.
	if deaf && s.hasUnicast() {
		s.announced = now
		s.Kernel.AnnounceAgain()
	}
}

// watchClients reports whether a client was heard since the last step. A node that cannot look must not stay on guard.
func (s *Survivor) watchClients(apart bool) bool {
	var addresses []spec.Address
	if apart {
		addresses = s.seen.Load().addresses
	}
	heard, err := s.Wire.WatchClients(addresses)
	if err != nil {
		s.Log.Debug("cannot watch for clients", "error", err)
	}
	// The rules also take frames that the watch does not see, such as those to this node's own MAC.
	heard = heard || s.held || err != nil
	s.held = false
	return heard
}

// reach is what this node tells of its reach. A low one is a promise that it is on guard, or serves nobody. The
// caller holds the lock.
func (s *Survivor) reach() reach {
	r := s.monitor.alone.reach
	// reachNone outranks no peer. So a node that is out or not ready tells it, too, and gives way.
	mayTell := s.able || r == reachNone
	if mayTell && (r == reachNow || s.guarded) {
		return r
	}
	return reachUntold
}

// meeting ends this node's solitude when the nodes have settled who goes on.
func (s *Survivor) meeting(now time.Time, v *view) {
	leads, leased := s.Store.Leadership().Self, s.Lease.Left(now) > 0
	s.mu.Lock()
	met := s.monitor.alone.met
	own, other := s.reach(), s.monitor.otherReach(now)
	// The log may have the other node back before a beacon tells its reach.
	if !s.monitor.alone.lost.IsZero() && v.state.Other(s.Node).Failed {
		s.taken = v.whole
	}
	s.monitor.noteMeeting(now, own, leads, v.state.Nodes[s.Node].Failed)
	if s.monitor.alone.even {
		s.owed = s.taken
	}
	owed, claiming := s.owed, s.claiming
	unsettled := s.monitor.meetingUnsettled(now)
	s.mu.Unlock()
	if met.IsZero() || claiming || other.outranks(own) {
		return
	}
	mayWait := now.Sub(met) < s.monitor.beacons(meetingLasts)
	awaitsLease := own.outranks(other) && !leased
	owesBuckets := owed != nil && !s.repaid(owed, v.state)
	unfinished := unsettled || awaitsLease || owesBuckets
	if mayWait && unfinished {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.endSolitude()
}

// endSolitude forgets that the nodes were apart. The caller holds the lock.
func (s *Survivor) endSolitude() {
	s.monitor.alone = solitude{}
	s.taken, s.owed = nil, nil
}

// repaid reports whether the other node has its buckets again, and this node's kernel has closed them.
func (s *Survivor) repaid(owed, st *cluster.State) bool {
	other := st.Other(s.Node)
	if other.Failed || len(plan.GiveBack(owed, st, other.Name)) > 0 {
		return false
	}
	for _, v := range st.Services {
		if v.Map.Any(func(slot cluster.Slot) bool { return !s.Kernel.Released(slot) }) {
			return false
		}
	}
	return true
}

// Owed is the state from before this node declared the other one dead, while that one is to get its buckets
// back (rule S19). Otherwise it is nil.
func (s *Survivor) Owed() *cluster.State {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.owed
}

// givesWay reports whether the other node has reached clients that this one would take from it (rule S18). The
// caller holds the lock.
func (s *Survivor) givesWay(now time.Time) bool {
	outranked := s.monitor.outranked(now, s.reach())
	// The log may have the peer back already. Its buckets are still here then.
	tookOver := s.taken != nil || s.seen.Load().state.Other(s.Node).Failed
	oneHasAll := tookOver || s.monitor.otherClaims(now)
	next, gives := s.monitor.alone.givingWay(outranked, oneHasAll)
	s.monitor.alone = next
	return gives
}

// Leave takes the kernel off guard for good, because only an agent lets new flows pass there.
func (s *Survivor) Leave() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ends = true
}
