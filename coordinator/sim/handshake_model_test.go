package sim

import (
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"earshot/hashmode"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// A blockage keeps the handshakes of a node from completing. Beacons pass it, and the agent is told nothing.
type blockage struct {
	step     spec.Step // at which they end
	unseen   bool      // it is in front of the node, so nothing is sampled
	routed   bool      // only for clients behind the router: test handshakes pass
	acksOnly bool      // clients get the SYN-ACK, so they do not try again
	all      bool      // it also drops the segments of open connections
	queued   bool      // it is the server's full accept queue
}

// handshakeModel is what clients and kernels do with handshakes. Clients come only while rate is set.
type handshakeModel struct {
	mu      sync.Mutex
	rate    int // new connections a second, to all nodes
	clients int
	local   int     // above 0, they are on the nodes' own network
	flood   int     // spoofed SYNs a second
	scan    int     // SYNs a second of one host that never answers
	banned  int     // SYNs a second of hosts that some nodes reject, and the others drop
	loss    float64 // of the clients' frames

	blocked  [mostNodes][]*blockage
	expected map[uint16]*node // by the source port of a test handshake
	testSYNs [mostNodes][]spec.Sighting
	asker    bool  // the gateway refuses the cluster MAC
	straysTo *node // the gateway sends to this node's MAC

	refusesTests [mostNodes]bool // the node's hypervisor admits only clients

	tried, failed int // connections of real clients
	tests, wholes int
}

func (h *handshakeModel) change(f func(*handshakeModel)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	f(h)
}

func (h *handshakeModel) anyBlocked() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.ContainsFunc(h.blocked[:], func(all []*blockage) bool { return len(all) > 0 })
}

// block is a fault of a node.
func block(b blockage) func(*simCluster, *node, time.Duration) func() {
	return func(sim *simCluster, n *node, _ time.Duration) func() {
		mine := b
		sim.handshakes.change(func(h *handshakeModel) { h.blocked[n.i] = append(h.blocked[n.i], &mine) })
		sim.changePort(n, func(p *switchPort) { p.blocked++ })
		return func() {
			sim.handshakes.change(func(h *handshakeModel) {
				h.blocked[n.i] = slices.DeleteFunc(h.blocked[n.i], func(other *blockage) bool { return other == &mine })
			})
			sim.changePort(n, func(p *switchPort) { p.blocked-- })
		}
	}
}

// firewall blocks a port that the node watches (rule H1). If the services name none, clients must have come before.
func firewall(step spec.Step) func(*simCluster, *node, time.Duration) func() {
	return func(sim *simCluster, n *node, length time.Duration) func() {
		if !sim.asInit && sim.checker.oneFault() {
			time.Sleep(3 * time.Second)
		}
		return block(blockage{step: step})(sim, n, length)
	}
}

// handshakeBound is 5 s at the default lease.
func handshakeBound(sim *simCluster) time.Duration { return 3550*time.Millisecond + bounded(4)(sim) }

// straysTo has the gateway send to a node's own MAC. The checker knows nothing of it, because nothing can move.
func straysTo(sim *simCluster, n *node, _ time.Duration) func() {
	sim.handshakes.change(func(h *handshakeModel) { h.straysTo = n })
	return func() { sim.handshakes.change(func(h *handshakeModel) { h.straysTo = nil }) }
}

var (
	gatewayAddr = netip.MustParseAddr("192.0.2.1")
	gatewayMAC  = [6]byte{2, 0, 0, 0, 0, 0xfe}
)

// sampler is a process's part of the model.
type sampler struct {
	last    time.Time
	serial  uint16
	steps   map[spec.Flow]spec.Step
	repeats []repeatedSighting
	asked   time.Time
	turn    map[string]int // of the clients, by service
}

type repeatedSighting struct {
	at time.Time
	spec.Sighting
}

// Sightings makes up the connections since the last call.
func (p *wirePort) Sightings() (all []spec.Sighting) {
	sim, s, now := p.node.sim, &p.sampler, time.Now()
	h, since := &sim.handshakes, min(now.Sub(s.last), time.Second)
	s.last = now
	h.mu.Lock()
	defer h.mu.Unlock()
	for len(s.repeats) > 0 && !now.Before(s.repeats[0].at) {
		all, s.repeats = append(all, s.repeats[0].Sighting), s.repeats[1:]
	}
	all, h.testSYNs[p.node.i] = append(all, h.testSYNs[p.node.i]...), nil
	total := h.rate + h.flood + h.scan + h.banned
	if total == 0 || h.asker {
		return all
	}
	port, _ := p.port()
	if port != (switchPort{blocked: port.blocked, smallMTU: port.smallMTU}) || sim.checker.leaseLeft(p.node.i) == 0 {
		return all
	}
	if s.steps == nil {
		s.steps, s.turn = map[spec.Flow]spec.Step{}, map[string]int{}
	}
	if len(s.steps) > 1000 { // the newest ones will still be looked up
		maps.DeleteFunc(s.steps, func(f spec.Flow, _ spec.Step) bool { return s.serial-f.Client.Port() > 500 })
	}
	st, open := p.store.State(), sim.checker.mask(p.node.i)
	for _, name := range st.ServiceNames() {
		buckets, left, sampled := setOf(name, open), int(since*spec.SampleRate/time.Second), map[netip.Addr]bool{}
		server := netip.AddrPortFrom(st.Services[name].Address.Addr(), 80)
		for n := int(float64(total)*since.Seconds() + sim.random.float()); n > 0 && left > 0; n-- {
			kind, client := sim.random.below(total), 255
			real, banned := kind < h.rate, kind >= total-h.banned
			switch {
			case real:
				s.turn[name]++
				client = s.turn[name] % h.clients
			case banned:
				client = 200 + sim.random.below(4*mostNodes)
			case kind < h.rate+h.flood:
				client = 256 + sim.random.below(60000)
			}
			addr := netip.AddrFrom4([4]byte{198, 19, byte(client >> 8), byte(client)})
			addr = inBucket(st.Services[name], addr, client*7)
			if h.straysTo != nil && h.straysTo != p.node && len(h.blocked[p.node.i]) == 0 || !buckets.Has(hashmode.Bucket(client*7%st.Services[name].Map.Len())) {
				continue
			}
			s.serial++
			seen := spec.Sighting{Protocol: spec.TCP, Client: netip.AddrPortFrom(addr, s.serial), Server: server, From: gatewayMAC}
			if h.straysTo == p.node {
				seen.To = [6]byte{2, 0, 0, 0, 0, byte(p.node.i)}
			}
			if more := h.connect(p, seen, real, banned); len(more) > 0 && !sampled[addr] {
				all, sampled[addr], left = append(all, more...), true, left-1
			}
		}
	}
	return all
}

// inBucket varies an address until it hashes to a bucket, so that each bucket has clients.
func inBucket(v cluster.Service, addr netip.Addr, bucket int) netip.Addr {
	for a := addr.As4(); a[1] < 255; a[1]++ {
		if int(v.Spec().Bucket(netip.AddrPortFrom(netip.AddrFrom4(a), 0), 80)) == bucket%v.Map.Len() {
			return netip.AddrFrom4(a)
		}
	}
	return addr
}

func (p *wirePort) HalfOpen(spec.Flow) bool { return true }

// connect decides how a connection goes, and returns what the rules log at once. The caller holds the lock.
func (h *handshakeModel) connect(p *wirePort, syn spec.Sighting, real, banned bool) []spec.Sighting {
	s, b := &p.sampler, blockage{step: spec.StepComplete}
	if all := h.blocked[p.node.i]; len(all) > 0 {
		b = *all[0]
	}
	if real {
		h.tried++
	}
	switch {
	case real && b.step != spec.StepComplete:
		h.failed++
	case real && p.node.sim.random.chance(2*h.loss):
		b.step = spec.StepNoACK
	case banned && p.node.i%2 == 1:
		b.step = spec.StepUnreachable
	case banned && (b.step == spec.StepComplete || b.routed):
		b.step = spec.StepDropped
	case !real && b.step == spec.StepComplete:
		b.step = spec.StepNoACK
	}
	logged := []spec.Sighting{syn}
	switch s.steps[syn.Flow] = b.step; {
	case b.unseen:
		return nil
	case b.step == spec.StepReset || b.step == spec.StepUnreachable:
		s.steps[syn.Flow], syn.Refusal = spec.StepDropped, b.step
		logged = append(logged, syn)
	case b.step != spec.StepComplete && (real || banned) && !b.acksOnly:
		s.repeats = append(s.repeats, repeatedSighting{time.Now().Add(time.Second), syn})
	}
	return logged
}

func (p *wirePort) Steps(flows []spec.Flow) (steps []spec.Step, _ error) {
	if !p.pass() {
		return nil, errGone
	}
	for _, f := range flows {
		step, known := p.sampler.steps[f]
		if !known {
			step = spec.StepComplete
		}
		steps = append(steps, step)
	}
	return steps, nil
}

// Questions are those of a gateway that asks every two seconds.
func (p *wirePort) Questions() (all []spec.Question) {
	h := &p.node.sim.handshakes
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.asker || time.Since(p.sampler.asked) < 2*time.Second {
		return nil
	}
	p.sampler.asked = time.Now()
	st := p.store.State()
	for _, name := range st.ServiceNames() {
		all = append(all, spec.Question{About: st.Services[name].Address.Addr(), Asker: gatewayAddr, MAC: gatewayMAC, At: time.Now()})
	}
	return all
}

func (p *wirePort) GatewayOf(spec.Address) netip.Addr { return gatewayAddr }

func (p *wirePort) Listening(netip.Addr) (queued map[uint16]int, _ error) {
	if p.OpenConnections(modelServer) != nil {
		queued = map[uint16]int{80: 0}
	}
	p.node.sim.handshakes.change(func(h *handshakeModel) {
		if slices.ContainsFunc(h.blocked[p.node.i], func(b *blockage) bool { return b.queued }) {
			queued = map[uint16]int{80: 128}
		}
	})
	return queued, nil
}

func (p *wirePort) TestClient(spec.Address) (spec.TestClient, error) {
	return spec.TestClient{Addr: netip.AddrFrom4([4]byte{192, 0, 2, byte(100 + p.node.i)}), MAC: spec.NodeMAC{2, 1, 0, 0, 0, byte(p.node.i)}}, nil
}

func (p *wirePort) ExpectHandshake(_ spec.Address, client netip.AddrPort) error {
	if !p.pass() {
		return errGone
	}
	p.node.sim.handshakes.change(func(h *handshakeModel) {
		if h.expected == nil {
			h.expected = map[uint16]*node{}
		}
		h.expected[client.Port()] = p.node
	})
	return nil
}

// TestHandshake takes as long as the real one if it fails.
func (p *wirePort) TestHandshake(a spec.Address, test spec.HandshakeTest) (spec.Step, error) {
	if !p.pass() {
		return "", errGone
	}
	sim, step := p.node.sim, spec.StepComplete
	var to *node
	refused := false
	sim.handshakes.change(func(h *handshakeModel) {
		to = h.expected[test.From]
		refused = h.refusesTests[to.i]
		if h.tests++; test.Whole {
			h.wholes++
		}
		for _, b := range h.blocked[to.i] {
			switch {
			case b.routed, b.acksOnly && !test.Whole:
			case b.acksOnly, b.step == spec.StepReset, b.step == spec.StepUnreachable:
				step = b.step
			default:
				step = spec.StepNoReply
			}
		}
	})
	// The kernel logs a SYN also if its reply is lost. Of the repeated SYNs it answers one in 500 ms.
	const mostReplies = 2
	arrived, passes := 0, false
	for try := 0; try < 3 && arrived < mostReplies && !passes; try++ {
		if sim.lan.carries(sim, p.node.i, to.i) {
			arrived++
			passes = sim.lan.carries(sim, to.i, p.node.i)
		}
	}
	admits := sim.checker.leaseLeft(to.i) > 0 && !refused
	if !admits || !passes {
		step = spec.StepNoReply
	}
	if admits && arrived > 0 {
		sim.handshakes.change(func(h *handshakeModel) {
			if !slices.ContainsFunc(h.blocked[to.i], func(b *blockage) bool { return b.unseen }) {
				h.testSYNs[to.i] = append(h.testSYNs[to.i], spec.Sighting{Protocol: spec.TCP, Server: netip.AddrPortFrom(a.Addr, test.Port), Test: true})
			}
		})
	}
	if (step == spec.StepNoReply || step == spec.StepNoACK) && !p.sleep(450*time.Millisecond) {
		return "", errGone
	}
	return step, nil
}

// The model samples only TCP, so it has no test datagrams.

func (*wirePort) SendTestDatagram(spec.Address, spec.HandshakeTest) error { return errGone }

func (*wirePort) TestDatagramPassed(spec.Address, netip.AddrPort) (bool, error) {
	return false, errGone
}
