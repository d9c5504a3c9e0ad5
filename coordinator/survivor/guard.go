package survivor

import (
	"time"

	"earshot/coordinator/plan"
	"earshot/raftstore/cluster"
)

// watch is the part of a step that looks for clients, puts the kernel on guard and ends a meeting (rules S17 to S19).
func (t *twoNodes) watch(now time.Time) {
	leads, left := t.Store.Leadership().Self, t.Lease.Left(now)
	t.mu.Lock()
	// An open TCP connection goes on in one direction for a while. So a follower may read the entry that declares it
	// dead, and only a lease shows that the leader has heard it. For a leader, see Answered.
	if t.claim.claims() {
		t.monitor.confirm(now)
	} else if left > 0 && !leads {
		t.monitor.confirm(now.Add(left - t.Timing.HoldFor(t.Timing.Lease)))
	}
	apart := t.monitor.apart(now)
	t.mu.Unlock()
	clients := t.watchClients(apart)
	v := t.seen.Load()
	other := v.state.Other(t.Node)
	// Only a node that could take over may tell the other one to give way.
	able := apart && (leads || t.Store.Armed()) && t.canServe()

	t.mu.Lock()
	t.monitor.judgeReach(now, clients)
	if apart {
		t.able, t.owed = able && !t.standsAside(now), nil
	}
	t.mu.Unlock()
	t.meeting(now, v)

	t.mu.Lock()
	was := t.guarded
	guarded := !t.ends.Load() && t.monitor.guards(now, was, t.claim.claims(), other.Restarting())
	t.guarded = guarded
	// A claimant on guard may yet yield, and would lose the flows that it has accepted. The voter drains them.
	passes := t.monitor.passes(now) && !t.claim.claims()
	never := t.monitor.alone.reach == reachNone
	deaf := apart && t.monitor.otherReach(now) == reachNone && now.Sub(t.announced) >= t.Timing.Lease
	t.mu.Unlock()
	t.Kernel.Guard(guarded, apart, passes)
	if guarded && !was && never {
		t.Log.Info("this node has reached no client since it lost its peer: it resets no connection until it does")
	}
	// A node whose link only sends takes over, and draws the clients of a unicast address to itself.
	if deaf && t.hasUnicast() {
		t.announced = now
		t.Kernel.AnnounceAgain()
	}
}

// reach is what this node tells of its reach. A low one is a promise that it is on guard, or serves nobody. The
// caller holds the lock.
func (t *twoNodes) reach() reach {
	r := t.monitor.alone.reach
	// reachNone outranks no peer. So a node that is out or not ready tells it, too, and gives way.
	mayTell := t.able || r == reachNone
	if mayTell && (r == reachNow || t.guarded) {
		return r
	}
	return reachUntold
}

func (t *twoNodes) solitude() solitude {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.monitor.alone
}

// meeting ends this node's solitude when the nodes have settled who goes on.
func (t *twoNodes) meeting(now time.Time, v *view) {
	leads, leased := t.Store.Leadership().Self, t.Lease.Left(now) > 0
	t.mu.Lock()
	met := t.monitor.alone.met
	own, other := t.reach(), t.monitor.otherReach(now)
	// The log may have the other node back before a beacon tells its reach.
	if !t.monitor.alone.lost.IsZero() && v.state.Other(t.Node).Failed {
		t.taken = v.whole
	}
	t.monitor.noteMeeting(now, own, leads, v.state.Nodes[t.Node].Failed)
	if t.monitor.alone.even {
		t.owed = t.taken
	}
	owed, claiming := t.owed, t.claim.claims()
	unsettled := t.monitor.meetingUnsettled(now)
	t.mu.Unlock()
	if met.IsZero() || claiming || other.outranks(own) {
		return
	}
	mayWait := now.Sub(met) < t.monitor.beacons(meetingLasts)
	awaitsLease := own.outranks(other) && !leased
	owesBuckets := owed != nil && !t.repaid(owed, v.state)
	unfinished := unsettled || awaitsLease || owesBuckets
	if mayWait && unfinished {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.endSolitude()
}

// endSolitude forgets that the nodes were apart. The caller holds the lock.
func (t *twoNodes) endSolitude() {
	t.monitor.alone = solitude{}
	t.taken, t.owed = nil, nil
}

// repaid reports whether the other node has its buckets again, and this node's kernel has closed them.
func (t *twoNodes) repaid(owed, st *cluster.State) bool {
	other := st.Other(t.Node)
	if other.Failed || len(plan.GiveBack(owed, st, other.Name)) > 0 {
		return false
	}
	for _, v := range st.Services {
		if v.Map.Any(func(slot cluster.Slot) bool { return !t.Kernel.Released(slot) }) {
			return false
		}
	}
	return true
}

func (t *twoNodes) owedState() *cluster.State {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.owed
}

// givesWay reports whether the other node has reached clients that this one would take from it (rule S18). The
// caller holds the lock.
func (t *twoNodes) givesWay(now time.Time) bool {
	outranked := t.monitor.outranked(now, t.reach())
	// The log may have the peer back already. Its buckets are still here then.
	tookOver := t.taken != nil || t.seen.Load().state.Other(t.Node).Failed
	oneHasAll := tookOver || t.monitor.otherClaims(now)
	next, gives := t.monitor.alone.givingWay(outranked, oneHasAll)
	t.monitor.alone = next
	return gives
}
