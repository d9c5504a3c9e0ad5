package handoff

import (
	"sync"
	"time"

	"earshot/coordinator/protocol"
	"earshot/hashmode"
	"earshot/raftstore/cause"
	"earshot/raftstore/cluster"
)

// drainLimits knows to which of this node's buckets the service's drain time applies, and since when (P30). It applies
// to all buckets while the node is out or cannot serve, and to the buckets that an operator has moved by a pin or by a
// change of the service. Any other move only evens out shares, and its flows stay for as long as they last.
type drainLimits struct {
	node string

	mu     sync.Mutex
	last   *cluster.State
	pinned bucketSets // pinned to another node while this node may have had flows in them
	since  bucketsBy[time.Time]
	// failing has since when clients are to leave a failed server, by service. That shortens the limit (P42).
	failing map[string]time.Time
}

// end is when the limit of a drain that began at some time is over. The caller holds the lock.
func (l *drainLimits) end(v cluster.Service, began time.Time) time.Time {
	end := began.Add(v.Drain)
	if since, fails := l.failing[v.Name]; fails && since.Add(failedLimit).Before(end) {
		return since.Add(failedLimit)
	}
	return end
}

// follow updates the limits from a state. The state must be at least as new as the kernel's map: during a replay of the
// log, an old pin would look like a new command.
func (l *drainLimits) follow(st *cluster.State, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.last != nil && st.Index <= l.last.Index {
		return
	}
	pinned, since := bucketSets{}, bucketsBy[time.Time]{}
	for name, v := range st.Services {
		// A node has flows to finish in buckets that it gave away, and in buckets that wait until they are idle.
		keeps, leaves := st.MovesWhenIdle(name, l.node), !st.Eligible(name)[l.node]
		self := st.Nodes[l.node]
		agentAway := self.Failed || self.Cause(name).Row().Flows == cause.Stay
		if agentAway && !self.Out {
			leaves = false // its agent may be back in a moment
		}
		held := v.Map.Where(v.Map.Buckets(), func(slot cluster.Slot) bool {
			return slot.Names(l.node) && (keeps || slot.Owner != l.node)
		})
		if held.Empty() {
			continue
		}
		pinned.add(name, l.pinnedAway(st, v, held))
		limited := v.Map.Where(held, func(slot cluster.Slot) bool {
			return leaves || slot.Owner != l.node && slot.MovedAt == v.Remapped
		})
		for began, buckets := range l.since.parts(name, limited.Union(pinned[name])) {
			if began.IsZero() || l.last.Services[name].Remapped != v.Remapped {
				began = now
			}
			since.put(began, name, buckets)
		}
	}
	l.last, l.pinned, l.since = st, pinned, since
}

// pinnedAway returns the held buckets that an operator has pinned to another node. A bucket that only returns to its
// pin, after that node was away, is not among them. A process that has just started cannot tell the two apart, and
// takes every pin for a command.
func (l *drainLimits) pinnedAway(st *cluster.State, v cluster.Service, held hashmode.Set) hashmode.Set {
	eligible := st.Eligible(v.Name)
	away := v.Map.Where(held, func(slot cluster.Slot) bool { return slot.Pin != l.node && eligible[slot.Pin] })
	if l.last == nil {
		return away
	}
	var fresh hashmode.Set
	for run := range v.Map.Of(away) {
		for before := range l.last.Services[v.Name].Map.Between(run.First, run.Last) {
			if before.Pin != run.Pin {
				fresh.AddRange(before.First, before.Last)
			}
		}
	}
	return away.Intersect(l.pinned[v.Name]).Union(fresh)
}

// expired returns the buckets of a service whose drain time is over.
func (l *drainLimits) expired(v cluster.Service, now time.Time) (buckets hashmode.Set) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for began, sets := range l.since {
		if !now.Before(l.end(v, began)) {
			buckets = buckets.Union(sets[v.Name])
		}
	}
	return buckets
}

// any reports whether a drain time runs.
func (l *drainLimits) any() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.since) > 0
}

// left is the time until the last limit of each service.
func (l *drainLimits) left(now time.Time) map[string]time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	latest := map[string]time.Time{}
	for began, sets := range l.since {
		for service := range sets {
			latest[service] = protocol.Latest(latest[service], began)
		}
	}
	all := map[string]time.Duration{}
	for service, began := range latest {
		all[service] = max(l.end(l.last.Services[service], began).Sub(now), 0)
	}
	return all
}
