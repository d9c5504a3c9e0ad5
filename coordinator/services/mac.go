package services

import (
	"net/netip"
	"slices"

	"earshot/coordinator/api"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// KeepingUnicast returns the services of a file with the mode of the addresses that have fallen back to unicast (U13). kept
// names those whose file says something else.
func KeepingUnicast(file []cluster.Definition, fallen []netip.Addr) (all []cluster.Definition, kept []string) {
	if len(fallen) == 0 {
		return file, nil
	}
	all = slices.Clone(file)
	for i, d := range cluster.InEffect(file) {
		if d.MACMode != cluster.MACModeUnicast && slices.Contains(fallen, d.Address.Addr()) {
			all[i].MACMode, kept = cluster.MACModeUnicast, append(kept, d.Name)
		}
	}
	return all, kept
}

// PlanUnicast changes the mode of some addresses. A migration from keepalived tests the network itself.
func PlanUnicast(st *cluster.State, addresses []netip.Addr) api.ApplyPlan {
	var wanted []sharedValue
	for _, name := range st.ServiceNames() {
		v := st.Services[name]
		if !slices.Contains(addresses, v.Address.Addr()) {
			continue
		}
		if stage, _ := cluster.MigrationIn(st, name); stage != cluster.NoMigration {
			return api.ApplyPlan{Refused: "a migration from or to keepalived is under way"}
		}
		wanted = append(wanted, sharedValue{v.Address.Addr(), cluster.KeyOf("mac_mode"), cluster.MACModeUnicast})
	}
	return judged(st, keepShared(st, api.ApplyPlan{}, wanted), nil)
}

// keptMAC is the cluster MAC of a service in a file; have is the MAC that the cluster stores. A stealth service that
// becomes unicast keeps its MAC, although the file derives the multicast one: clients still use it.
func keptMAC(d cluster.Definition, have string) string {
	if d.OneActive() && have != "" { // its file can name none
		return have
	}
	address := d.Address.Addr()
	if d.MACMode == cluster.MACModeUnicast && d.MAC == spec.DefaultMAC(address).String() && have == spec.StealthMAC(address).String() {
		return have
	}
	return d.MAC
}
