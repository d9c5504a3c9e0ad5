package coordinator

import (
	"time"

	"earshot/coordinator/lease/promise"
	"earshot/coordinator/protocol"
	"earshot/coordinator/status/warning"
	"earshot/nft/spec"
	"earshot/raftstore/cause"
	"earshot/raftstore/cluster"
)

// addPromises has leases travel in beacons while no leader renews them.
func (n *thisNode) addPromises() {
	n.promises = promise.New(promise.Config{
		Node: n.cfg.Node, Timing: n.cfg.Timing, Store: n.store, Wire: n.bus, Kernel: n.handoff, Lease: n.holder,
		Address: n.store.Listen, Progress: n.progress, Faulty: n.failsItsBuckets, Log: n.log,
		HasLeader: func() bool { return n.store.Leadership().Addr != "" },
		Claims:    func() bool { return n.survivor.ServesAsLastNode() || n.survivor.BeforeRenewal() },
		Overdue:   n.survivor.Wake,
		Listen: func(at []spec.Address) {
			n.beaconsAt.Store(&at)
			protocol.Signal(n.learned)
		},
	})
}

// failsItsBuckets reports whether this node has buckets that it cannot serve, or is about to leave.
func (n *thisNode) failsItsBuckets() bool {
	faults, _ := n.ready.Faults()
	for service, fault := range faults {
		owns := func(slot cluster.Slot) bool { return slot.Owner == n.cfg.Node }
		if fault.Cause != cause.NotInNodes && n.store.State().Services[service].Map.Any(owns) {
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

// lateGrantWarnings are for a node that gets grants, but so late that promises renew its lease. Under promises,
// services that need a quorum are closed, while the leader believes that the node serves them (Q7).
func (n *thisNode) lateGrantWarnings(st *cluster.State) (all []warning.Warning) {
	from, promised := n.holder.PromisedFrom()
	if !promised || time.Now().Before(from) {
		return nil
	}
	for _, name := range st.ServiceNames() {
		v := st.Services[name]
		owns := v.Map.Any(func(slot cluster.Slot) bool { return slot.Owner == n.cfg.Node })
		if owns && v.NeedsQuorum() {
			all = append(all, warning.Fenced.Of(name, "service %s: the leader replies too slowly for quorum_loss: fence: repair the slow network of `listen`, or raise `lease`", name))
		}
	}
	return all
}
