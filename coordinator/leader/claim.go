package leader

import (
	"context"
	"errors"
	"sync"
	"time"

	"earshot/coordinator/leader/plan"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// A claim is a takeover without a quorum: a node, the claimant, gives itself a lease and serves all buckets. One of two
// nodes may claim, and so may the last node of a larger cluster. The log knows nothing of that. If the other nodes
// served by its map again, they would break the connections that the claimant has accepted in their buckets.
//
// So a leader first enters the claim into the log: it commits the death of the claimant's peers, even if they run and
// even if it is one of them. That gives the claimant the buckets. They return by ordinary moves (S12, L6).

// errClaims refuses a lease to a claimant until the log gives it all buckets. A grant would end its claim.
var errClaims = errors.New("the node has taken over all buckets without a leader: its claim is being committed")

var errClaimOver = errors.New("the claim has ended")

var errRestartLeaseMayRun = errors.New("the silent node's restart lease may still run")

// claimRequests notes what a claimant, one of two nodes, has reported with its requests for a lease. Grants write it,
// and the loop reads it.
type claimRequests struct {
	mu    sync.Mutex
	asked bool
	roles []string // the services whose active role the claimant has taken
}

func (r *claimRequests) note(roles []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.asked, r.roles = true, roles
}

func (r *claimRequests) forget() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.asked, r.roles = false, nil
}

// last returns the roles of the last request, and whether the claimant has asked for a lease at all.
func (r *claimRequests) last() (roles []string, asked bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.roles, r.asked
}

// enterClaim commits the entries that make the log agree with a running claim. After a failure, the loop's next step
// goes on. It reports whether a claim runs: the loop decides nothing else meanwhile.
func (l *Leader) enterClaim(ctx context.Context) bool {
	claimant := l.claimant()
	l.leases.claimed.Store(claimant != "")
	if claimant == "" {
		l.claimRequests.forget()
		return false
	}
	if l.awaitsPendingIn(claimant) {
		return true
	}
	for l.claimant() == claimant { // a write may outlast the claim
		if claimant != l.quorum.node { // this node runs, so its death leaves it the services that no claim includes
			l.lockouts.note(time.Now(), l.quorum.node)
		}
		c, needed := l.nextClaimCommand(claimant)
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

// nextClaimCommand returns the next entry that the log lacks: first for the claimant's buckets, then for its roles.
func (l *Leader) nextClaimCommand(claimant string) (c cluster.Command, needed bool) {
	c, needed = plan.EnterClaim(l.store.State(), claimant, l.term)
	if needed {
		return c, true
	}
	roles, _ := l.claimRequests.last()
	return plan.EnterRoles(l.store.State(), claimant, roles)
}

// awaitsPendingIn reports whether the claim must wait for an `earshot in`. A node that is out claims only if an
// operator has run that command there without a quorum. The command must be committed before the peer's death, or the
// claimant would get no bucket. The claimant asks for no lease until the log has settled the command (S24).
func (l *Leader) awaitsPendingIn(claimant string) bool {
	st := l.store.State()
	_, asked := l.claimRequests.last()
	return st.OfTwo(claimant) && st.Nodes[claimant].Out && !asked
}

// claimant names the node whose claim is to be committed, or is empty. Of two nodes, the peer's claim does not count
// while this node serves clients, because the peer will then withdraw it.
func (l *Leader) claimant() string {
	if name := l.lastNode.claimant(time.Now(), l.timing.Lease); name != "" {
		return name
	}
	if name := l.node.Claimant(); name == l.quorum.node || !l.node.HasLease() {
		return name
	}
	return ""
}

// commitClaim commits one command of a claim. A node must have no lease when its death gives its buckets away (P4).
// The claimant's peer leaves its grants unused only while it hears of the claim. So before its death it is granted
// nothing more, and its last grant must expire.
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

// declareSilent marks the claimant's peer as dead, so that it gets no more grants. It returns the time at which the
// last grant expires. The caller must report the outcome of its commit to endDeath.
//
// It refuses while the peer's agent is away and its kernel may serve under a restart lease, the long lease that covers
// a restart. The peer's switch port may only be blocked. A claimant keeps probing for that kernel and yields to it.
// With its claim in the log it would stop probing, and both nodes could serve (S15).
func (t *leaseTable) declareSilent(now time.Time, n cluster.Node) (d death, expired time.Time, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.entry(now, n)
	deathInDoubt := e.uncertainEpoch != 0 // an earlier commit had no known outcome, and may be repeated
	if e.declaredDead && !deathInDoubt {  // the node is being forgotten or replaced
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

// holdsBack notes that a node leaves its grants unused because of a claim. A node that keeps reporting no lease in
// spite of its grants is declared dead (P5). This time must not count for that: if the claim ends before the log has
// it, only that node can serve.
func (t *leaseTable) holdsBack(now time.Time, node string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if e := t.nodes[node]; e != nil {
		e.noLeaseSince = now
	}
}

// giveBack returns its buckets to a peer that this node has declared dead, if neither of the two has reached a client
// while they were apart, as when their switch reboots. The peer's idle connections are then still intact, and this node
// would reset them (S19). giveBack reports whether that is under way: no other move is planned meanwhile.
func (l *Leader) giveBack(ctx context.Context) bool {
	before := l.node.Owed() // the state before the peer's death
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
