package plan

import (
	"time"

	"earshot/hashmode"
	"earshot/raftstore/cluster"
)

// A large map moves in steps. A kernel takes time for each bucket, and a node that is busy with a map cannot use the
// next renewal of its lease, which needs that map (P3). So no node has more to change at once than fits into a small
// part of a lease. Nodes work at the same time, so the limit is for each of them.

const (
	// bucketsInASecond is how many buckets a busy kernel changes at least.
	bucketsInASecond = 60_000
	// partOfALease is the part of the shortest lease that a step may take.
	partOfALease = 4
	// defaultLease applies to a node whose lease is not in the state.
	defaultLease = 300 * time.Millisecond
)

// bucketsPerStep is how many buckets may change on one node in one step.
func bucketsPerStep(st *cluster.State) int {
	shortest := defaultLease
	for _, n := range st.Nodes {
		if n.Lease > 0 && !n.Failed && !n.Witness {
			shortest = min(shortest, n.Lease)
		}
	}
	return int(bucketsInASecond * shortest.Seconds() / partOfALease)
}

// Full reports whether moves may have ended at the limit of a step, so that more may follow.
func Full(st *cluster.State, moves []cluster.Move) bool {
	all := 0
	for _, m := range moves {
		set, _ := hashmode.ParseSet(m.Buckets, hashmode.MaxBuckets) // the plan wrote the text
		all += set.Len()
	}
	return all >= bucketsPerStep(st)
}

// step is what may still change on each node.
type step struct {
	state    *cluster.State
	left     map[string]int
	claimant string // empty for none
}

func newStep(st *cluster.State) step {
	s := step{state: st, left: map[string]int{}}
	most := bucketsPerStep(st)
	for name := range st.Nodes {
		s.left[name] = most
	}
	return s
}

// take returns the part of the buckets that can move to a node in this step. The old owner has to change as much as the
// new one, if it lives.
func (s step) take(v cluster.Service, buckets hashmode.Set, to string) (some hashmode.Set) {
	if to == s.claimant && s.state.ClaimableBy(to, v) {
		return buckets
	}
	for run := range v.Map.Of(buckets) {
		owner, known := s.state.Nodes[run.Owner]
		gives := known && !owner.Failed && run.Owner != to
		if run.Owner == "" && !s.state.Formed {
			some.AddRange(run.First, run.Last) // the first deal of a new cluster: no client waits for a smaller step
			continue
		}
		n := min(run.Len(), s.left[to])
		if gives {
			n = min(n, s.left[run.Owner])
		}
		if n == 0 {
			continue
		}
		some.AddRange(run.First, run.First+hashmode.Bucket(n-1))
		s.left[to] -= n
		if gives {
			s.left[run.Owner] -= n
		}
	}
	return some
}

// firstOf returns the first buckets of a set, but no more than most.
func firstOf(set hashmode.Set, most int) (some hashmode.Set) {
	for first, last := range set.Ranges() {
		n := min(int(last-first)+1, most)
		if n <= 0 {
			break
		}
		some.AddRange(first, first+hashmode.Bucket(n-1))
		most -= n
	}
	return some
}
