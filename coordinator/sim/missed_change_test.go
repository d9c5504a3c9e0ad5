package sim

import (
	"slices"
	"sync"
	"time"

	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// This file has the exception of I1 and I8 for a node that has missed a change, which docs/quorum.md states.

// viewTracker knows the committed state, and what each node lacks of it. It takes no other lock, so any checker may
// call it.
type viewTracker struct {
	mu        sync.Mutex
	committed *cluster.State // nil until an agent has read one
	lastFence *cluster.State // the last one that gave a service fence. A later command may have undone that
	fencedAt  time.Time      // when that one was committed
	nodes     [mostNodes]nodeKnowledge
	overlaps  []overlap // that were excused at the last change of their kernels
	longest   time.Duration
}

// nodeKnowledge is what the viewTracker has of one node.
type nodeKnowledge struct {
	agent  *process
	newest *cluster.State // that this agent has read

	missed   uint64 // the buckets that it could claim by an old state, until learntAt
	learntAt time.Time

	servesSince time.Time // when it began to serve any bucket, or to claim
	servesUntil time.Time

	excused   uint64 // the buckets of its last overlap that was excused
	excusedAt time.Time
}

// An overlap is a time in which two nodes serve one bucket, although they can hear each other.
type overlap struct {
	i, k  int
	began time.Time
}

// commit takes in the newest committed state.
func (t *viewTracker) commit(st *cluster.State) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.committed == nil || st.Index < t.committed.Index: // another history
		t.lastFence = nil
	case bucketsWhere(st, isFenced)&^bucketsWhere(t.committed, isFenced) != 0:
		t.lastFence, t.fencedAt = st, time.Now()
	}
	t.committed = st
}

// missedBy returns the buckets that a node may claim by an old state. The caller holds the lock.
func (t *viewTracker) missedBy(n *node) uint64 {
	own := t.nodes[n.i].newest
	return missedBuckets(n.name, own, t.committed) | missedBuckets(n.name, own, t.lastFence)
}

// committedState is empty until an agent has read one.
func (t *viewTracker) committedState() *cluster.State {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.committed == nil {
		return cluster.NewState()
	}
	return t.committed
}

// noteRead takes in a state that an agent reads.
func (t *viewTracker) noteRead(p *process, st *cluster.State) {
	t.mu.Lock()
	defer t.mu.Unlock()
	k := &t.nodes[p.node.i]
	if k.agent == p && st.Index <= k.newest.Index {
		return
	}
	if missed := t.missedBy(p.node); missed != 0 {
		k.missed, k.learntAt = missed, time.Now()
	}
	k.agent, k.newest = p, st
}

// newestOf is nil until an agent of the node has read a state.
func (t *viewTracker) newestOf(n *node) *cluster.State {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.nodes[n.i].newest
}

// noteOpening takes in a change of what a kernel opens.
func (t *viewTracker) noteOpening(i int, before, after opening) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.measureOverlaps()
	t.overlaps = slices.DeleteFunc(t.overlaps, func(o overlap) bool { return o.i == i || o.k == i })
	t.nodes[i].servesUntil = after.until
	if !time.Now().Before(before.until) || before.mask == 0 || before.claims != after.claims {
		t.nodes[i].servesSince = time.Now()
	}
}

// measureOverlaps takes in how long they have lasted so far. The caller holds the lock.
func (t *viewTracker) measureOverlaps() {
	for _, o := range t.overlaps {
		lasted := min(time.Since(o.began), t.nodes[o.i].servesUntil.Sub(o.began), t.nodes[o.k].servesUntil.Sub(o.began))
		t.longest = max(t.longest, lasted)
	}
}

func (t *viewTracker) noteOverlap(o overlap) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.overlaps = append(t.overlaps, o)
}

// longestOverlap is the longest one that a missed change has excused. Time in a partition does not count.
func (t *viewTracker) longestOverlap() time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.measureOverlaps()
	return t.longest
}

// missedBuckets are those that a node may claim because its state lacks a join, its own removal, or a change to fence.
func missedBuckets(name string, own, committed *cluster.State) uint64 {
	if own == nil || committed == nil || own.Index >= committed.Index {
		return 0
	}
	claimable := bucketsWhere(own, func(v cluster.Service) bool { return !isFenced(v) })
	if len(own.Nodes) > 2 {
		claimable &^= roleBuckets
	}
	removed := committed.Nodes[name].ServerID != own.Nodes[name].ServerID
	joined := slices.ContainsFunc(committed.NodeNames(), func(member string) bool { return own.Nodes[member].ServerID == "" })
	if removed || joined {
		return claimable
	}
	return claimable & bucketsWhere(committed, isFenced)
}

// bucketsWhere has all buckets of some services.
func bucketsWhere(st *cluster.State, selects func(cluster.Service) bool) (mask uint64) {
	for name, v := range st.Services {
		if selects(v) {
			mask |= (1<<v.Buckets - 1) << placeOf(name)
		}
	}
	return mask
}

// hasMissed reports whether a node may claim the buckets by an old state. One that has just caught up needs a moment to
// withdraw its claim.
func (t *viewTracker) hasMissed(n *node, buckets uint64, moment time.Duration) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	k := t.nodes[n.i]
	missed := t.missedBy(n)
	if time.Since(k.learntAt) < moment {
		missed |= k.missed
	}
	return buckets&^missed == 0
}

// bothServeSince is when the later of two nodes began to serve.
func (t *viewTracker) bothServeSince(i, k int) time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	return protocol.Latest(t.nodes[i].servesSince, t.nodes[k].servesSince)
}

func (t *viewTracker) noteExcused(buckets uint64, nodes ...*node) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, n := range nodes {
		t.nodes[n.i].excused, t.nodes[n.i].excusedAt = buckets, time.Now()
	}
}

// wereExcused reports whether each of the nodes was lately in an excused overlap in the buckets.
func (t *viewTracker) wereExcused(buckets uint64, within time.Duration, nodes ...*node) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return !slices.ContainsFunc(nodes, func(n *node) bool {
		k := t.nodes[n.i]
		return buckets&^k.excused != 0 || time.Since(k.excusedAt) >= within
	})
}

// excusesOverlap reports whether a claimant may serve the buckets beside another node, and counts that. It must have
// missed a change, and have had no time to find that the other one serves.
func (sim *simCluster) excusesOverlap(claimant, other *node, buckets uint64) bool {
	if !sim.views.hasMissed(claimant, buckets, sim.nextBeacon()) {
		return false
	}
	if heardSince, hears := sim.lan.hearSince(claimant.i, other.i); hears {
		began := protocol.Latest(heardSince, sim.views.bothServeSince(claimant.i, other.i))
		limit := sim.nextProbe()
		// The last beacon of an agent that ends or stalls explains its kernel's replies for 3 B (S18).
		if explained := 3 * sim.timing.Renew; other.stalls.within(limit + explained) {
			limit += explained
		}
		if time.Since(began) >= limit && !claimant.stalls.within(limit) {
			return false
		}
		sim.views.noteOverlap(overlap{claimant.i, other.i, began})
	}
	sim.views.noteExcused(buckets, claimant, other)
	sim.excuse(missedChange)
	return true
}

// excusesOverlapOfTwo is excusesOverlap for either of two nodes. A claim by an old state ends with a probe, not with a beacon.
func (sim *simCluster) excusesOverlapOfTwo(buckets uint64) bool {
	return slices.ContainsFunc(sim.all()[:2], func(n *node) bool {
		return n.kernel.answersAll() && sim.excusesOverlap(n, sim.all()[1-n.i], buckets)
	})
}

// followsFromOverlap reports whether the nodes were in such an overlap within the last lease, and counts that. The
// checkers of flows and writers ask it, because a packet may arrive when the claim has ended.
func (sim *simCluster) followsFromOverlap(buckets uint64, nodes ...*node) bool {
	return sim.excusedIf(sim.views.wereExcused(buckets, sim.timing.Lease, nodes...), missedChange)
}

// fenceEndsClaim reports that a node has learnt of fence within the last lease, or still lacks it. A claimant that leads
// is the first to learn of it, and so has missed nothing.
func (sim *simCluster) fenceEndsClaim(n *node, buckets uint64) bool {
	return sim.views.fencedAround(time.Now(), sim.timing.Lease) || sim.views.hasMissed(n, buckets, sim.timing.Lease)
}

// fencedAround reports whether a service has last got fence at about that time.
func (t *viewTracker) fencedAround(at time.Time, within time.Duration) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return at.Sub(t.fencedAt).Abs() < within
}

// claimsRoleByOldState reports that the node has the rules of a claim, and may claim db because it has missed a change.
func (n *node) claimsRoleByOldState() bool {
	return n.kernel.answersAll() && n.sim.views.hasMissed(n, dbBucket, n.sim.nextBeacon())
}

// nextProbe is how long it may take until a claimant has probed, and acted on the reply (rule S15).
func (sim *simCluster) nextProbe() time.Duration {
	return max(sim.timing.Renew, 150*time.Millisecond) + sim.nextBeacon()
}

// hearSince reports whether frames pass between two nodes, and when one was last lost.
func (lan *clientLAN) hearSince(i, k int) (since time.Time, hear bool) {
	lan.mu.Lock()
	defer lan.mu.Unlock()
	return protocol.Latest(lan.separated[i][k], lan.lost), !lan.separates(i, k)
}
