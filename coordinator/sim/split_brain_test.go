package sim

import (
	"slices"
	"time"
)

// This file has the one exception of I1 and I8, which docs/failover.md states.

// maySplit reports whether two nodes may both serve these buckets: a claim can include them all, and the two are
// partitioned, or were until a moment ago.
func (w *world) maySplit(buckets uint64, moment time.Duration) bool {
	return w.claimable(buckets) && w.air.excuses(time.Now(), w.untilBeacon(moment))
}

// maySplitBetween is maySplit for two of any number of nodes. A fault between others does not excuse them.
func (w *world) maySplitBetween(i, k int, buckets uint64, moment time.Duration) bool {
	return w.maySplit(buckets, moment) && w.air.wereSeparated(i, k, w.untilBeacon(moment))
}

// maySplitBefore is maySplitBetween for a moment of the last lease.
func (w *world) maySplitBefore(i, k int, buckets uint64, at time.Time) bool {
	moment := max(w.healsIn, w.beaconDelay()) + time.Since(at)
	return w.maySplitBetween(i, k, buckets, min(moment, w.timing.Lease))
}

// untilBeacon lengthens a moment after a partition, if the first beacon may be late.
func (w *world) untilBeacon(moment time.Duration) time.Duration {
	if moment == 0 {
		return 0
	}
	return max(moment, w.beaconDelay())
}

// separates reports whether a fault keeps one of these two nodes from hearing the other. The caller holds the lock.
func (a *air) separates(i, k int) bool {
	between := a.cut[i][k] + a.cut[k][i] + a.isolated[i][k] + a.isolated[k][i] + a.newMACs[i] + a.newMACs[k]
	return between > 0 || a.ports[i].losesBeacons() || a.ports[k].losesBeacons()
}

// noteSeparations comes before each change, which may be a repair. The caller holds the lock.
func (a *air) noteSeparations() {
	for i := range mostNodes {
		for k := range mostNodes {
			if a.separates(i, k) {
				a.separated[i][k] = time.Now()
			}
		}
	}
}

// wereSeparated reports whether a fault is between two nodes, or was until a moment ago.
func (a *air) wereSeparated(i, k int, moment time.Duration) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.separates(i, k) || time.Since(a.separated[i][k]) < moment
}

// nextBeacon is how long it may take until a node has got a beacon, and acted on it.
func (w *world) nextBeacon() time.Duration { return w.timing.Renew*5/4 + 10*time.Millisecond }

// beaconDelay is how late the first beacon after a partition may take effect. It is 0 while beacons are fast (rule S4).
func (w *world) beaconDelay() time.Duration {
	stalled := slices.ContainsFunc(w.all(), func(n *node) bool { return n.stalls.within(w.nextBeacon()) })
	a := &w.air
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case stalled, time.Since(a.lost) < w.nextBeacon():
		return w.timing.Lease
	case a.silence < w.survived(), a.silence > time.Minute, w.mayBeLast(): // a last node has no fast beacons
		return w.nextBeacon()
	}
	return 0
}

// noteContact notes that something has passed between two nodes.
func (a *air) noteContact() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.contact = time.Now()
}

// claimable reports whether a claim can include all these buckets. The last two of more nodes claim no role (rule S23).
func (s setting) claimable(buckets uint64) bool {
	allowed := s.survivingBuckets()
	if s.nodes > 2 {
		allowed &^= roleBuckets
	}
	return buckets&^allowed == 0
}

// mask is the packet's bucket in a mask.
func (p packet) mask() uint64 { return 1 << (placeOf(p.service) + int(p.bucket)) }
