package survivor

import (
	"time"

	"earshot/coordinator/plan"
	"earshot/raftstore/cluster"
)

// updateGuard is the part of a step that looks for clients, puts the kernel on guard and ends a meeting (rules S17 to S19).
func (t *twoNodes) updateGuard(now time.Time) {
	leads := t.Store.Leadership().Self
	left := t.Lease.Left(now)
	t.mu.Lock()
	// An open TCP connection goes on in one direction for a while. So a follower may read the entry that declares it
	// dead, and only a lease shows that the leader has heard it. For a leader, see Answered.
	if t.claim.claims() {
		t.monitor.confirmTCP(now)
	} else if left > 0 && !leads {
		t.monitor.confirmTCP(now.Add(left - t.Timing.HoldFor(t.Timing.Lease)))
	}
	apart := t.monitor.partitioned(now)
	t.mu.Unlock()
	clients := t.watchClients(apart)
	v := t.view.Load()
	other := v.state.Other(t.Node)
	// Only a node that could take over may tell the other one to give way.
	couldTakeOver := apart && (leads || t.Store.Armed()) && t.canServe()

	t.mu.Lock()
	t.monitor.updatePartition(now, clients)
	if apart {
		t.couldTakeOver = couldTakeOver && !t.standsAside(now)
		t.owed = nil
	}
	t.mu.Unlock()
	t.settlePartition(now, v)

	t.mu.Lock()
	was := t.guarded
	guarded := !t.agentEnds.Load() && t.monitor.guards(now, was, t.claim.claims(), other.Restarting())
	t.guarded = guarded
	// A claimant on guard may yet yield, and would lose the flows that it has accepted. The voter drains them.
	passes := t.monitor.passes(now) && !t.claim.claims()
	never := t.monitor.partition.clientContact == contactNever
	peerIsDeaf := apart && t.monitor.peerClientContact(now) == contactNever
	announceDue := now.Sub(t.addressesAnnouncedAt) >= t.Timing.Lease
	t.mu.Unlock()
	t.Kernel.Guard(guarded, apart, passes)
	if guarded && !was && never {
		t.Log.Info("this node has reached no client since it lost its peer: it resets no connection until it does")
	}
	// A node whose link only sends takes over, and draws the clients of a unicast address to itself.
	if peerIsDeaf && announceDue && t.hasUnicast() {
		t.addressesAnnouncedAt = now
		t.Kernel.AnnounceAgain()
	}
}

// clientContact is what this node tells of its reach. A low one is a promise that it is on guard, or serves nobody. The
// caller holds the lock.
func (t *twoNodes) ownContact() clientContact {
	r := t.monitor.partition.clientContact
	// contactNever outranks no peer. So a node that is out or not ready tells it, too, and gives way.
	mayReport := t.couldTakeOver || r == contactNever
	if mayReport && (r == contactNow || t.guarded) {
		return r
	}
	return contactUnreported
}

func (t *twoNodes) currentPartition() partition {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.monitor.partition
}

// settlePartition ends this node's solitude when the nodes have settled who goes on.
func (t *twoNodes) settlePartition(now time.Time, v *view) {
	leads := t.Store.Leadership().Self
	leased := t.Lease.Left(now) > 0
	t.mu.Lock()
	healedAt := t.monitor.partition.healedAt
	own, other := t.ownContact(), t.monitor.peerClientContact(now)
	// The log may have the other node back before a beacon tells its reach.
	if !t.monitor.partition.since.IsZero() && v.state.Other(t.Node).Failed {
		t.beforeTakeover = v.withPeer
	}
	t.monitor.noteHealing(now, own, leads, v.state.Nodes[t.Node].Failed)
	if t.monitor.partition.tied {
		t.owed = t.beforeTakeover
	}
	owed := t.owed
	claiming := t.claim.claims()
	unsettled := t.monitor.healingUnsettled(now)
	t.mu.Unlock()
	if healedAt.IsZero() || claiming || other.outranks(own) {
		return
	}
	mayWait := now.Sub(healedAt) < t.monitor.beacons(healTimeout)
	awaitsLease := own.outranks(other) && !leased
	owesBuckets := owed != nil && !t.bucketsReturned(owed, v.state)
	unfinished := unsettled || awaitsLease || owesBuckets
	if mayWait && unfinished {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.endPartition()
}

// endPartition forgets that the nodes were apart. The caller holds the lock.
func (t *twoNodes) endPartition() {
	t.monitor.partition = partition{}
	t.beforeTakeover, t.owed = nil, nil
}

// bucketsReturned reports whether the other node has its buckets again, and this node's kernel has closed them.
func (t *twoNodes) bucketsReturned(owed, st *cluster.State) bool {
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
	outranked := t.monitor.outranked(now, t.ownContact())
	// The log may have the peer back already. Its buckets are still here then.
	tookOver := t.beforeTakeover != nil || t.view.Load().state.Other(t.Node).Failed
	oneHasAll := tookOver || t.monitor.peerClaims(now)
	next, gives := t.monitor.partition.givingWay(outranked, oneHasAll)
	t.monitor.partition = next
	return gives
}
