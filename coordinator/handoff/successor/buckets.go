package successor

import (
	"context"
	"maps"
	"reflect"
	"time"

	"earshot/coordinator/leader/plan"
	"earshot/coordinator/protocol"
	"earshot/hashmode"
	"earshot/raftstore/cluster"
)

const (
	// The state must stay the same for a while before the buckets are planned, which takes one plan for each node. So
	// the work stays out of a failover or a handoff, and out of the forming of a large cluster.
	settleTime        = 200 * time.Millisecond
	settleTimePerNode = 15 * time.Millisecond
	// maxSettleRounds is the number of such waits after which the buckets are planned anyway.
	maxSettleRounds = 10
	// mostAtOnce is how many buckets change in one write, and stepPause the time until the next. A map never
	// waits long behind that.
	mostAtOnce = 2000
	stepPause  = 50 * time.Millisecond
)

// buckets has a set of buckets for each service. A service without any is missing.
type buckets map[layout]hashmode.Set

// A planner finds the buckets that a node gets if their owner dies (K1). A wrong guess costs only the wait.
type planner struct {
	node string
	rest func(took time.Duration) // is called after each plan

	// settled is the last state without a drain that was planned, and inherited the result. The end of a drain leads
	// to the very state that was planned during the drain.
	settled   *cluster.State
	inherited buckets
}

// bucketsOf returns the node's buckets in a state. Nobody may write to them.
func (p *planner) bucketsOf(st *cluster.State) buckets {
	if st.HasLastNode() { // a node that is out may be brought in without a quorum, and must know whether others serve (L2)
		st = st.WithIn(p.node)
	}
	if !st.Nodes[p.node].In() {
		return buckets{}
	}
	later := st.Drained()
	if later == nil {
		return p.settledBuckets(st)
	}
	// A draining bucket would go back to its former owner, but its new connections outlast the drain. So the node
	// that is the successor afterwards must hear them, too.
	all := maps.Clone(p.settledBuckets(later))
	all.addInherited(st, p.node, p.rest)
	return all
}

// settledBuckets is bucketsOf for a state without a drain.
func (p *planner) settledBuckets(st *cluster.State) buckets {
	timeless := *st
	timeless.Index, timeless.Epoch = 0, 0
	if !reflect.DeepEqual(&timeless, p.settled) {
		p.settled, p.inherited = &timeless, buckets{}
		p.inherited.addInherited(st, p.node, p.rest)
	}
	return p.inherited
}

// addInherited adds what the plans for the deaths of the others give a node. It leaves out the nodes without a bucket.
func (b buckets) addInherited(st *cluster.State, node string, rest func(took time.Duration)) {
	for name := range ownersIn(st) {
		if n, known := st.Nodes[name]; !known || name == node || n.Failed || n.Witness {
			continue
		}
		began := time.Now()
		moves := plan.AfterDeath(st, name)
		rest(time.Since(began))
		for _, m := range moves {
			if m.To != node {
				continue
			}
			v := st.Services[m.Service]
			set, _ := hashmode.ParseSet(m.Buckets, hashmode.MaxBuckets) // the plan wrote the text
			// A plan also moves buckets that are about to move anyway.
			set = v.Map.Where(set, func(slot cluster.Slot) bool { return slot.Owner == name })
			if !set.Empty() {
				b[layoutOf(v)] = b[layoutOf(v)].Union(set)
			}
		}
	}
}

func ownersIn(st *cluster.State) map[string]bool {
	owners := map[string]bool{}
	for _, v := range st.Services {
		for run := range v.Map.Runs() {
			owners[run.Owner] = true
		}
	}
	return owners
}

// towards returns one step from b to want, in which no more than most buckets change.
func (b buckets) towards(want buckets, most int) buckets {
	next := buckets{}
	layouts := maps.Clone(b)
	maps.Copy(layouts, want)
	for l := range layouts {
		set := b[l].Clone()
		for bucket := range b[l].Minus(want[l]).Union(want[l].Minus(b[l])).All() {
			if most == 0 {
				break
			}
			most--
			if want[l].Has(bucket) {
				set.Add(bucket)
			} else {
				set.Remove(bucket)
			}
		}
		if !set.Empty() {
			next[l] = set
		}
	}
	return next
}

// planBuckets follows the state until ctx ends.
func (s *Successor) planBuckets(ctx context.Context) {
	rest := func(took time.Duration) { // 64 nodes with 50 services take a second: a tenth of a processor is enough
		if took > time.Millisecond {
			protocol.Pause(ctx, min(9*took, time.Second))
		}
	}
	plans := planner{node: s.Node, rest: rest}
	for s.awaitStableState(ctx) {
		v := s.view.Load()
		want := buckets{}
		if len(v.services) > 0 {
			want = plans.bucketsOf(v.state)
		}
		for have := *s.buckets.Load(); !maps.EqualFunc(have, want, hashmode.Set.Equal); {
			next := have.towards(want, mostAtOnce)
			s.buckets.Store(&next)
			protocol.Signal(s.Changed)
			have = next
			if !protocol.Pause(ctx, stepPause) {
				return
			}
		}
	}
}

// awaitStableState waits until the state has changed and come to rest. It returns false when ctx ends.
func (s *Successor) awaitStableState(ctx context.Context) bool {
	select {
	case <-ctx.Done():
		return false
	case <-s.moved:
	}
	for range maxSettleRounds {
		if !protocol.Pause(ctx, settleTime+time.Duration(len(s.view.Load().state.Nodes))*settleTimePerNode) {
			return false
		}
		select {
		case <-s.moved:
		default:
			return true
		}
	}
	return true
}
