package leader

import (
	"time"

	"earshot/internal/warning"
	"earshot/raftstore/cluster"
)

// Spare reports whether this leader may promise a node a lease, and then does not declare it dead meanwhile. It must have
// the only vote, and no TCP connection to that node (rule Q6).
func (l *Leader) Spare(n cluster.Node) bool {
	lead := l.store.Leadership()
	if !lead.Self || !l.votesAlone() || l.states.isWrong(n.Name) {
		return false
	}
	t, now := &l.leases, time.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.nodes[n.Name]
	if !t.leadsReady(lead.Term) || e == nil || e.declaredDead || now.Sub(e.heard) < t.leaseOf(n)/4 {
		return false
	}
	e.promised = now.Add(t.deadAfter(n))
	return true
}

// noteUnreached corrects the report on a node that serves although this leader does not reach it by TCP. A short break is
// worth no warning.
func (t *leaseTable) noteUnreached(now time.Time, n cluster.Node, e *nodeLease, r *NodeReport) {
	r.LeaseLeft = max(r.LeaseLeft, t.leaseOf(n)/2)
	if now.Sub(e.heard) > 2*t.leaseOf(n) {
		r.warn(warning.ControlPathBlocked.New("it serves its clients, but TCP between it (%s) and the leader is blocked: it can follow no change", n.Listen))
	}
}
