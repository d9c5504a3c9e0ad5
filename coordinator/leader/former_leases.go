package leader

import (
	"time"

	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// begin starts the table of a term. The former leader may have granted leases until a moment ago,
// so silence counts only after those have expired (rule P6). A node that had no lease in this term
// may be starting: it has time until starting, at least. Restart leases are in the state.
func (t *leaseTable) begin(term uint64, now, starting time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.term = term
	t.ready = false
	t.seenAll = false
	t.nodes = map[string]*nodeLease{}
	t.elected = now
	t.noDeathBefore = now.Add(t.timing.FormerLeaderWait)
	t.starting = starting
	t.former, t.formerConfirmed = "", t.elected
}

// setFormerConfirmed says when a majority last answered an earlier leader: no node got a lease
// that was asked for after that. This shortens the wait for the former leader alone, which is
// probably dead. The others live, and all of them ask the new leader at the same time.
func (t *leaseTable) setFormerConfirmed(term uint64, former string, answered time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.term == term && answered.Before(t.elected) {
		t.former, t.formerConfirmed = former, answered
	}
}

// expectsOthers reports whether the whole cluster may be starting.
func (t *leaseTable) expectsOthers(now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return now.Before(t.starting)
}

// endStart waits no longer for nodes that may be starting.
func (t *leaseTable) endStart(now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.starting = now
}

// delayDeaths declares no node dead until then, because the leader itself was not running.
func (t *leaseTable) delayDeaths(until time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.noDeathBefore = protocol.Latest(t.noDeathBefore, until)
}

// earliestDeath is when a living node must have been heard in this term: its leases of earlier terms have
// expired by then.
func (t *leaseTable) earliestDeath(n cluster.Node) time.Time {
	asked := t.elected
	if n.Name == t.former {
		asked = t.formerConfirmed
	}
	by := protocol.Latest(t.noDeathBefore, asked.Add(t.deadAfter(n)))
	e := t.nodes[n.Name]
	if e == nil || !e.hadLease {
		return protocol.Latest(by, t.starting)
	}
	return by
}

// deadAfter is how long after its request a node counts as dead.
func (t *leaseTable) deadAfter(n cluster.Node) time.Duration {
	return t.timing.DeadAfter(t.leaseOf(n))
}

// leaseOf is the length of the node's leases, which its own config says. Nodes differ in it while
// somebody changes it on one after the other.
func (t *leaseTable) leaseOf(n cluster.Node) time.Duration {
	if n.Lease > 0 {
		return n.Lease
	}
	return t.timing.Lease
}
