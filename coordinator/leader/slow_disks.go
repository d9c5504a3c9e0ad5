package leader

import (
	"fmt"
	"strings"
	"time"

	"earshot/coordinator/leader/plan"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// commitTimes is how fast a majority of the disks is, as this leader sees it.
type commitTimes struct {
	began, ended time.Time // the newest commit that succeeded
	waiting      time.Time // the leader's loop waits for a commit since then; zero if it does not
}

func (c commitTimes) took() time.Duration { return c.ended.Sub(c.began) }

// slow reports whether commits take so long that a node may be behind without a fault of its own.
func (c commitTimes) slow(now time.Time, lease time.Duration) bool {
	return c.took() > 2*protocol.SlowWrite(lease) || !c.waiting.IsZero() && now.Sub(c.waiting) > 2*protocol.SlowWrite(lease)
}

// committed notes a commit that succeeded.
func (t *leaseTable) committed(began, ended time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if began.After(t.commits.began) {
		t.commits.began, t.commits.ended = began, ended
	}
}

// awaitCommit records since when the leader's loop waits for a commit. The zero time ends the wait.
func (t *leaseTable) awaitCommit(since time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.commits.waiting = since
}

func (t *leaseTable) commitTimes() commitTimes {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.commits
}

// tooFarBehind reports whether a node is to be refused because it does not follow the map (P5). The caller has the
// lock.
func (t *leaseTable) tooFarBehind(now time.Time, st *cluster.State, node string, e *nodeLease, lease time.Duration) bool {
	return e.refuses(now, lagContext{
		lease: lease, commits: t.commits,
		peerHasMap:  func() bool { return t.anyNodeHas(st, e.due) },
		clientsWait: func() bool { return plan.Awaited(st, e.had, node, e.applied) },
	})
}

// staysFailed reports whether a failed node stays so, because it is too slow for the map and faster nodes serve all
// that it could (P5). The caller has the lock.
func (t *leaseTable) staysFailed(st *cluster.State, n cluster.Node, e *nodeLease) bool {
	if !n.Failed || !e.staysSlow() {
		return false
	}
	for service := range st.Services {
		_, needless := e.notReady[service]
		for other, o := range t.entries(st) {
			needless = needless || other.Serves(service) && !o.slowMaps
		}
		if !needless {
			return false
		}
	}
	return true
}

// tooSlowProblem is the warning about a node that stays failed.
func tooSlowProblem(lease time.Duration) string {
	return fmt.Sprintf("too slow to update its nftables rules (that takes more than %v), so it stays failed until it is faster: give it more CPU time, or raise `lease`",
		protocol.SlowMap(lease).Round(time.Millisecond))
}

// anyNodeHas reports whether a living node has the map of that index in its kernel. The caller has the lock.
func (t *leaseTable) anyNodeHas(st *cluster.State, index uint64) bool {
	for n, e := range t.entries(st) {
		if e.applied >= index && !n.Failed && !n.Witness {
			return true
		}
	}
	return false
}

// needsProof reports whether clients wait for a node with a slow disk, and no commit has shown yet that the other disks
// are faster.
func (t *leaseTable) needsProof(now time.Time, st *cluster.State) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for n, e := range t.entries(st) {
		if e.unproven(t.commits) && !n.Failed && now.Sub(e.since) > t.leaseOf(n)/2 {
			return true
		}
	}
	return false
}

// clientsWait reports whether clients are not served until the map changes, while a node other than the leader could
// serve them (P10).
func (t *leaseTable) clientsWait(now time.Time, st *cluster.State, leader string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.ready {
		return true // no node gets a lease
	}
	for service, v := range st.Services {
		works := map[string]bool{}
		successor := false
		for name, n := range st.Nodes {
			e := t.nodes[name]
			if e == nil {
				works[name] = !n.Failed && (n.Restarting() || now.Before(t.earliestDeath(n)))
				continue
			}
			_, notReady := e.notReady[service]
			works[name] = !n.Failed && !notReady && !e.declaredDead && now.Before(protocol.Latest(e.until, t.earliestDeath(n)))
			successor = successor || works[name] && n.In() && name != leader
		}
		// With `active: one`, clients also wait while the former owner's drain has not been ended in the log (O2).
		unserved := func(slot cluster.Slot) bool { return !works[slot.Owner] || v.OneActive() && len(slot.FormerOwners) > 0 }
		if successor && v.Map.Any(unserved) {
			return true
		}
	}
	return false
}

// disksSlow reports whether commits are slow, or the disk of a living node is.
func (t *leaseTable) disksSlow(now time.Time, st *cluster.State) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for n, e := range t.entries(st) {
		if e.disk > 0 && !n.Failed {
			return true
		}
	}
	return t.commits.slow(now, t.timing.Lease)
}

// slowDisks is the error of a command that has timed out. It names the nodes with slow disks. It is nil if no disk is
// slow.
func (t *leaseTable) slowDisks(st *cluster.State) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	var slow []string
	for n, e := range t.entries(st) {
		if e.disk > 0 && !n.Failed {
			slow = append(slow, fmt.Sprintf("%s (a write takes %v or more)", n.Name, e.disk.Round(10*time.Millisecond)))
		}
	}
	if len(slow) == 0 {
		return nil
	}
	return fmt.Errorf("%w of %s", protocol.ErrWaitsForDisk, strings.Join(slow, ", "))
}
