package machine

import (
	"earshot/coordinator/status/warning"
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
	LeaseIncident() error
	XDP() (works bool, problem error)
	AddressConflicts() []spec.Conflict
}

// KernelWarnings are the faults that the kernel reports.
func KernelWarnings(kernel kernelFaults) []warning.Warning {
	var all []warning.Warning
	if err := kernel.LeaseIncident(); err != nil {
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
