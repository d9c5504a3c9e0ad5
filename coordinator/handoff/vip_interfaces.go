package handoff

import (
	"cmp"
	"maps"
	"net/netip"
	"sync"
	"sync/atomic"

	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// vipInterfaces has this node's interface for each virtual IP.
type vipInterfaces struct {
	mu          sync.Mutex
	initial     map[netip.Addr]string // of the file's initial services
	found       map[netip.Addr]string // replaced as a whole, never written to
	lookedUpFor map[netip.Addr]spec.InterfaceName
	reloaded    atomic.Bool   // the file may name other interfaces
	changes     atomic.Uint64 // of found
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
	p.reloaded.Store(true)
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
		p.changes.Add(1)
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

// InterfaceChanges grows whenever a virtual IP gets another interface on this node.
func (n *Node) InterfaceChanges() uint64 { return n.shared.vipInterfaces.changes.Load() }

// lookUpInterfaces returns the next values of the fields found and lookedUpFor. The caller holds the lock.
func (s *shared) lookUpInterfaces(st *cluster.State, unsupported map[string]string) (map[netip.Addr]string, map[netip.Addr]spec.InterfaceName) {
	p := &s.vipInterfaces
	names, unserved := namesOf(st, s.ownInterfaces(), p.initial), map[netip.Addr]bool{}
	for name := range unsupported {
		unserved[st.Services[name].Address.Addr()] = true
	}
	found, unknown := map[netip.Addr]string{}, map[netip.Addr]spec.InterfaceName{}
	for vip, name := range names {
		if was, known := p.lookedUpFor[vip]; known && was == name && !unserved[vip] {
			found[vip] = p.found[vip]
		} else {
			unknown[vip] = name
		}
	}
	if len(unknown) > 0 && s.Kernel != nil {
		maps.Copy(found, s.Kernel.InterfacesFor(unknown))
	}
	return found, names
}

// namesOf says which interface is named for each address. Several services may share an address, which can be on one
// interface only. The node's own config comes first, then its initial services, then the definition. Among several
// services, the first by name decides. Nodes may differ in this, because no bucket depends on it.
func namesOf(st *cluster.State, own map[string]string, initial map[netip.Addr]string) map[netip.Addr]spec.InterfaceName {
	named, defined := map[netip.Addr]string{}, map[netip.Addr]string{}
	for _, name := range st.ServiceNames() {
		vip := st.Services[name].Address.Addr()
		named[vip], defined[vip] = cmp.Or(named[vip], own[name]), cmp.Or(defined[vip], st.Services[name].Interface)
	}
	names := map[netip.Addr]spec.InterfaceName{}
	for vip, name := range defined {
		byFile := cmp.Or(named[vip], initial[vip])
		names[vip] = spec.InterfaceName{Name: cmp.Or(byFile, name), Own: byFile != ""}
	}
	return names
}

// interfacesOf says on which interface this node has each address. One that has not been looked up yet goes by its name.
func interfacesOf(st *cluster.State, own map[string]string, found map[netip.Addr]string) map[netip.Addr]string {
	all := map[netip.Addr]string{}
	for vip, name := range namesOf(st, own, nil) {
		all[vip] = cmp.Or(found[vip], name.Name)
	}
	return all
}
