package handshake

import (
	"context"
	"errors"
	"hash/crc32"
	"maps"
	"net/netip"
	"slices"
	"time"

	"earshot/coordinator/netcheck"
	"earshot/coordinator/protocol"
	"earshot/nft/spec"
	"earshot/raftstore/cause"
	"earshot/raftstore/cluster"
)

// The node under test leads its test handshake (H6). It asks a peer from which address the peer would connect, has its
// own kernel expect that flow, and asks the peer to connect.

// Where an agent is the client of a test handshake.
const (
	ClientPath   = "/v1/handshake-client"
	TestPath     = "/v1/handshake-test"
	DatagramPath = "/v1/datagram-test"
)

// A TestRequest asks a peer to make a test handshake with a virtual IP.
type TestRequest struct {
	Address netip.Addr `json:"address"`
	spec.HandshakeTest
}

var errNoAddress = errors.New("this node does not have the virtual IP")

// Client implements ClientPath.
func (m *Monitor) Client(_ context.Context, addr netip.Addr) (spec.TestClient, error) {
	a, has := m.address(addr)
	if !has {
		return spec.TestClient{}, errNoAddress
	}
	return m.Network.TestClient(a)
}

// Connect implements TestPath.
func (m *Monitor) Connect(_ context.Context, q TestRequest) (spec.Step, error) {
	a, has := m.address(q.Address)
	if !has {
		return "", errNoAddress
	}
	return m.Network.TestHandshake(a, q.HandshakeTest)
}

func (m *Monitor) address(addr netip.Addr) (spec.Address, bool) {
	m.follow()
	m.mu.Lock()
	defer m.mu.Unlock()
	if a := m.addresses[addr]; a != nil {
		return a.Address, true
	}
	return spec.Address{}, false
}

// A route is how test handshakes get to a service on this node.
type route struct {
	spec.Address
	entry   cluster.Node   // that relays them; without a name if none does
	clients []cluster.Node // the best first
}

// routeTo leaves the entry for last among the clients: its own frames are not relayed.
func (m *Monitor) routeTo(service string, at spec.Port, direct bool) (r route, ok bool) {
	m.follow()
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.services[service]
	if s == nil || !s.testable(at) {
		return r, false
	}
	r.Address = s.at.Address
	entry := m.entries[r.Addr]
	var last []cluster.Node
	for _, n := range m.others() {
		if n.Name == entry && !direct {
			r.entry = n
		}
		if n.Restarting() {
			continue
		}
		if n.Name == entry {
			last = append(last, n)
		} else {
			r.clients = append(r.clients, n)
		}
	}
	r.clients = append(r.clients, last...)
	return r, len(r.clients) > 0
}

// test returns how far test handshakes with this node get, or "" if none can be made. A test that fails is repeated. If
// there was no reply, another peer repeats it, because the first peer may be the node with the fault.
func (m *Monitor) test(ctx context.Context, service string, at spec.Port, whole, direct bool) (step spec.Step) {
	r, ok := m.routeTo(service, at, direct)
	if !ok {
		return ""
	}
	failures, turn := 0, 0
	for range maxPeers {
		client := r.clients[turn%len(r.clients)]
		found, err := m.testFrom(ctx, r, client, at, whole)
		if err != nil || isSilence(found) {
			turn++
		}
		if err != nil {
			m.Log.Debug("no test handshake", "service", service, "from", client.Name, "error", err)
			continue
		}
		failures++
		if found == spec.StepComplete || failures == 2 {
			return found
		}
	}
	return ""
}

// isSilence reports that a test has left no trace.
func isSilence(test spec.Step) bool { return test == spec.StepNoReply || test == spec.StepDropped }

var errNoLease = errors.New("this node has no lease")

func (m *Monitor) testFrom(ctx context.Context, r route, peer cluster.Node, at spec.Port, whole bool) (step spec.Step, err error) {
	test := spec.HandshakeTest{Port: at.Number, Whole: whole}
	ctx, cancel := context.WithTimeout(ctx, testLimit/2)
	defer cancel()
	var client, entry spec.TestClient
	if err := m.Peers.Call(ctx, peer.Listen, ClientPath, r.Addr, &client); err != nil {
		return "", err
	}
	if relay := r.Relay(); relay.Unicast {
		test.To = relay.Self
	}
	// The answer also shows that the entry's rules know test handshakes.
	if r.entry.Name != "" && r.entry.Name != peer.Name && m.Peers.Call(ctx, r.entry.Listen, ClientPath, r.Addr, &entry) == nil {
		test.To, test.Relay = entry.MAC, true
	}
	test.From = m.sourcePort()
	leased := m.HasLease()
	from := netip.AddrPortFrom(client.Addr, test.From)
	if err := m.Network.ExpectHandshake(r.Address, from); err != nil {
		return "", err
	}
	if at.Protocol == spec.UDP {
		step, err = m.testDatagram(ctx, r.Address, peer, from, test)
	} else {
		err = m.Peers.Call(ctx, peer.Listen, TestPath, TestRequest{r.Addr, test}, &step)
	}
	if err == nil && !(leased && m.HasLease()) {
		err = errNoLease
	}
	return step, err
}

// sourcePort is above the ports that Linux gives its own clients. Two nodes that expected the same flow would both
// answer, so each has ports of its own.
func (m *Monitor) sourcePort() uint16 {
	const first, perNode, slots = 61000, 64, 70
	m.mu.Lock()
	defer m.mu.Unlock()
	slot := slices.Index(m.state.NodeNames(), m.Node)
	if slot < 0 || slot >= slots {
		slot = int(crc32.ChecksumIEEE([]byte(m.Node)) % slots)
	}
	m.tests++
	return uint16(first+slot*perNode) + m.tests%perNode
}

// checksAtOnce is how many ports TestAll tests at a time, and maxChecked how many of a service.
const checksAtOnce, maxChecked = 8, 16

// TestAll makes a whole test handshake with each port of this node, for `earshot check`. Ports that it does not get to
// before ctx ends are left out. only may limit it to some virtual IPs.
func (m *Monitor) TestAll(ctx context.Context, only ...netip.Addr) (all []netcheck.Handshake) {
	for some := range slices.Chunk(m.checkedPorts(only), checksAtOnce) {
		keys := map[string]netcheck.Handshake{}
		for _, h := range some {
			keys[h.Service+" "+h.Port] = h
		}
		for _, reply := range protocol.AskAll(ctx, slices.Sorted(maps.Keys(keys)), func(key string) (netcheck.Handshake, error) {
			return m.check(ctx, keys[key]), nil
		}) {
			if reply.Answer.From != "" {
				all = append(all, reply.Answer)
			}
		}
	}
	return all
}

// checkedPorts are the ports that a service names, and in its ranges the reserved ports with a server.
func (m *Monitor) checkedPorts(only []netip.Addr) (all []netcheck.Handshake) {
	m.follow()
	faults, _ := m.Ready.Faults()
	m.mu.Lock()
	services := slices.Sorted(maps.Keys(m.services))
	m.mu.Unlock()
	for _, name := range services {
		vip := m.State().Services[name].Address.Addr()
		if len(only) > 0 && !slices.Contains(only, vip) {
			continue
		}
		listening, _ := m.Network.Listening(vip) // then only named ports are tested
		all = append(all, m.portsOf(name, listening, faults.Cause(name) >= cause.Firewall)...)
	}
	return all
}

func (m *Monitor) portsOf(service string, listening map[uint16]int, ready bool) (all []netcheck.Handshake) {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.services[service]
	if s == nil {
		return nil
	}
	ports := slices.Clone(s.named)
	for _, number := range slices.Sorted(maps.Keys(listening)) {
		if at := (spec.Port{Protocol: spec.TCP, Number: number}); !slices.Contains(ports, at) {
			ports = append(ports, at)
		}
	}
	for _, at := range ports {
		if at.Last != 0 || !s.testable(at) || len(all) == maxChecked {
			continue
		}
		_, listens := listening[at.Number]
		h := netcheck.Handshake{
			Service: service, Port: at.String(), Named: slices.Contains(s.named, at), Listens: listens && at.Protocol == spec.TCP,
			Serves: (ready || s.yield != nil) && m.state.Nodes[m.Node].In(),
		}
		if p := s.ports[at]; p != nil && !p.lastServed.IsZero() {
			h.ClientsPass = p.fault == nil && s.yield == nil && (!p.test.hasPassed || time.Since(p.lastServed) < 2*handshakeTimeout)
		}
		all = append(all, h)
	}
	return all
}

// check tests one port, twice from the same peer. With a relay, only the first peer's way is the clients' way. Without
// a relay, silence may be the fault of the peer, so the next peer tries.
func (m *Monitor) check(ctx context.Context, h netcheck.Handshake) netcheck.Handshake {
	at, _ := spec.ParsePort(h.Port) // portsOf wrote it
	r, _ := m.routeTo(h.Service, at, false)
	for _, client := range r.clients[:min(len(r.clients), maxPeers)] {
		step, err := m.testFrom(ctx, r, client, at, true)
		if fails(step) && err == nil {
			step, err = m.testFrom(ctx, r, client, at, true)
		}
		if err != nil {
			m.Log.Debug("no test handshake", "service", h.Service, "from", client.Name, "error", err)
			continue
		}
		if h.From == "" || !isSilence(step) { // if none gets a reply, the first peer is named
			h.From, h.Step, h.Causes = client.Name, step, causes(r.Addr, at, step)
		}
		if !isSilence(step) || r.Relay().Unicast {
			break
		}
	}
	return h
}
