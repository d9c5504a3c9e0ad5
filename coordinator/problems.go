package coordinator

import (
	"maps"
	"slices"
	"time"

	"earshot/coordinator/internal/absence"
	"earshot/coordinator/services"
	"earshot/internal/warning"
	"earshot/raftstore/cluster"
)

// warnings say what is wrong with this node. Each renewal of the lease asks, so nothing here may wait or be slow.
func (n *thisNode) warnings() []warning.Warning {
	st := n.store.State()
	all := n.handoff.Warnings()
	notReady, _ := n.ready.NotReady()
	for _, service := range slices.Sorted(maps.Keys(notReady)) {
		if why := notReady[service]; why != cluster.NotInNodes && !absence.Planned(why) {
			all = append(all, warning.Unfit(service, why))
		}
	}
	if n.kernel != nil {
		all = append(all, kernelProblems(n.kernel)...)
	}
	all = append(all, n.ready.Warnings()...)
	all = append(all, warning.WeightUnreadable.Each(n.ready.Problems())...)
	if err := n.store.Halted(); err != nil {
		all = append(all, warning.LogHalted.New("%v", err))
	}
	if n.cfg.Keys != nil {
		all = append(all, warning.RotationStuck.Each(n.cfg.Keys.Problems())...)
	}
	all = append(all, n.resources.problems()...)
	all = append(all, n.file.warnings()...)
	all = append(all, warning.HTTPFailed.Each(n.web.Problems())...)
	all = append(all, n.hooks.Warnings()...)
	all = append(all, leaseProblems(st, n.cfg.Node, n.cfg.Timing.Lease)...)
	current, _, _ := n.holder.Status(time.Now())
	if n.cfg.Witness || !current || st.Index < n.progress.All()[n.cfg.Node].Applied { // the state may be old
		return all
	}
	if n.segment != nil {
		all = append(all, n.segment.Warnings()...)
	}
	if n.survivor != nil {
		if p := n.survivor.Problem(); p != "" {
			all = append(all, warning.PeerUnheard.New("%s", p))
		}
	}
	all = append(all, redirectProblems(st, n.cfg.Node)...)
	all = append(all, n.others.problems(st)...)
	all = append(all, services.PreferWarnings(st, *n.prefer.Load())...)
	return append(all, n.file.differences(n.cfg.Node, st)...)
}

// redirectProblems names services whose local clients other nodes could not send to this one.
func redirectProblems(st *cluster.State, node string) []warning.Warning {
	var all []warning.Warning
	for name, v := range st.Services {
		if v.LocalClients == cluster.LocalClientsRedirect && v.Allows(node) && st.Nodes[node].Address().Is4() != v.Address.Addr().Is4() {
			all = append(all, warning.RedirectFamily.Of(name, "service %s: local_clients: redirect needs a `listen` address of the same IP version as %s", name, v.Address.Addr()))
		}
	}
	warning.Sort(all)
	return all
}

// kernelProblems are those that the kernel tells of.
func kernelProblems(kernel Kernel) []warning.Warning {
	var all []warning.Warning
	if err := kernel.LeaseProblem(); err != nil {
		all = append(all, warning.LeaseMayStall.New("a program that loads a large firewall on this node may stall its lease for as long: %v", err))
	}
	if _, err := kernel.XDP(); err != nil {
		all = append(all, warning.XDPFailed.New("xdp does not work, so the rules drop all frames of other nodes' clients: %v", err))
	}
	for _, c := range kernel.AddressConflicts() {
		all = append(all, warning.AddressConflict.Of(c.Address.String(), "the host with MAC %s on %s has %s: take the address from it, or choose another", c.MAC, c.Interface, c.Address))
	}
	return all
}

// leaseProblems names failed nodes of an older version, because of which the state does not have the
// length of this node's lease: they could not read it when they come back. Leaders then take their
// own lease for this node's. Living nodes of older versions are about to be upgraded.
func leaseProblems(st *cluster.State, node string, lease time.Duration) []warning.Warning {
	if n, known := st.Nodes[node]; !known || n.Lease > 0 {
		return nil
	}
	var all []warning.Warning
	settings := cluster.Command{NodeSettings: &cluster.NodeSettings{Node: node, Lease: lease}}
	for _, name := range st.NodeNames() {
		n := st.Nodes[name]
		alone := cluster.State{Nodes: map[string]cluster.Node{name: n}}
		if n.Failed && alone.CheckReadable(settings, nil) != nil {
			all = append(all, warning.LeaseNotStored.New("the cluster cannot keep the length of this node's lease because of %s, which has failed and has an older version: do not change `lease` on any node before it runs a newer one, or `earshot forget %s`", name, name))
		}
	}
	return all
}
