package handoff

import (
	"maps"
	"net/netip"
	"sync"

	"earshot/raftstore/cluster"
)

// vipInterfaces has this node's interface for each virtual IP whose services its config file does not have.
type vipInterfaces struct {
	mu          sync.Mutex
	initial     map[netip.Addr]string // of the file's initial services
	found       map[netip.Addr]string // replaced as a whole, never written to
	lookedUpFor map[netip.Addr]string // the interface that the definition named at the look-up
}

func (p *vipInterfaces) known() map[netip.Addr]string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.found
}

// SetInitial replaces Config.Initial, after a reload of the config file.
func (n *Node) SetInitial(services []cluster.Definition) {
	p := &n.shared.vipInterfaces
	p.mu.Lock()
	defer p.mu.Unlock()
	p.initial = interfacesByAddress(services)
	p.lookedUpFor = nil
}

func interfacesByAddress(services []cluster.Definition) map[netip.Addr]string {
	all := map[netip.Addr]string{}
	for _, d := range services {
		all[d.Address.Addr()] = d.Interface
	}
	return all
}

// findInterfaces looks up the interfaces of new virtual IPs, and of virtual IPs that the node cannot serve. All others
// stay: a virtual IP must not move because the node loses its own address for a moment.
func (a *applier) findInterfaces(st *cluster.State) {
	p := &a.vipInterfaces
	p.mu.Lock()
	defer p.mu.Unlock()
	found, lookedUpFor := a.lookUpInterfaces(st, a.unsupported)
	p.lookedUpFor = lookedUpFor
	if !maps.Equal(found, p.found) {
		p.found = found
	}
}

// interfacesIn are the interfaces under a state that the kernel may not have yet.
func (s *shared) interfacesIn(st *cluster.State) map[netip.Addr]string {
	s.vipInterfaces.mu.Lock()
	defer s.vipInterfaces.mu.Unlock()
	found, _ := s.lookUpInterfaces(st, nil)
	return found
}

// Interfaces returns the interfaces of this node's services, under a state that the kernel may not have yet.
func (n *Node) Interfaces(st *cluster.State) (names []string) {
	k := localFacts{interfaces: n.shared.ownInterfaces(), foundInterfaces: n.shared.interfacesIn(st), macs: n.shared.ownMACs()}
	for _, s := range desired(st, n.shared.Node, k).Services {
		names = append(names, s.Interface)
	}
	return names
}

// lookUpInterfaces returns the next values of the fields found and lookedUpFor. The caller holds the lock.
func (s *shared) lookUpInterfaces(st *cluster.State, unsupported map[string]string) (found, lookedUpFor map[netip.Addr]string) {
	p, own := &s.vipInterfaces, s.ownInterfaces()
	found, lookedUpFor = map[netip.Addr]string{}, map[netip.Addr]string{}
	for _, name := range st.ServiceNames() {
		d := st.Services[name]
		vip := d.Address.Addr()
		switch {
		case own[name] != "" || found[vip] != "":
		case p.initial[vip] != "":
			found[vip] = p.initial[vip]
		case p.lookedUpFor[vip] == d.Interface && unsupported[name] == "":
			found[vip], lookedUpFor[vip] = p.found[vip], d.Interface
		default:
			found[vip], lookedUpFor[vip] = s.Kernel.InterfaceFor(vip, d.Interface), d.Interface
		}
	}
	return found, lookedUpFor
}
