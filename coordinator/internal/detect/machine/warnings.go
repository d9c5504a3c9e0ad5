package machine

import (
	"time"

	"earshot/internal/warning"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// RedirectWarnings name services whose local clients other nodes could not send to this node.
func RedirectWarnings(st *cluster.State, node string) []warning.Warning {
	var all []warning.Warning
	for name, v := range st.Services {
		if v.LocalClients == cluster.LocalClientsRedirect && v.Allows(node) && st.Nodes[node].Address().Is4() != v.Address.Addr().Is4() {
			all = append(all, warning.RedirectFamily.Of(name, "service %s: local_clients: redirect needs a `listen` address of the same IP version as %s", name, v.Address.Addr()))
		}
	}
	warning.Sort(all)
	return all
}

// kernelFaults is a kernel that reports its faults without waiting.
type kernelFaults interface {
	LeaseProblem() error
	XDP() (works bool, problem error)
	AddressConflicts() []spec.Conflict
}

// KernelWarnings are the faults that the kernel reports.
func KernelWarnings(kernel kernelFaults) []warning.Warning {
	var all []warning.Warning
	if err := kernel.LeaseProblem(); err != nil {
		all = append(all, warning.LeaseMayStall.New("loading a large firewall on this node may cause a failover: %v", err))
	}
	if _, err := kernel.XDP(); err != nil {
		all = append(all, warning.XDPFailed.New("xdp does not work, so filtering other nodes' traffic takes more CPU time: %v", err))
	}
	for _, c := range kernel.AddressConflicts() {
		all = append(all, warning.AddressConflict.Of(c.Address.String(), "the host with MAC %s on %s has %s: take the address from it, or choose another", c.MAC, c.Interface, c.Address))
	}
	return all
}

// LeaseWarnings name failed nodes of an older version, because of which the state does not have the
// length of this node's lease: they could not read it when they come back. Leaders then take their
// own lease for this node's. Living nodes of older versions are about to be upgraded.
func LeaseWarnings(st *cluster.State, node string, lease time.Duration) []warning.Warning {
	if n, known := st.Nodes[node]; !known || n.Lease > 0 {
		return nil
	}
	var all []warning.Warning
	settings := cluster.Command{NodeSettings: &cluster.NodeSettings{Node: node, Lease: lease}}
	for _, name := range st.NodeNames() {
		n := st.Nodes[name]
		alone := cluster.State{Nodes: map[string]cluster.Node{name: n}}
		if n.Failed && alone.CheckReadable(settings, nil) != nil {
			all = append(all, warning.LeaseNotStored.New("do not change `lease` on any node while %s is down with an older version: upgrade it, or run `earshot forget %s`", name, name))
		}
	}
	return all
}
