package leader

import (
	"context"
	"time"

	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// Grant answers a node's request for a lease.
func (l *Leader) Grant(ctx context.Context, r protocol.Renewal) (protocol.Grant, error) {
	arrived := time.Now()
	lead := l.store.Leadership()
	if !lead.Self && !l.leases.readyIn(lead.Term) { // see endBefore
		return protocol.Grant{}, protocol.ErrNotLeader
	}
	if r.RestartLease > 0 {
		err := l.leases.checkSender(arrived, l.store.State(), r)
		if err != nil {
			return protocol.Grant{}, err
		}
		// It goes into the log first, because the next leader must know of it, too.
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

// awaitReady waits until this node may grant leases (rule P3), for a third of a lease at most. At
// the beginning of a term all nodes ask, and a refused one asks again only later.
func (l *Leader) awaitReady(ctx context.Context, term uint64) {
	ctx, cancel := context.WithTimeout(ctx, l.timing.Lease/3)
	defer cancel()
	protocol.Await(ctx, l.timing.Gather, func() bool { return l.leases.readyIn(term) || !l.leadsIn(term) })
}

// HoldGrants refuses all leases, or ends that.
func (l *Leader) HoldGrants(hold bool) { l.grantsHeld.Store(hold) }
