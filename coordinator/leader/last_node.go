package leader

import (
	"context"
	"errors"
	"sync"
	"time"

	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// The claim of a last node goes into the log by ordinary deaths: the leader grants the other nodes nothing until their
// leases have expired. So a false claim costs no service with `fence` its guarantee (rule L6).

var errLastNodeServes = errors.New("another node has taken over all buckets without a leader: its claim is being committed")

// lastNodeClaim has what renewals tell of such a claim. Its methods read no clock.
type lastNodeClaim struct {
	mu      sync.Mutex
	name    string
	claimed time.Time
	served  time.Time // a node has last told of an ordinary lease
}

// observe takes in a renewal. Of two claimants, the first one counts.
func (c *lastNodeClaim) observe(now time.Time, lease time.Duration, st *cluster.State, r protocol.Renewal) {
	c.mu.Lock()
	defer c.mu.Unlock()
	vacant := now.Sub(c.claimed) >= lease
	serves := !r.NoLease && r.RestartLease == 0 && !st.Nodes[r.Node].Witness
	switch {
	case r.LastNode && (vacant || r.Node == c.name):
		c.name = r.Node
		c.claimed = now
	case r.LastNode:
	case serves:
		c.served = now
	case r.Node == c.name:
		c.claimed = time.Time{}
	}
}

// claimant names the node whose claim is to be committed. Beside a node that serves, a grant makes it yield instead.
func (c *lastNodeClaim) claimant(now time.Time, lease time.Duration) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now.Sub(c.claimed) >= lease || now.Sub(c.served) < lease {
		return ""
	}
	return c.name
}

// checkLastNode refuses all leases until the log has the claim.
func (l *Leader) checkLastNode(now time.Time, r protocol.Renewal) error {
	st := l.store.State()
	if st.Nodes[r.Node].ServerID != r.ServerID {
		return nil // the table refuses it
	}
	l.lastNode.observe(now, l.timing.Lease, st, r)
	claimant := l.lastNode.claimant(now, l.timing.Lease)
	switch {
	case claimant == "", st.Nodes[r.Node].Witness:
		return nil
	case r.Node != claimant:
		l.lockouts.note(now, r.Node)
		l.leases.endRestart(now, l.store, r)
		return errLastNodeServes
	case !st.ClaimEntered(claimant):
		l.leases.keepAlive(now, st.Nodes[claimant])
		return errClaims
	}
	return nil
}

// commitDeathsForClaim does not wait for nodes that may still be booting: the claimant has their clients.
func (l *Leader) commitDeathsForClaim(ctx context.Context, now time.Time) {
	if l.leases.expectsOthers(now) {
		l.leases.endStart(now)
	}
	l.commitDeaths(ctx, now)
}

// keepAlive delays the death of a node that is granted nothing.
func (t *leaseTable) keepAlive(now time.Time, n cluster.Node) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.term != 0 {
		e := t.entry(now, n)
		e.until = protocol.Latest(e.until, now.Add(t.deadAfter(n)))
	}
}

// endRestart stops waiting for the restart lease of a node that is granted nothing, if the request shows that this lease
// is over (rule V4). The node's death, and so the commit of the claim, would otherwise wait for the whole restart_lease.
// The state is read under the lock, as in grant.
func (t *leaseTable) endRestart(now time.Time, log stateLog, r protocol.Renewal) {
	t.mu.Lock()
	defer t.mu.Unlock()
	n := log.State().Nodes[r.Node]
	reported := nodeLease{process: r.Process, restarting: r.Restarting, knownRestarts: r.KnownRestarts}
	if t.term == 0 || !reported.restartOver(n) {
		return
	}
	e := t.entry(now, n)
	expired := now.Add(t.deadAfter(n))
	if expired.Before(e.until) {
		e.until = expired
	}
}
