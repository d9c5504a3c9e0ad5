package coordinator

import (
	"earshot/coordinator/internal/promise"
	"earshot/coordinator/protocol"
	"earshot/internal/cause"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// addPromises has leases travel in the beacons of the segment test while no leader renews them.
func (n *thisNode) addPromises() {
	n.promises = promise.New(promise.Config{
		Node: n.cfg.Node, Timing: n.cfg.Timing, Store: n.store, Wire: n.segment, Kernel: n.handoff, Lease: n.holder,
		Address: n.store.Listen, Progress: n.progress, Faulty: n.failsItsBuckets, Log: n.log,
		HasLeader: func() bool { return n.store.Leadership().Addr != "" },
		Claims:    func() bool { return n.survivor != nil && n.survivor.BeforeRenewal() },
		Listen: func(at []spec.Address) {
			n.beaconsAt.Store(&at)
			protocol.Signal(n.learned)
		},
	})
	n.segment.Promises = n.promises.Hear
}

func (n *thisNode) clientsFail() bool {
	if n.handshakes == nil {
		return false
	}
	closed := n.firewall != nil && n.firewall.Failing()
	return closed || n.handshakes.Failing() || n.segment != nil && n.segment.DropsConnections()
}

// failsItsBuckets reports whether this node has buckets that it cannot serve, or is about to leave.
func (n *thisNode) failsItsBuckets() bool {
	notReady, _ := n.ready.NotReady()
	for service, why := range notReady {
		owns := func(slot cluster.Slot) bool { return slot.Owner == n.cfg.Node }
		if cause.Of(why, false) != cause.NotInNodes && n.store.State().Services[service].Map.Any(owns) {
			return true
		}
	}
	return n.clientsFail()
}

// Promised implements status.Node.
func (n *thisNode) Promised() (faulty map[string]bool, promised bool) {
	if n.promises == nil {
		return nil, false
	}
	return n.promises.Serving()
}
