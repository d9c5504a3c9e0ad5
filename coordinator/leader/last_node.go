package leader

import (
	"context"
	"errors"
	"sync"
	"time"

	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// A last node has lost most of its cluster, and serves all buckets without a quorum. Its claim goes into the log by
// ordinary deaths: the leader grants the other nodes nothing until their leases have expired. So even a false claim
// never makes two nodes serve a service with `quorum_loss: fence` (L6).

var errLastNodeServes = errors.New("another node has taken over all buckets without a leader: its claim is being committed")

// lastNodeClaim is what renewals have reported of such a claim. Its methods read no clock.
type lastNodeClaim struct {
	mu   sync.Mutex
	name string
	// claimed is when the named node last reported its claim, and served when any node last reported an ordinary lease.
	claimed time.Time
	served  time.Time
}

// observe records a renewal. Of two claimants, the first one counts.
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

// claimant names the node whose claim is to be committed. There is none while another node serves by a lease: the
// claimant then gets an ordinary grant, which makes it yield.
func (c *lastNodeClaim) claimant(now time.Time, lease time.Duration) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now.Sub(c.claimed) >= lease || now.Sub(c.served) < lease {
		return ""
	}
	return c.name
}

// checkLastNode records a renewal. While a last node claims, it refuses all leases until the log has the claim.
func (l *Leader) checkLastNode(now time.Time, r protocol.Renewal) error {
	st := l.store.State()
	if st.Nodes[r.Node].ServerID != r.ServerID {
		return nil // it is no member, which the lease table refuses
	}
	l.lastNode.observe(now, l.timing.Lease, st, r)
	claimant := l.lastNode.claimant(now, l.timing.Lease)
	switch {
	case claimant == "", st.Nodes[r.Node].Witness:
		return nil
	case r.Node != claimant: // the node's death is about to be committed
		l.lockouts.note(now, r.Node)
		l.leases.endRestart(now, l.store, r)
		return errLastNodeServes
	case !st.ClaimEntered(claimant):
		l.leases.keepAlive(now, st.Nodes[claimant])
		return errClaims
	}
	return nil
}

// commitDeathsForClaim commits the deaths of the claimant's peers. It does not wait for nodes that may still be
// booting, because the claimant serves their clients.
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

// endRestart stops waiting for the restart lease of a node that is granted nothing, if the request shows that this
// lease is over (V4). The node's death, and so the commit of the claim, would otherwise wait for the whole
// restart_lease. The state is read under the lock, as in [leaseTable.grant].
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
