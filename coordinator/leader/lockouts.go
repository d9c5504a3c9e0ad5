package leader

import (
	"slices"
	"sync"
	"time"

	"earshot/coordinator/leader/plan"
	"earshot/raftstore/cluster"
)

// A claim goes into the log as the death of the claimant's peers, even if they run. Such a peer is locked out: it gets
// no lease for a while. It keeps its buckets of the services that the claim does not include, until it has had the time
// to return (L6, S12). To move an active role would reset all its connections.

// returnWithin is that time, in leases. The node waits for the end of the claim (L5), and then needs a lease and an
// entry.
const returnWithin = 6

// claimLockouts has, by node, when a claim last kept that running node from a lease. Its methods read no clock.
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

// nodes lists the nodes that still have time to return.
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

// exemptLockedOut removes from the moves the buckets that locked-out nodes keep. Only nodes that st has as failed
// count. all reports that the moves are unchanged.
func (l *Leader) exemptLockedOut(st *cluster.State, moves []cluster.Move) (rest []cluster.Move, all bool) {
	isBack := func(node string) bool { return !st.Nodes[node].Failed }
	dead := slices.DeleteFunc(l.lockouts.nodes(time.Now(), l.timing.Lease), isBack)
	return plan.BesideClaim(st, moves, dead)
}
