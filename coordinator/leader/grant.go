package leader

import (
	"context"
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
