package leader

import (
	"fmt"
	"strings"
	"time"

	"earshot/coordinator/plan"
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

// awaitCommit says since when the leader's loop waits for a commit; zero when it no longer does.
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

// tooFarBehind reports whether a node is to be refused because it does not follow the map (rule P5). A
// refusal costs the node's clients their connections. So where a disk is the cause, it comes only if
// clients wait for the node, and a majority has committed something without it meanwhile. The caller has
// the lock.
func (t *leaseTable) tooFarBehind(now time.Time, st *cluster.State, node string, e *nodeLease, lease time.Duration) bool {
	limit := lease + protocol.WriteTime(e.writing)
	e.awaited = false
	if e.writing > 0 && !t.anyNodeHas(st, e.due) {
		e.dueSince = now // no kernel is faster, so no node could take over
	}
	if e.applied >= e.due || e.disk == 0 && !t.commits.slow(now, lease) {
		return now.Sub(e.dueSince) > limit
	}
	if e.awaited = plan.Awaited(st, e.had, node, e.applied); !e.awaited {
		e.dueSince = now
		return false
	}
	return t.commits.began.After(e.dueSince) && now.Sub(e.dueSince) > limit+2*t.commits.took()
}

// anyNodeHas reports whether a living node has a map in its kernel. The caller has the lock.
func (t *leaseTable) anyNodeHas(st *cluster.State, index uint64) bool {
	for n, e := range t.entries(st) {
		if e.applied >= index && !n.Failed && !n.Witness {
			return true
		}
	}
	return false
}

// needsProof reports whether clients wait for a node with a slow disk, and no commit has shown yet that the
// others do better.
func (t *leaseTable) needsProof(now time.Time, st *cluster.State) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for n, e := range t.entries(st) {
		if e.awaited && !n.Failed && !t.commits.began.After(e.dueSince) && now.Sub(e.dueSince) > t.leaseOf(n)/2 {
			return true
		}
	}
	return false
}

// clientsWait reports whether clients are not served until the map changes, while a node other than the
// leader could serve them (rule P10).
func (t *leaseTable) clientsWait(now time.Time, st *cluster.State, leader string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.ready {
		return true // no node gets a lease
	}
	for service, v := range st.Services {
		works, successor := map[string]bool{}, false
		for name, n := range st.Nodes {
			e := t.nodes[name]
			if e == nil {
				works[name] = !n.Failed && (n.Restarting() || now.Before(t.heardBy(n)))
				continue
			}
			_, notReady := e.notReady[service]
			works[name] = !n.Failed && !notReady && !e.declaredDead && now.Before(protocol.Latest(e.until, t.heardBy(n)))
			successor = successor || works[name] && n.In() && name != leader
		}
		if successor && v.Map.Any(func(slot cluster.Slot) bool { return !works[slot.Owner] }) {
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

// slowDisks is the error of a command that waits for disks, with their nodes. It is nil if no disk is slow.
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
