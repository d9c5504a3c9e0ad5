package handoff

import (
	"maps"
	"net/netip"
	"sync"

	"earshot/raftstore/cluster"
)

// places has this node's interface for each virtual IP whose services its config file does not have.
type places struct {
	mu      sync.Mutex
	initial map[netip.Addr]string // of the file's initial services
	found   map[netip.Addr]string // never written to
	sought  map[netip.Addr]string // the interface of the definition for which each was found
}

func (p *places) known() map[netip.Addr]string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.found
}

// SetInitial takes in the interfaces of the config file's initial services.
func (n *Node) SetInitial(services []cluster.Definition) {
	p := &n.shared.places
	p.mu.Lock()
	defer p.mu.Unlock()
	p.initial, p.sought = map[netip.Addr]string{}, nil
	for _, d := range services {
		p.initial[d.Address.Addr()] = d.Interface
	}
}

// findPlaces looks for the interfaces of new virtual IPs, and of those that the node cannot serve. All
// others stay: a virtual IP must not move because the node loses its own address for a moment.
func (a *applier) findPlaces(st *cluster.State) {
	p := &a.places
	p.mu.Lock()
	defer p.mu.Unlock()
	found, sought := a.seekPlaces(st, a.unsupported)
	p.sought = sought
	if !maps.Equal(found, p.found) {
		p.found = found
	}
}

// placesIn are the interfaces under a state that the kernel may not have yet.
func (s *shared) placesIn(st *cluster.State) map[netip.Addr]string {
	s.places.mu.Lock()
	defer s.places.mu.Unlock()
	found, _ := s.seekPlaces(st, nil)
	return found
}

// Interfaces are those of this node's services under such a state.
func (n *Node) Interfaces(st *cluster.State) (names []string) {
	k := knowledge{interfaces: n.shared.ownInterfaces(), places: n.shared.placesIn(st), macs: n.shared.ownMACs()}
	for _, s := range desired(st, n.shared.Node, k).Services {
		names = append(names, s.Interface)
	}
	return names
}

// seekPlaces returns the next places.found and places.sought. The caller holds the lock.
func (s *shared) seekPlaces(st *cluster.State, unsupported map[string]string) (found, sought map[netip.Addr]string) {
	p, own := &s.places, s.ownInterfaces()
	found, sought = map[netip.Addr]string{}, map[netip.Addr]string{}
	for _, name := range st.ServiceNames() {
		d := st.Services[name]
		switch vip := d.Address.Addr(); {
		case own[name] != "" || found[vip] != "":
		case p.initial[vip] != "":
			found[vip] = p.initial[vip]
		case p.sought[vip] == d.Interface && unsupported[name] == "":
			found[vip], sought[vip] = p.found[vip], d.Interface
		default:
			found[vip], sought[vip] = s.Kernel.InterfaceFor(vip, d.Interface), d.Interface
		}
	}
	return found, sought
}
