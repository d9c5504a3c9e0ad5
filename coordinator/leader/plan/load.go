package plan

import (
	"cmp"
	"math"
	"slices"
	"time"

	"earshot/hashmode"
	"earshot/raftstore/cluster"
)

// A node's load is its part of all flows, by weight: 1 is an even part. A long run queue adds to
// it. Run queues that differ little are noise, and the flows say more.
const (
	// unevenLoad is the difference between the busiest and the idlest node at which buckets begin
	// to move.
	unevenLoad = 0.25
	// evenLoad is the difference at which they stop.
	evenLoad = 0.1
	// minDeviations is the difference of two nodes' flows, in standard deviations, that is no
	// accident.
	minDeviations = 3
	// queueNoise is the difference of a run queue from the mean that means nothing: in tasks per
	// processor, or as a part of the mean if that is above 1.
	queueNoise = 0.5
)

// loadCooldown is how long a bucket stays after it was moved because of the load.
const loadCooldown = time.Minute

// maxLoadMoves is how many buckets of a service can move at once because of the load.
func maxLoadMoves(buckets int) int { return max(1, buckets/64) }

// LoadMoves returns the moves of a service's buckets from busy nodes to idle ones, and the nodes'
// shares after them. These shares keep Plan from making them even again.
//
// load has the flows of each bucket. runQueues has the runnable tasks per processor of each node.
func LoadMoves(st *cluster.State, service string, load []float64, runQueues map[string]float64, budget MoveBudget) ([]cluster.Move, map[string]cluster.Share) {
	v := st.Services[service]
	s := &serviceLoad{
		nodes: receivers(st, takers(st, service)), weight: map[string]float64{}, runQueue: runQueues, load: load,
		fixed: budget.spent[service].Union(budget.byLoad[service]), maxMoves: maxLoadMoves(v.Map.Len()),
	}
	if left := budget.movesLeft(v); left >= 0 {
		s.maxMoves = min(s.maxMoves, left)
	}
	prefers := map[string]hashmode.Set{}
	for _, n := range s.nodes {
		s.weight[n] = max(float64(st.Nodes[n].Weight), 1)
		if set, err := hashmode.ParseSet(st.Nodes[n].Prefer[service], hashmode.MaxBuckets); err == nil {
			prefers[n] = set
		}
	}
	for b, slot := range v.Map.All() {
		s.owner = append(s.owner, slot.Owner)
		if slot.Pin != "" || len(slot.FormerOwners) > 0 || prefers[slot.Owner].Has(b) {
			s.fixed.Add(b)
		}
	}
	return assignLoad(st, service, s.nodes, s.moves())
}

// assignLoad returns the moves to the new owners, and the shares after them.
func assignLoad(st *cluster.State, service string, nodes []string, newOwners map[hashmode.Bucket]string) ([]cluster.Move, map[string]cluster.Share) {
	have := map[string]int{}
	sets := map[string]hashmode.Set{}
	for b, slot := range st.Services[service].Map.All() {
		owner := slot.Owner
		if to, moves := newOwners[b]; moves {
			owner = to
			set := sets[to]
			set.Add(b)
			sets[to] = set
		}
		have[owner]++
	}
	var moves []cluster.Move
	shares := map[string]cluster.Share{}
	for _, n := range nodes {
		shares[n] = cluster.Share{Buckets: have[n], Weight: st.Nodes[n].Weight}
		if !sets[n].Empty() {
			moves = append(moves, cluster.Move{Service: service, Buckets: sets[n].String(), To: n})
		}
	}
	return moves, shares
}

// serviceLoad is the load of one service.
type serviceLoad struct {
	nodes    []string           // the nodes that share the buckets, sorted by name
	weight   map[string]float64 // of each node, above zero
	runQueue map[string]float64 // of each node: runnable tasks per processor
	owner    []string           // of each bucket
	load     []float64          // of each bucket: its flows
	fixed    hashmode.Set       // buckets that stay
	maxMoves int
}

// moves returns, for the buckets to move from busy nodes to idle ones, the new owner.
//
// A bucket moves only if the old owner then still has at least as much load as the new one, by the
// highest estimate of the bucket's load. So each move makes the difference smaller and never
// reverses it. While the load stays the same, the moves come to an end, and no bucket moves back.
func (s *serviceLoad) moves() map[hashmode.Bucket]string {
	b := newLoadBalance(s)
	if b == nil {
		return nil
	}
	moves := map[hashmode.Bucket]string{}
	least := unevenLoad
	for len(moves) < s.maxMoves {
		moved := b.moveOne(least, moves)
		if !moved {
			break
		}
		least = evenLoad
	}
	return moves
}

// loadBalance tracks the nodes' load while buckets move.
type loadBalance struct {
	*serviceLoad
	mean     float64                      // flows per unit of weight
	flows    map[string]float64           // of each node
	byQueue  map[string]float64           // the load that a node has because of its run queue
	perFlow  map[string]float64           // how much of that load one flow can cause at most
	moveable map[string][]hashmode.Bucket // of each node, the largest load first
}

// newLoadBalance returns nil if there is nothing to compare.
func newLoadBalance(s *serviceLoad) *loadBalance {
	b := &loadBalance{
		serviceLoad: s, flows: map[string]float64{}, byQueue: map[string]float64{},
		perFlow: map[string]float64{}, moveable: map[string][]hashmode.Bucket{},
	}
	for i, flows := range s.load {
		owner := s.owner[i]
		b.flows[owner] += flows
		if flows > 0 && !s.fixed.Has(hashmode.Bucket(i)) {
			b.moveable[owner] = append(b.moveable[owner], hashmode.Bucket(i))
		}
	}
	weight, flows, queue := 0.0, 0.0, 0.0
	for _, n := range s.nodes {
		weight += s.weight[n]
		flows += b.flows[n]
		queue += s.weight[n] * s.runQueue[n]
	}
	if len(s.nodes) < 2 || flows == 0 || weight == 0 {
		return nil
	}
	b.mean = flows / weight
	queue /= weight
	scale := max(1, queue)
	for _, n := range s.nodes {
		if over := (s.runQueue[n] - queue) / scale; math.Abs(over) > queueNoise {
			b.byQueue[n] = over - math.Copysign(queueNoise, over)
		}
		if b.flows[n] > 0 {
			b.perFlow[n] = s.runQueue[n] / scale / b.flows[n]
		}
		slices.SortStableFunc(b.moveable[n], func(x, y hashmode.Bucket) int { return cmp.Compare(s.load[y], s.load[x]) })
	}
	return b
}

func (b *loadBalance) loadOf(node string) float64 {
	return b.flows[node]/b.weight[node]/b.mean + b.byQueue[node]
}

// moveOne moves the bucket with the largest load that the busiest node can give to the idlest one, if their loads
// differ by least or more. If all buckets of a node have too much load for a move, the next busiest node gives one.
func (b *loadBalance) moveOne(least float64, moves map[hashmode.Bucket]string) bool {
	nodes := slices.Clone(b.nodes)
	slices.SortStableFunc(nodes, func(x, y string) int { return cmp.Compare(b.loadOf(y), b.loadOf(x)) })
	idle := nodes[len(nodes)-1]
	for _, busy := range nodes {
		difference := b.loadOf(busy) - b.loadOf(idle)
		if difference < least || !b.differ(busy, idle) {
			break
		}
		for i, bucket := range b.moveable[busy] {
			if less, more := b.effect(bucket, busy, idle); less+more <= difference {
				b.move(i, busy, idle)
				moves[bucket] = idle
				return true
			}
		}
	}
	return false
}

// effect is the most by which a move of the bucket makes the load of one node less, and of the
// other more.
func (b *loadBalance) effect(bucket hashmode.Bucket, from, to string) (less, more float64) {
	less = b.load[bucket] * (1/b.weight[from]/b.mean + b.perFlow[from])
	return less, less * b.weight[from] / b.weight[to]
}

// differ reports whether the flows of two nodes, or their run queues, differ by more than chance.
func (b *loadBalance) differ(busy, idle string) bool {
	wb, wi := b.weight[busy], b.weight[idle]
	difference := b.flows[busy]/wb - b.flows[idle]/wi
	deviation := math.Sqrt(b.flows[busy]/wb/wb + b.flows[idle]/wi/wi)
	return difference > minDeviations*deviation || b.byQueue[busy]-b.byQueue[idle] > unevenLoad
}

// move moves the i-th bucket of a node.
func (b *loadBalance) move(i int, from, to string) {
	bucket := b.moveable[from][i]
	less, more := b.effect(bucket, from, to)
	b.moveable[from] = slices.Delete(b.moveable[from], i, i+1)
	flows := b.load[bucket]
	b.flows[from] -= flows
	b.flows[to] += flows
	// The rest of the effect is on the run queues.
	b.byQueue[from] -= less - flows/b.weight[from]/b.mean
	b.byQueue[to] += more - flows/b.weight[to]/b.mean
}

// Smooth returns the mean of a figure and the one before. Each is measured once in a
// protocol.LoadRound.
func Smooth(before, now float64) float64 { return (before + now) / 2 }
