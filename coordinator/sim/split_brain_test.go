package sim

import (
	"cmp"
	"slices"
	"time"
)

// This file has the exception of I1 and I8 for a partition, which docs/quorum.md states.

// maySplit reports whether two nodes may both serve these buckets: a claim can include them all, and the two are
// partitioned, or were until a moment ago.
func (sim *simCluster) maySplit(buckets uint64, moment time.Duration) bool {
	return sim.claimable(buckets) && sim.lan.excuses(time.Now(), sim.untilBeacon(moment))
}

// maySplitBetween is maySplit for two of any number of nodes. A fault between others does not excuse them.
func (sim *simCluster) maySplitBetween(i, k int, buckets uint64, moment time.Duration) bool {
	return sim.maySplit(buckets, moment) && sim.lan.wereSeparated(i, k, sim.untilBeacon(moment))
}

// maySplitBefore is maySplitBetween for a moment of the last lease.
func (sim *simCluster) maySplitBefore(i, k int, buckets uint64, at time.Time) bool {
	moment := max(sim.healsIn, sim.beaconDelay()) + time.Since(at)
	return sim.maySplitBetween(i, k, buckets, min(moment, sim.timing.Lease))
}

// mayResetInSplit reports whether a split brain lets one of two nodes reset a connection of the other, and counts that.
func (sim *simCluster) mayResetInSplit(buckets uint64, moment time.Duration, n, other *node) bool {
	return sim.excusedIf(sim.maySplit(buckets, moment), splitReset) || sim.followsFromOverlap(buckets, n, other)
}

// untilBeacon lengthens a moment after a partition, if the first beacon may be late.
func (sim *simCluster) untilBeacon(moment time.Duration) time.Duration {
	if moment == 0 {
		return 0
	}
	return max(moment, sim.beaconDelay())
}

// separates reports whether a fault keeps one of these two nodes from hearing the other. The caller holds the lock.
func (lan *clientLAN) separates(i, k int) bool {
	between := lan.cut[i][k] + lan.cut[k][i] + lan.isolated[i][k] + lan.isolated[k][i] + lan.newMACs[i][k] + lan.newMACs[k][i]
	return between > 0 || lan.ports[i].losesBeacons() || lan.ports[k].losesBeacons()
}

// noteSeparations comes before each change, which may be a repair. The caller holds the lock.
func (lan *clientLAN) noteSeparations() {
	for i := range mostNodes {
		for k := range mostNodes {
			if lan.separates(i, k) {
				lan.separated[i][k] = time.Now()
			}
		}
	}
}

// wereSeparated reports whether a fault is between two nodes, or was until a moment ago.
func (lan *clientLAN) wereSeparated(i, k int, moment time.Duration) bool {
	lan.mu.Lock()
	defer lan.mu.Unlock()
	return lan.separates(i, k) || time.Since(lan.separated[i][k]) < moment
}

// nextBeacon is how long it may take until a node has got a beacon, and acted on it.
func (sim *simCluster) nextBeacon() time.Duration { return sim.timing.Renew*5/4 + 10*time.Millisecond }

// beaconDelay is how late the first beacon after a partition may take effect. It is 0 while beacons are fast (rule S4).
func (sim *simCluster) beaconDelay() time.Duration {
	stalled := slices.ContainsFunc(sim.all(), func(n *node) bool { return n.stalls.within(sim.nextBeacon()) })
	lan := &sim.lan
	lan.mu.Lock()
	defer lan.mu.Unlock()
	switch {
	case stalled, time.Since(lan.lost) < sim.nextBeacon():
		return sim.timing.Lease
	case lan.silence < sim.survived(), lan.silence > time.Minute, sim.mayBeLast(): // a last node has no fast beacons
		return sim.nextBeacon()
	}
	return 0
}

// noteContact notes that something has passed between two nodes.
func (lan *clientLAN) noteContact() {
	lan.mu.Lock()
	defer lan.mu.Unlock()
	lan.contact = time.Now()
}

// claimable reports whether a claim can include all these buckets. The last two of more nodes claim no role (rule S23).
func (sim *simCluster) claimable(buckets uint64) bool {
	allowed := sim.survivingBuckets()
	members := cmp.Or(len(sim.views.committedState().Nodes), sim.nodes)
	if members > 2 {
		allowed &^= roleBuckets
	}
	return buckets&^allowed == 0
}

// mask is the packet's bucket in a mask.
func (p packet) mask() uint64 { return 1 << (placeOf(p.service) + int(p.bucket)) }
