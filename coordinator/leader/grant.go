package leader

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// Grant handles a request for a lease that has not come with a heartbeat. It probes the voters first, to confirm that
// this node still leads (P2).
func (l *Leader) Grant(ctx context.Context, r protocol.Renewal) (protocol.Grant, error) {
	arrived := time.Now()
	lead := l.store.Leadership()
	if !lead.Self && !l.leases.readyIn(lead.Term) { // the term outlasts a step-down: see endBefore
		return protocol.Grant{}, protocol.ErrNotLeader
	}
	if r.RestartLease > 0 {
		err := l.leases.checkSender(arrived, l.store.State(), r)
		if err != nil {
			return protocol.Grant{}, err
		}
		// A restart lease goes into the log first, because the next leader must wait for it, too.
		restart := cluster.RestartLease{Node: r.Node, For: r.RestartLease, Process: r.Process}
		if _, err := l.submit(ctx, cluster.Command{RestartLease: &restart}); err != nil {
			return protocol.Grant{}, err
		}
	}
	l.awaitReady(ctx, lead.Term)
	if err := l.quorum.confirm(ctx, lead.Term); err != nil {
		return protocol.Grant{}, err
	}
	return l.grant(arrived, lead.Term, r)
}

// awaitReady waits until an entry of the term is applied, before which no lease is granted (P3), but for a third of a
// lease at most. All nodes ask at the beginning of a term, and a refused node would ask again only later.
func (l *Leader) awaitReady(ctx context.Context, term uint64) {
	ctx, cancel := context.WithTimeout(ctx, l.timing.Lease/3)
	defer cancel()
	protocol.Await(ctx, l.timing.Gather, func() bool { return l.leases.readyIn(term) || !l.leadsIn(term) })
}

// HoldGrants makes the leader refuse all leases while hold is true.
func (l *Leader) HoldGrants(hold bool) { l.grantsHeld.Store(hold) }

// The reasons for which the leader grants no lease, beside errDeclaredDead.
var (
	errBehind       = errors.New("the node does not follow the cluster's state")
	errNoLease      = errors.New("the node reports no lease although it was granted some: check the path from the leader to the node")
	errLeaseUnknown = errors.New("the length of the node's lease is not in the cluster's state yet")
)

// stateLog is the part of the store that a grant needs.
type stateLog interface {
	State() *cluster.State
	LastChange() uint64
}

// grant decides about a request that arrived at the given time. A majority has confirmed this leader for it. The checks
// that need more than the lease table come first.
func (l *Leader) grant(arrived time.Time, term uint64, r protocol.Renewal) (protocol.Grant, error) {
	err := l.leases.checkSender(arrived, l.store.State(), r)
	if err != nil {
		return protocol.Grant{}, err
	}
	if l.grantsHeld.Load() {
		return protocol.Grant{}, protocol.ErrNotReady
	}
	err = l.checkLastNode(time.Now(), r)
	if err != nil {
		return protocol.Grant{}, err
	}
	l.cutServedRoles(r)
	if r.Claims && !r.LastNode { // a grant would end the claim, so the log must have the claim first (S12)
		l.claimRequests.note(protocol.Claimed(r.Roles))
		if !l.claimEntered(r) {
			return protocol.Grant{}, errClaims
		}
	}
	if l.store.State().Pair.Excludes(r.Node) && (!l.node.HasLease() || l.claimant() != "") {
		return protocol.Grant{}, errPairUnsettled
	}
	err = l.states.check(l.store.Digest(), r)
	if errors.Is(err, errOutvoted) {
		l.outvoted.Store(true)
		protocol.Signal(l.wake)
	} else if err != nil {
		return protocol.Grant{}, err
	}
	// A node that leaves its grants unused because of a claim has no lease, but that is no fault.
	awaitsClaim := r.HoldsBack || r.Node == l.quorum.node && l.claimant() != ""
	if r.NoLease && awaitsClaim {
		l.leases.holdsBack(time.Now(), r.Node)
	}
	bound, err := l.leases.grant(arrived, time.Now(), term, l.store, r)
	if err != nil {
		return protocol.Grant{}, err
	}
	n := l.store.State().Nodes[r.Node]
	readinessChanged := !maps.Equal(n.NotReady, r.NotReady) || !maps.Equal(n.FallbackReady, r.FallbackReady)
	if readinessChanged || len(r.MACs) > 0 {
		protocol.Signal(l.wake) // the loop commits these reports
	}
	// As a new owner, this node may know of a release that no renewal has reported. The lease needs that map (V2).
	bound = max(bound, min(l.progress.All()[r.Node].Applied, l.store.LastChange()))
	l.progress.Learn(protocol.ProgressOfAll{r.Node: r.Progress})
	if index := l.installing.Load(); index > 0 && r.Applied >= index {
		protocol.Signal(l.wake) // the next step may begin
	}
	g := protocol.Grant{Term: term, Bound: bound, Progress: l.progress.All()}
	g.QuorumEnds, g.Uncovered = l.restarts(time.Now())
	if !g.QuorumEnds && r.Covered {
		l.leases.uncover(r.Node)
	}
	return g, nil
}

// grant records a lease for a request that arrived at the given time. It returns bound, the index of the map that the
// node's kernel must have before it uses the lease (P3).
//
// The state is read under the lock: an older one might not know yet that the node restarts, and would cut its restart
// lease short.
func (t *leaseTable) grant(arrived, now time.Time, term uint64, log stateLog, r protocol.Renewal) (bound uint64, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.term == 0 || t.term != term:
		return 0, protocol.ErrNotLeader
	case !t.ready:
		return 0, protocol.ErrNotReady
	}
	st := log.State()
	n, known := st.Nodes[r.Node]
	if !known || n.ServerID != r.ServerID {
		return 0, notMember(r)
	}
	e := t.entry(now, n)
	if e.declaredDead {
		return 0, errDeclaredDead
	}
	err = e.checkSender(arrived, n, r)
	if err != nil {
		return 0, err
	}
	t.noteInheritedMove(st)
	lease := t.leaseOf(n)
	e.observe(now, r, st, lease)
	switch {
	case r.Lease > lease: // the next leader would not wait for so long a lease
		return 0, fmt.Errorf("%w: of %v, and the cluster knows of %v", errLeaseUnknown, r.Lease, lease)
	case !r.Claims && t.tooFarBehind(now, st, n.Name, e, lease): // a claimant follows the map when it has a grant
		return 0, fmt.Errorf("%w: it has map %d, %d is due", errBehind, e.applied, e.due)
	}
	// A request may overtake an earlier one, which then extends nothing. A slow leader keeps all
	// nodes waiting: their next requests will take as long, so they have that much more time.
	e.requested = protocol.Latest(e.requested, arrived)
	until := protocol.Latest(e.requested.Add(t.timing.DeadAfter(max(r.RestartLease, lease))), now.Add(t.timing.HoldFor(lease)))
	// A node that is granted leases but keeps reporting none is refused, and so declared dead (P5). There are three
	// exceptions. A restarting node reads its log under the restart lease, which a refusal must not cut short. A failed
	// node has no buckets, and needs grants to show that it gets them. And before earliestDeath, a refusal would only
	// keep a node silent that was slow with its first map.
	underRestartLease := n.Restarting() && !until.After(e.until)
	losesGrants := e.hasNoLease() && now.Sub(e.noLeaseSince) > lease
	if losesGrants && !underRestartLease && !n.Failed && !now.Before(t.earliestDeath(n)) {
		return 0, errNoLease
	}
	if until.After(e.until) || e.restartOver(n) {
		e.until = until
	}
	// A living node may go on under the map that it has, because no other node opens its buckets before it has released
	// them (P13). So a large map may take longer than a lease to install.
	ordinaryRenewal := r.GoesOn && !r.Claims && r.RestartLease == 0
	aliveSinceItsMap := !n.Failed && r.Applied >= n.Changed
	if ordinaryRenewal && aliveSinceItsMap {
		// After a rollback with RAM, the node may have released buckets by a newer map than its kernel has (V2).
		return min(max(e.applied, t.inheritedMove), log.LastChange()), nil
	}
	return log.LastChange(), nil
}
