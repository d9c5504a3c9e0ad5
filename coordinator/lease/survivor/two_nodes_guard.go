package survivor

import (
	"time"

	"earshot/coordinator/leader/plan"
	"earshot/raftstore/cluster"
)

// This file acts on the decisions of partition.go: it guards the kernel while the node may be cut off (S17), and
// settles which node goes on when the partition heals (S18, S19).

// updateGuard looks for clients, settles a partition that has healed, and turns the kernel's guard on or off.
func (t *twoNodes) updateGuard(now time.Time) {
	leads := t.Store.Leadership().Self
	left := t.Lease.Left(now)
	t.mu.Lock()
	// An open TCP connection goes on in one direction for a while, so a follower may even read the entry that declares
	// it dead. Only its lease shows that the leader has heard it. A leader learns the same by [Survivor.Answered].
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
	// Only a node that could take over may make its peer give way.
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
	// A claimant on guard may yet yield, and would lose the flows that it has accepted. A voter would drain them.
	passes := t.monitor.passes(now) && !t.claim.claims()
	never := t.monitor.partition.clientContact == contactNever
	peerIsDeaf := apart && t.monitor.peerClientContact(now) == contactNever
	announceDue := now.Sub(t.addressesAnnouncedAt) >= t.Timing.Lease
	t.mu.Unlock()
	t.Kernel.Guard(guarded, apart, passes)
	if guarded && !was && never {
		t.Log.Debug("this node has reached no client since it lost its peer: it resets no connection until it does")
	}
	// A peer whose link only sends takes over, and draws the clients of a unicast address to itself. Win them back.
	if peerIsDeaf && announceDue && t.hasUnicast() {
		t.addressesAnnouncedAt = now
		t.Kernel.AnnounceAgain()
	}
}

// ownContact is the contact with clients that this node's beacons report. The peer relies on a value below contactNow
// to mean that this node resets nothing, so the node reports such a value only on guard. The caller holds the lock.
func (t *twoNodes) ownContact() clientContact {
	r := t.monitor.partition.clientContact
	// contactNever outranks no peer. So a node that is out or not ready may report it, too, and gives way.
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

// settlePartition ends a partition that has healed, once it is settled which node goes on. Until then both keep their
// contact with clients and their guard.
func (t *twoNodes) settlePartition(now time.Time, v *view) {
	leads := t.Store.Leadership().Self
	leased := t.Lease.Left(now) > 0
	t.mu.Lock()
	healedAt := t.monitor.partition.healedAt
	own, other := t.ownContact(), t.monitor.peerClientContact(now)
	// Remember the takeover: the log may have the peer back before a beacon reports its contact with clients.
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
	mayWait := now.Sub(healedAt) < t.monitor.beacons(healTimeout)
	// Without TCP the log never gets the claim, and a claimant that stayed on guard would serve nobody.
	awaitsLog := claiming && (mayWait || own == contactNow)
	if healedAt.IsZero() || awaitsLog || other.outranks(own) {
		return
	}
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

// bucketsReturned reports whether the peer has its buckets again, and this node's kernel has closed them.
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

// givesWay reports whether this node must not serve, because it would take away clients that the peer has reached
// (S18). It remembers a yes in the partition. The caller holds the lock.
func (t *twoNodes) givesWay(now time.Time) bool {
	outranked := t.monitor.outranked(now, t.ownContact())
	// The log may have the peer alive again, while this node still owns the peer's buckets.
	tookOver := t.beforeTakeover != nil || t.view.Load().state.Other(t.Node).Failed
	oneHasAll := tookOver || t.monitor.peerClaims(now)
	next, gives := t.monitor.partition.givingWay(outranked, oneHasAll)
	t.monitor.partition = next
	return gives
}
