package leader

import (
	"context"
	"errors"
	"time"

	"earshot/coordinator/leader/plan"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// A node that the leader has declared dead is granted nothing until the command of its death is applied, or certainly
// never will be (P4).

// errDeclaredDead refuses a lease to such a node.
var errDeclaredDead = errors.New("declared dead: its buckets are being given away")

// commitDeaths gives away the buckets of nodes whose leases ran out.
func (l *Leader) commitDeaths(ctx context.Context, now time.Time) {
	seen := l.store.State()
	for _, d := range l.leases.declareDead(now, seen) {
		l.lastDisruption = time.Now()
		st := l.store.State()
		switch why := cluster.AbsenceReason(st.Nodes[d.node]); {
		case d.again:
		case why != "":
			l.log.Debug("node has stopped", "node", d.node, "reason", why, "term", l.term)
		default:
			l.log.Debug(LogDead, "node", d.node, "term", l.term)
		}
		moves, _ := l.exemptLockedOut(st.WithFailed(d.node), plan.AfterDeathInClaim(st, d.node, l.claimant()))
		command := cluster.Command{NodeDead: &cluster.NodeDead{Node: d.node, Term: l.term, Epoch: st.Epoch, Moves: moves}}
		// An `earshot forget` has timed out. Its node stays locked out until the command is carried out or void.
		if seen.Nodes[d.node].Failed {
			if st.Epoch != seen.Epoch {
				continue
			}
			command = cluster.Command{Forget: &cluster.Forget{Node: d.node, Term: l.term, Epoch: st.Epoch, Moves: moves}}
		}
		err := l.commit(ctx, command)
		if err != nil {
			l.repeats.Warn(l.log, "the failover from "+d.node+" is delayed: cannot store it", "node", d.node, "error", err)
		}
		l.leases.endDeath(l.term, d, st.Epoch, err)
		protocol.Signal(l.voters.wake) // the vote of a node that is out moves at once
	}
}

// death is a node that the leader has declared dead.
type death struct {
	node  string
	again bool // the outcome of an earlier command is not known
}

// declareDead declares those nodes dead whose leases ran out. It also returns those whose death is
// to be committed again.
func (t *leaseTable) declareDead(now time.Time, st *cluster.State) []death {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.term == 0 || !t.ready {
		return nil
	}
	t.noteInheritedMove(st) // before a death moves buckets
	var dead []death
	for _, name := range st.NodeNames() {
		n := st.Nodes[name]
		e := t.entry(now, n)
		e.clearOutdated(st.Epoch)
		switch {
		case e.declaredDead && e.uncertainEpoch == st.Epoch:
			dead = append(dead, death{name, true})
		case n.Failed:
		case !e.declaredDead && now.After(e.until) && now.After(t.earliestDeath(n)):
			e.declaredDead = true
			dead = append(dead, death{name, false})
		}
	}
	t.seenAll = true
	return dead
}

// endDeath records the result of proposing a death that was planned from the given epoch. If the outcome is unknown, or
// an earlier proposal may still be committed, the node stays declared dead until the state has another epoch.
func (t *leaseTable) endDeath(term uint64, d death, epoch uint64, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.nodes[d.node]
	switch {
	case t.term != term || e == nil:
	case errors.Is(err, cluster.ErrOutcomeUnknown):
		e.uncertainEpoch = epoch
	case err == nil || !d.again:
		e.declaredDead = false
		e.replaced = false
		e.uncertainEpoch = 0
	}
}

// nextDeath is when the next lease expires. Leases that expired before now have been dealt with.
func (t *leaseTable) nextDeath(now time.Time, st *cluster.State) (at time.Time, found bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.term == 0 || !t.ready {
		return at, false
	}
	for name, n := range st.Nodes {
		e := t.nodes[name]
		if e == nil || e.declaredDead || n.Failed {
			continue
		}
		if until := protocol.Latest(e.until, t.earliestDeath(n)); !until.Before(now) && (!found || until.Before(at)) {
			at, found = until, true
		}
	}
	return at, found
}

// clearOutdated ends a death of unknown outcome once the state has a later epoch: its command has then been applied, or
// never will be.
func (e *nodeLease) clearOutdated(epoch uint64) {
	if e.declaredDead && e.uncertainEpoch != 0 && e.uncertainEpoch < epoch {
		e.declaredDead, e.uncertainEpoch = false, 0
	}
}

// BeginReplacement declares a node dead because a server with another disk is to have its name. It
// refuses that while the node may have a lease, and can be repeated.
func (l *Leader) BeginReplacement(term uint64, n cluster.Node) error {
	return l.leases.beginReplacement(time.Now(), term, n)
}

// EndReplacement ends what BeginReplacement began in the same term.
func (l *Leader) EndReplacement(term uint64, node string) { l.leases.endReplacement(term, node) }

func (t *leaseTable) beginReplacement(now time.Time, term uint64, n cluster.Node) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.leadsReady(term) {
		return protocol.ErrNotReady
	}
	e := t.entry(now, n)
	switch {
	case e.replaced:
		return nil
	case e.declaredDead:
		return errDeclaredDead
	case now.Before(e.until), !n.Failed && now.Before(t.earliestDeath(n)):
		return protocol.ErrMayLive // a failed node that has a lease is about to return
	}
	e.declaredDead, e.replaced = true, true
	return nil
}

func (t *leaseTable) endReplacement(term uint64, node string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if e := t.nodes[node]; t.term == term && e != nil && e.replaced {
		e.declaredDead, e.replaced = false, false
	}
}
