package config

import (
	"net/netip"

	"earshot/hashmode"
	"earshot/raftstore/cluster"
)

// takenPorts has the services read so far, by address. It spares comparing each service with each other.
type takenPorts map[netip.Addr]*servicesOfAddress

type servicesOfAddress struct {
	all   []cluster.Definition
	ports hashmode.PortSet
}

func (t takenPorts) add(d cluster.Definition) {
	at := t[d.Address.Addr()]
	if at == nil {
		at = &servicesOfAddress{ports: hashmode.PortSet{}}
		t[d.Address.Addr()] = at
	}
	at.all = append(at.all, d)
	for _, port := range d.Ports {
		at.ports.Add(port)
	}
}

// rivals has the earlier service that a new one may contradict: one that has a port of it, or else the first
// of its address, with which all others agree.
func (t takenPorts) rivals(d cluster.Definition) []cluster.Definition {
	at := t[d.Address.Addr()]
	if at == nil {
		return nil
	}
	for _, port := range d.Ports {
		if !at.ports.Meets(port) {
			continue
		}
		for _, e := range at.all {
			if both, _ := hashmode.Overlap([]string{port}, e.Ports); len(both) > 0 {
				return []cluster.Definition{e}
			}
		}
	}
	first := at.all[0]
	first.Ports = first.Ports[:min(len(first.Ports), 1)] // none of them is the new service's
	return []cluster.Definition{first}
}
