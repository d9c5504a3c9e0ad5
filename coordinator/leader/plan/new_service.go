package plan

import (
	"net/netip"

	"earshot/raftstore/cluster"
)

// BesideOthers rewrites the definition of a new service as a change of services, if its address has others. The main
// service of an address also serves the ports that no service names. A new service takes packets from it, and so needs
// a handoff, like every change of services. The leader decides that, so that the log means the same to every release.
func BesideOthers(st *cluster.State, cmd cluster.Command) cluster.Command {
	if cmd.Define == nil {
		return cmd
	}
	d := cmd.Define.Definition
	if _, known := st.Services[d.Name]; known || st.Removed[d.Name] || !hasService(st, d.Address.Addr()) {
		return cmd
	}
	return cluster.Command{ChangeServices: &cluster.ChangeServices{Changes: []cluster.ServiceChange{
		{Service: d.Name, Definition: &d, Seed: cmd.Define.Seed},
	}}}
}

// ComesBack reports whether a command brings a service to an address that has none, in a cluster from which services
// were removed. One of them may have had the address, and the state does not show which nodes served it.
func ComesBack(st *cluster.State, cmd cluster.Command) bool {
	if len(st.Removed) == 0 {
		return false
	}
	if cmd.Define != nil {
		return !hasService(st, cmd.Define.Definition.Address.Addr())
	}
	if cmd.ChangeServices != nil {
		for _, change := range cmd.ChangeServices.Changes {
			if change.Was == nil && change.Definition != nil && !hasService(st, change.Definition.Address.Addr()) {
				return true
			}
		}
	}
	return false
}

// hasService reports whether there is a service of the address.
func hasService(st *cluster.State, addr netip.Addr) bool {
	for _, v := range st.Services {
		if v.Address.Addr() == addr {
			return true
		}
	}
	return false
}
