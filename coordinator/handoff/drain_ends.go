package handoff

import (
	"slices"
	"sync"
	"time"

	"earshot/coordinator/protocol"
	"earshot/hashmode"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// drainEnds are the drains of this node that are to end.
//
// The new owner accepts every packet of a bucket as soon as it hears of the end. So this node closes the bucket first,
// and has the end committed only after a barrier. Otherwise both nodes would serve the remaining flows, for as long as
// the news takes.
type drainEnds struct {
	added chan struct{} // signalled when there is a bucket to close

	mu  sync.Mutex
	all bucketsBy[drainEnd]
	cut time.Time // when the last end with flows was known here
}

// drainEnd is the end of a bucket's drain.
type drainEnd struct {
	since uint64    // the move that began the drain
	seen  uint64    // what the kernel had released when its flows were counted
	due   time.Time // the earliest time for the commit
	open  bool      // connections may be left, which are to be reset
	stage endStage
}

// endStage is how far an end is.
type endStage int

const (
	endDecided   endStage = iota // the kernel still accepts the bucket's flows
	endClosed                    // the kernel has closed the bucket; packets may be under way
	endReset                     // a barrier has passed, and the remaining connections are reset
	endCommitted                 // the log has the end
)

func newDrainEnds() *drainEnds {
	return &drainEnds{added: make(chan struct{}, 1), all: bucketsBy[drainEnd]{}, cut: time.Now()} // the previous agent may have cut a drain short
}

// add decides that the drains of some buckets end. Ends that are already decided stay as they are.
func (e *drainEnds) add(v cluster.Service, buckets hashmode.Set, end drainEnd) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for moved, some := range byMove(v.Map, buckets) {
		for known, sets := range e.all {
			if known.since == moved {
				some = some.Minus(sets[v.Name])
			} else {
				sets[v.Name] = sets[v.Name].Minus(some) // of an earlier drain
			}
		}
		end.since = moved
		if !some.Empty() {
			e.all.put(end, v.Name, some)
			protocol.Signal(e.added)
		}
	}
}

// revoke forgets all ends, because a claim has opened their buckets again.
func (e *drainEnds) revoke() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.noteCut()
	clear(e.all)
}

// uncut reports that no drain has ended with flows left, for as long as a packet can have waited in any node's queue.
func (e *drainEnds) uncut() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.noteCut()
	return time.Since(e.cut) > 2*queueLimit
}

// noteCut notes the time while an end with flows is under way. The caller holds the lock.
func (e *drainEnds) noteCut() {
	for end := range e.all {
		if end.open {
			e.cut = time.Now()
		}
	}
}

// of returns the buckets whose drain is to end. It forgets the buckets that do not drain any more, or have moved since.
//
// lost are the forgotten buckets that have come back to this node although their end may have been committed. Other
// nodes may have served their flows meanwhile.
func (e *drainEnds) of(st *cluster.State, node string) (ending, lost bucketSets) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.noteCut()
	ending, lost = bucketSets{}, bucketSets{}
	left := bucketsBy[drainEnd]{}
	for end, sets := range e.all {
		for service, buckets := range sets {
			v := st.Services[service]
			var drains, back hashmode.Set
			for run := range v.Map.Of(buckets) {
				switch role := roleOf(run.Slot, node, nil); {
				case role == Draining && run.MovedAt == end.since:
					drains.AddRange(run.First, run.Last)
				case role != none && end.stage >= endClosed && v.Remapped <= end.since: // the same flows
					back.AddRange(run.First, run.Last)
				}
			}
			left.put(end, service, drains)
			ending.add(service, drains)
			lost.add(service, back)
		}
	}
	e.all = left
	return ending, lost
}

// raise brings ends from one stage to the next, and reports whether there were any.
func (e *drainEnds) raise(sets bucketSets, from, to endStage) (any bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	all := bucketsBy[drainEnd]{}
	for end, ending := range e.all {
		for service, buckets := range ending {
			var raised hashmode.Set
			if end.stage == from {
				raised = buckets.Intersect(sets[service])
			}
			all.put(end, service, buckets.Minus(raised))
			next := end
			next.stage = to
			all.put(next, service, raised)
			any = any || !raised.Empty()
		}
	}
	e.all = all
	return any
}

// closed returns all buckets at the stage endClosed, and the part of them in which connections may be left.
func (e *drainEnds) closed() (all, open bucketSets) {
	e.mu.Lock()
	defer e.mu.Unlock()
	all, open = bucketSets{}, bucketSets{}
	for end, ending := range e.all {
		if end.stage != endClosed {
			continue
		}
		all.merge(ending)
		if end.open {
			open.merge(ending)
		}
	}
	return all, open
}

// toCommit returns the ends that are due for their commit, by what the kernel had released when the flows were counted:
// each end holds only for the moves until then. next is when a further end is due; zero for none.
func (e *drainEnds) toCommit(now time.Time) (all map[uint64]bucketSets, next time.Time) {
	e.mu.Lock()
	defer e.mu.Unlock()
	all = map[uint64]bucketSets{}
	for end, ending := range e.all {
		switch {
		case end.stage != endReset || !ending.any():
		case !end.due.After(now):
			if all[end.seen] == nil {
				all[end.seen] = bucketSets{}
			}
			all[end.seen].merge(ending)
		case next.IsZero() || end.due.Before(next):
			next = end.due
		}
	}
	return all, next
}

// without returns the ruleset in which the ended buckets do not drain.
func without(rs spec.Ruleset, ended bucketSets) spec.Ruleset {
	rs.Services = slices.Clone(rs.Services)
	for i, s := range rs.Services {
		if s.Draining.Empty() {
			continue
		}
		rs.Services[i].Draining, rs.Services[i].Fenced = s.Draining.Minus(ended[s.Name]), s.Fenced.Minus(ended[s.Name])
	}
	return rs
}
