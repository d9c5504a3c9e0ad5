package machine

import (
	"net/netip"
	"slices"

	"earshot/coordinator/status/warning"
	"earshot/raftstore/cluster"
)

// SharedWithKeepalived returns the addresses that both keepalived and the cluster have. keepalived may run for other
// addresses, and during a migration.
func SharedWithKeepalived(st *cluster.State, addresses []netip.Addr) []netip.Addr {
	isServed := func(v cluster.Service) bool {
		stage, _ := cluster.MigrationIn(st, v.Name)
		return stage == cluster.NoMigration || stage == cluster.MigrationDraining
	}
	return slices.DeleteFunc(slices.Clone(addresses), func(a netip.Addr) bool { return !slices.ContainsFunc(st.At(a), isServed) })
}

func keepalivedWarnings(shared []netip.Addr) []warning.Warning {
	if len(shared) == 0 {
		return nil
	}
	return []warning.Warning{warning.KeepalivedRuns.New("keepalived runs, and has %s in its config", shared[0])}
}
