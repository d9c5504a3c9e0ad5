package leader

import (
	"context"
	"errors"
	"time"

	"earshot/coordinator/plan"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// errClaims refuses a lease to a node that answers for all until the log gives it all buckets.
var errClaims = errors.New("the node has taken over all buckets without a leader: its claim is being committed")

var errClaimOver = errors.New("the claim has ended")

var errRestartLeaseMayRun = errors.New("the silent node's restart lease may still run")

// enterClaim has the log follow the node that answers for all without a leader. Its
// buckets then return by ordinary moves (rule S12). It reports whether there is such a node: nothing
// else is decided meanwhile.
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
		if c.NodeDead != nil && !l.store.State().OfTwo(claimant) { // rule L6
			l.commitDeathsForClaim(ctx, time.Now())
			return true
		}
		if err := l.commitClaim(ctx, claimant, c); err != nil {
			l.log.Debug("claim not entered", "error", err)
			return true
		}
		l.log.Warn("committed a step of the claim of a node that has taken over all buckets", "node", claimant)
	}
	return true
}

// awaitsPendingIn reports that one of two nodes claims although it is out, and has asked for no lease yet. It would get no
// bucket now, and first has its `earshot in` committed (rule S24).
func (l *Leader) awaitsPendingIn(claimant string) bool {
	st := l.store.State()
	return st.OfTwo(claimant) && st.Nodes[claimant].Out && l.claimedRoles.Load() == nil
}

// claimant names the node whose claim counts. If this node answers clients, the other one will yield.
func (l *Leader) claimant() string {
	if name := l.lastNode.claimant(time.Now(), l.timing.Lease); name != "" {
		return name
	}
	if name := l.node.Claimant(); name == l.quorum.node || !l.node.Answers() {
		return name
	}
	return ""
}

// commitClaim commits one command of a claim. The silent node's death follows rule P4: it is granted nothing, and
// its grants expire first. It holds them back only as long as it hears of the claim.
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

// declareSilent declares the claimant's peer dead, and returns when its last grant expires. It refuses while a kernel
// without an agent may have a restart lease: its port may only be blocked, and only a claim gives way to it (rule S15).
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

// holdsBack notes that the node leaves its grants unused because of a claim. That time does not count for rule P5: if
// the claim ends before the log has it, only this node can serve.
func (t *leaseTable) holdsBack(now time.Time, node string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if e := t.nodes[node]; e != nil {
		e.noLeaseSince = now
	}
}

// giveBack undoes the moves of a death that cost no client anything yet, when the other one of two nodes is back
// (rule S19). It reports whether that is under way: no other move is planned meanwhile.
func (l *Leader) giveBack(ctx context.Context) bool {
	before := l.node.Owed()
	if before == nil {
		return false
	}
	st := l.store.State()
	other := st.Other(l.quorum.node).Name
	if moves := plan.GiveBack(before, st, other); len(moves) > 0 {
		l.log.Info("neither node has reached a client while they were apart: the peer gets its buckets back", "node", other)
		l.tryCommit(ctx, cluster.Command{Assign: &cluster.Assign{Epoch: st.Epoch, Moves: moves}})
	}
	return true
}
