package segment

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// A target is a virtual IP that is tested, with the services that its verdict is for.
type target struct {
	spec.Address
	services  []string
	addresses []netip.Addr // of these services
	unicast   bool         // its frames are relayed
}

const (
	// maxTargets is how many addresses are tested, besides one in each network. A switch may drop
	// one cluster MAC and deliver the others.
	maxTargets = 8
	// maxBeacons is how many beacons a node may receive in one interval. It limits the addresses in large clusters.
	maxBeacons = 64
)

// targetsOf picks the addresses to test. The others follow the first address of their network. Every
// node picks the same ones, because only the cluster's definitions decide.
func targetsOf(st *cluster.State, addresses []spec.Address) []target {
	type network struct {
		ifname               string
		v6, stealth, unicast bool
		single               bool
		nodes                string // that may serve a unicast address
	}
	limit := min(maxTargets, maxBeacons/max(len(st.Nodes), 1))
	first := map[network]int{}
	var all []target
	for _, a := range addresses {
		direct := a.Relay().Unicast || a.Single() // frames go to the nodes' own MACs
		in := network{st.Services[a.Services[0].Name].Interface, a.Addr.Is6(), spec.Stealth(a.MAC) && !direct, direct, a.Single(), ""}
		for _, s := range a.Services {
			if nodes := st.Services[s.Name].Nodes; direct && len(nodes) > 0 {
				in.nodes += fmt.Sprint(nodes)
			}
		}
		i, known := first[in]
		if !known {
			first[in] = len(all)
		}
		if !known || len(all) < limit && !direct { // all unicast addresses of a network have the same way
			i = len(all)
			all = append(all, target{Address: a, unicast: direct && !a.Single()})
		}
		all[i].addresses = append(all[i].addresses, a.Addr)
		for _, s := range a.Services {
			all[i].services = append(all[i].services, s.Name)
		}
	}
	return all
}

// follow makes peers and paths match the newest state.
func (m *Monitor) follow() {
	if st := m.Store.State(); st != m.state {
		m.state, m.targets = st, targetsOf(st, m.Kernel.Addresses(st))
		known := map[netip.Addr]uint64{}
		for _, t := range m.targets {
			known[t.Addr] = m.known[t.Addr]
			if known[t.Addr] == 0 {
				known[t.Addr] = st.Index
			}
		}
		m.known, m.entries = known, st.Entries()
		m.keepPeers(st)
		m.Bus.Prune(st)
		m.Network.SetNodes(len(st.Nodes))
	}
	// A node without the rules or the link hears nothing, and that is no fault of the segment.
	var down, tested []target
	for _, t := range m.targets {
		allowed := slices.ContainsFunc(t.Services, func(s spec.Service) bool { return m.state.Services[s.Name].Allows(m.Node) })
		switch {
		case !allowed:
		case m.Ready.LinkDown(t.services[0]):
			down = append(down, t)
		case m.Kernel.HasMap() && m.Kernel.Applied() >= m.known[t.Addr]:
			tested = append(tested, t)
		}
	}
	m.keepPaths(tested)
	m.followLinks(down, tested)
}

// keepPeers forgets what was heard of nodes that have failed or left.
func (m *Monitor) keepPeers(st *cluster.State) {
	m.mu.Lock()
	defer m.mu.Unlock()
	before := m.peers
	m.peers, m.names = map[string]*peer{}, map[string]string{}
	for name, n := range st.Nodes {
		if name == m.Node || n.Witness || n.Failed {
			continue
		}
		p := before[name]
		if p == nil || p.server != n.ServerID {
			p = &peer{server: n.ServerID, since: time.Now()}
		}
		p.listen, p.out = n.Listen, n.Out
		m.peers[name] = p
		m.names[n.ServerID] = name
	}
	for _, p := range m.paths {
		maps.DeleteFunc(p.heard, func(name string, _ lastHeard) bool { return m.peers[name] != before[name] })
	}
}

// keepPaths has one path for each target.
func (m *Monitor) keepPaths(targets []target) {
	for _, gone := range m.replacePaths(targets, m.Kernel.NewMACs()) {
		m.unwatch(gone)
		m.unwatchDelivery(gone)
	}
}

// replacePaths returns the paths that have no target any more. unknown are this node's MACs that the state lacks.
func (m *Monitor) replacePaths(targets []target, unknown map[string]string) map[netip.Addr]*path {
	m.mu.Lock()
	defer m.mu.Unlock()
	before := m.paths
	m.paths = make(map[netip.Addr]*path, len(targets))
	for _, t := range targets {
		p := before[t.Addr]
		sameWay := p != nil && p.Interface == t.Interface && slices.Equal(p.MAC, t.MAC) && p.unicast == t.unicast && p.Single() == t.Single()
		if !sameWay {
			p = &path{unicast: t.unicast, listens: time.Now(), heard: map[string]lastHeard{}}
		} else {
			delete(before, t.Addr)
		}
		if (t.unicast || t.Single()) && unknown[t.Addr.String()] != "" {
			// The peers do not know this node's MAC yet, so their beacons cannot arrive. A leader that could move this
			// node's buckets commits the MAC first.
			p.listens = time.Now()
			clear(p.heard)
		}
		p.Address, p.services, p.addresses = t.Address, t.services, t.addresses
		m.paths[t.Addr] = p
	}
	return before
}

// allPaths lists the paths by address.
func (m *Monitor) allPaths() []*path {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.SortedFunc(maps.Values(m.paths), func(a, b *path) int { return a.Addr.Compare(b.Addr) })
}
