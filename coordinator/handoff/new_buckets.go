package handoff

import (
	"time"

	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// newBuckets remembers which buckets were released to this node a moment ago. A packet that the former owner has
// accepted may still be on its way into this node's kernel. A node drops frames that it handles later than its lease
// allows, so after one lease no such packet is left. Until then the node asks the former owners about each flow (P24).
type newBuckets struct {
	time  time.Duration // a lease; 0: never ask
	since bucketsBy[time.Time]
}

// look returns the buckets whose time is not over. Buckets that the kernel has open are not new.
func (n *newBuckets) look(st *cluster.State, node string, known protocol.ProgressOfAll, o openBuckets, now time.Time) bucketSets {
	if n.time == 0 || !st.QueuesPackets() {
		return nil
	}
	since, fresh := bucketsBy[time.Time]{}, bucketSets{}
	for name, v := range st.Services {
		if !v.Map.Any(func(slot cluster.Slot) bool { return slot.Owner == node && len(slot.FormerOwners) > 0 }) {
			continue
		}
		before := n.since
		if !o.sameHash(v) {
			before = nil
		}
		for began, buckets := range before.parts(name, shareOf(v.Map, node, known)[TakenOver].Minus(o.of(v, o.open))) {
			if began.IsZero() {
				began = now
			}
			if now.Sub(began) < n.time {
				since.put(began, name, buckets)
				fresh.add(name, buckets)
			}
		}
	}
	n.since = since
	return fresh
}

// next returns the first time later than after at which a bucket stops being new; zero if there is none. Earlier times
// are left over if the applier has not called look, as during a claim. To wait for them would be a busy loop.
func (n *newBuckets) next(after time.Time) time.Time {
	var first time.Time
	for since := range n.since {
		at := since.Add(n.time)
		if at.After(after) && (first.IsZero() || at.Before(first)) {
			first = at
		}
	}
	return first
}
