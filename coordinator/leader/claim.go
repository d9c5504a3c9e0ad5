package leader

import (
	"context"
	"errors"
	"time"

	"earshot/coordinator/plan"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// errClaims refuses a lease to a claimant until the log gives it all buckets. A claimant is a node that has lost its
// quorum, has given itself a lease, and serves all buckets.
var errClaims = errors.New("the node has taken over all buckets without a leader: its claim is being committed")

var errClaimOver = errors.New("the claim has ended")

var errRestartLeaseMayRun = errors.New("the silent node's restart lease may still run")

// enterClaim commits the entries that make the log agree with a running claim. The claimant's buckets then return by
// ordinary moves (S12). It reports whether a claim runs: the loop decides nothing else meanwhile.
func (l *Leader) enterClaim(ctx context.Context) bool {
	claimant := l.claimant()
	l.leases.claimed.Store(claimant != "")
	if claimant == "" {
		l.claimedRoles.Store(nil)
		return false
	}
	if l.awaitsPendingIn(claimant) {
		return true
	}
	for l.claimant() == claimant { // a write may outlast the claim
		if claimant != l.quorum.node {
			l.lockouts.note(time.Now(), l.quorum.node)
		}
		c, needed := plan.EnterClaim(l.store.State(), claimant, l.term)
		if taken := l.claimedRoles.Load(); !needed && taken != nil {
			c, needed = plan.EnterRoles(l.store.State(), claimant, *taken)
		}
		if !needed {
			return true
		}
		l.lastDisruption = time.Now()
		if c.NodeDead != nil && !l.store.State().OfTwo(claimant) { // a last node's peers die when their leases expire (L6)
			l.commitDeathsForClaim(ctx, time.Now())
			return true
		}
		if err := l.commitClaim(ctx, claimant, c); err != nil {
			l.log.Debug("claim not entered", "error", err)
			return true
		}
		l.log.Debug("committed a step of the claim of a node that has taken over all buckets", "node", claimant)
	}
	return true
}

// awaitsPendingIn reports that one of two nodes claims although the log has it as out, and has asked for no lease yet.
// An operator has run `earshot in` there without a quorum. That command must be committed first, or the claimant would
// get no bucket (S24).
func (l *Leader) awaitsPendingIn(claimant string) bool {
	st := l.store.State()
	return st.OfTwo(claimant) && st.Nodes[claimant].Out && l.claimedRoles.Load() == nil
}

// claimant names the node whose claim is to be committed, or is empty. A peer's claim does not count while this node
// serves clients, because the peer will then yield.
func (l *Leader) claimant() string {
	if name := l.lastNode.claimant(time.Now(), l.timing.Lease); name != "" {
		return name
	}
	if name := l.node.Claimant(); name == l.quorum.node || !l.node.Answers() {
		return name
	}
	return ""
}

// commitClaim commits one command of a claim. Before a death, the dying node is granted nothing more, and its last
// grant must expire: it leaves its grants unused only while it hears of the claim (P4).
func (l *Leader) commitClaim(ctx context.Context, claimant string, c cluster.Command) error {
	if c.NodeDead == nil {
		return l.commit(ctx, c)
	}
	st := l.store.State()
	c.NodeDead.Moves, _ = l.exemptLockedOut(st.WithFailed(c.NodeDead.Node), c.NodeDead.Moves)
	d, expired, err := l.leases.declareSilent(time.Now(), st.Nodes[c.NodeDead.Node])
	if err != nil {
		return err
	}
	err = errClaimOver
	if protocol.Pause(ctx, time.Until(expired)) && l.claimant() == claimant {
		err = l.commit(ctx, c)
	}
	l.leases.endDeath(l.term, d, c.NodeDead.Epoch, err)
	return err
}

// declareSilent declares the claimant's peer dead, and returns when its last grant expires. It refuses while the peer's
// agent is away and its kernel may have a restart lease. The peer's switch port may only be blocked. A claimant keeps
// probing for that kernel and yields to it, but an ordinary owner would not (S15).
func (t *leaseTable) declareSilent(now time.Time, n cluster.Node) (d death, expired time.Time, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.entry(now, n)
	if e.declaredDead && e.uncertainEpoch == 0 { // it is being forgotten or replaced
		return d, now, errDeclaredDead
	}
	withoutAgent := n.Restarting() && now.Sub(e.lastHeard) > t.deadAfter(n)
	if withoutAgent && now.Before(e.until) {
		return d, now, errRestartLeaseMayRun
	}
	d = death{node: n.Name, again: e.declaredDead}
	e.declaredDead = true
	return d, protocol.Latest(now, e.requested.Add(t.deadAfter(n))), nil
}

// holdsBack notes that a node leaves its grants unused because of a claim. That time is not held against it as time
// without a lease (P5): if the claim ends before the log has it, only that node can serve.
func (t *leaseTable) holdsBack(now time.Time, node string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if e := t.nodes[node]; e != nil {
		e.noLeaseSince = now
	}
}

// giveBack returns its buckets to a peer that this node has declared dead, if neither of the two has reached a client
// while they were apart. The peer's idle connections are then still intact (S19). giveBack reports whether that is
// under way: no other move is planned meanwhile.
func (l *Leader) giveBack(ctx context.Context) bool {
	before := l.node.Owed()
	if before == nil {
		return false
	}
	st := l.store.State()
	other := st.Other(l.quorum.node).Name
	if moves := plan.GiveBack(before, st, other); len(moves) > 0 {
		l.log.Debug("neither node has reached a client while they were apart: the peer gets its buckets back", "node", other)
		l.tryCommit(ctx, cluster.Command{Assign: &cluster.Assign{Epoch: st.Epoch, Moves: moves}})
	}
	return true
}
