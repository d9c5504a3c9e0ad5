package sim

import (
	"sync"
	"time"

	"earshot/hashmode"
	"earshot/raftstore/cluster"
)

// drainLimits knows to which buckets of a node the drain time applies: all while it is out or cannot serve, and those
// that are pinned to another node (rule P30). The time counts from when its agent reads that. It takes no other lock.
type drainLimits struct {
	mu      sync.Mutex
	index   uint64
	since   map[bucketOf]time.Time
	expired map[bucketOf]time.Time // the end of the last limit that had lasted for the drain time
}

// bucketOf names a bucket of a service.
type bucketOf struct {
	service string
	bucket  hashmode.Bucket
}

func newDrainLimits() *drainLimits {
	return &drainLimits{since: map[bucketOf]time.Time{}, expired: map[bucketOf]time.Time{}}
}

// follow takes in a state that the node's agent reads.
func (l *drainLimits) follow(n *node, st *cluster.State) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if st.Index <= l.index {
		return
	}
	l.index = st.Index
	self := st.Nodes[n.name]
	self.Failed = false // that limits no drain
	for name, s := range st.Services {
		for b, slot := range s.Map.All() {
			pinnedAway := slot.Pin != "" && slot.Pin != n.name
			l.set(bucketOf{name, b}, pinnedAway || !self.Serves(name), n.sim.drain)
		}
	}
}

// rewind is for a node that gets another history, whose index may be lower.
func (l *drainLimits) rewind() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.index = 0
}

func (l *drainLimits) set(id bucketOf, limited bool, drain time.Duration) {
	since, was := l.since[id]
	switch {
	case limited && !was:
		l.since[id] = time.Now()
	case was && !limited:
		delete(l.since, id)
		if time.Since(since) >= drain {
			l.expired[id] = time.Now()
		}
	}
}

// met reports whether the drain time of a flow's bucket was over while the flow was open.
func (l *drainLimits) met(f flow, drain time.Duration) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	id := bucketOf{f.service, f.bucket}
	since, limited := l.since[id]
	return limited && time.Since(since) >= drain || l.expired[id].After(f.began)
}
