package leader

import (
	"slices"
	"sync"
	"time"

	"earshot/coordinator/plan"
	"earshot/raftstore/cluster"
)

// The log gets a claim as the death of the claimant's rivals, also of those that run. Such a node keeps the services that
// the claim does not include, until it has had the time to return (rules L6, S12). A move of a role would reset all
// its connections.

// returnWithin is that time, in leases. The node waits for the end of the claim (rule L5), and then needs a lease and an entry.
const returnWithin = 6

// claimLockouts has when each node was last kept from a lease by a claim, although it ran. Its methods read no clock.
type claimLockouts struct {
	mu   sync.Mutex
	last map[string]time.Time
}

func (s *claimLockouts) note(now time.Time, node string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.last == nil {
		s.last = map[string]time.Time{}
	}
	s.last[node] = now
}

// nodes lists those whose time runs.
func (s *claimLockouts) nodes(now time.Time, lease time.Duration) (all []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for node, at := range s.last {
		if now.Sub(at) < returnWithin*lease {
			all = append(all, node)
		}
	}
	return all
}

// exemptLockedOut takes their buckets out of some moves, as far as the state has them as failed. It reports whether all moves remain.
func (l *Leader) exemptLockedOut(st *cluster.State, moves []cluster.Move) (rest []cluster.Move, all bool) {
	isBack := func(node string) bool { return !st.Nodes[node].Failed }
	dead := slices.DeleteFunc(l.lockouts.nodes(time.Now(), l.timing.Lease), isBack)
	return plan.BesideClaim(st, moves, dead)
}
