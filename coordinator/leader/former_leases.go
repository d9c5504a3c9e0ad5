package leader

import (
	"time"

	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// begin starts the table of a term. The former leader may have granted leases until a moment ago, so silence counts
// only after those have expired (P6). A node that had no lease in this term may be starting: it is not declared dead
// before the time starting. Restart leases need no such care, because the state has them.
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

// setFormerConfirmed records when a majority last confirmed an earlier leader: no lease of an earlier term began later.
// This shortens the wait only for the former leader, which is probably dead. The other nodes probably live, and need
// time to reach the new leader, all at once.
func (t *leaseTable) setFormerConfirmed(term uint64, former string, answered time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.term == term && answered.Before(t.elected) {
		t.former, t.formerConfirmed = former, answered
	}
}

// expectsOthers reports whether the whole cluster may be starting, so that silent nodes may still be booting.
func (t *leaseTable) expectsOthers(now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return now.Before(t.starting)
}

// endStart ends the wait for nodes that may be booting.
func (t *leaseTable) endStart(now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.starting = now
}

// delayDeaths postpones all deaths to the given time, because this leader could not grant leases for a while.
func (t *leaseTable) delayDeaths(until time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.noDeathBefore = protocol.Latest(t.noDeathBefore, until)
}

// earliestDeath is the first moment in this term at which the node may be declared dead. By then its leases of earlier
// terms have expired, and it has had time to ask for a new one.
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

// leaseOf is the length of the node's leases, which its own config says. Nodes differ in it while an operator changes
// it node by node.
func (t *leaseTable) leaseOf(n cluster.Node) time.Duration {
	if n.Lease > 0 {
		return n.Lease
	}
	return t.timing.Lease
}
