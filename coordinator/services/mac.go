package services

import (
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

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
