package sim

import (
	"net/netip"
	"slices"
	"sync"
	"time"

	"earshot/hashmode"
	"earshot/nft/spec"
)

// unicastFabric brings the clients' frames to the nodes in mac_mode unicast. The clients are behind a router,
// which has one MAC for each address, and the kernels relay as the rules of package nft do. In other runs
// every frame reaches every node, and the fabric does nothing.
type unicastFabric struct {
	sim *simCluster

	mu       sync.Mutex
	kernels  [mostNodes]relayKernel
	neighbor map[string]destination // the router's, by service; each has an address of its own
	frozen   bool                   // the router keeps what it has, as with a static entry
	hidden   [mostNodes]uint64      // the buckets whose frames do not reach a node
	// exact: no frame may be lost that a node would answer. That holds for planned changes.
	exact bool
	// without names a rule that the kernels or the network do not follow.
	without string
}

// relayKernel is what a kernel needs to relay.
type relayKernel struct {
	rules    map[string]spec.Service
	cards    byte // how often its MAC has changed
	restarts bool // its lease is a restart lease
}

// destination is a node's MAC, or clusterMAC.
type destination = spec.NodeMAC

var clusterMAC = destination{1}

// firstBucket is where a service begins in a mask.
var firstBucket = map[string]int{"web": 0, "dns": webBuckets}

// neighborLasts is the time after which the router asks for an address again.
const neighborLasts = 30 * time.Second

// change changes the fabric, and tells the checker which frames reach which node from now on.
func (f *unicastFabric) change(do func()) {
	if !f.sim.unicast {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	do()
	var heard [mostNodes]uint64
	view := f.view()
	for service, first := range firstBucket {
		if f.neighbor[service] == (destination{}) {
			f.resolve(view, service)
		}
		for b := range setOf(service, everything).All() {
			for _, i := range f.route(view, service, b) {
				heard[i] |= 1 << (first + int(b))
			}
		}
	}
	for _, n := range view.nodes {
		hidden := everything &^ heard[n.i]
		if lost := hidden & f.kernels[n.i].answers(); f.exact && lost != 0 && view.leased[n.i] {
			f.sim.checker.fail("the frames of buckets %016x do not reach %s, which answers them", lost, n.name)
		}
		if hidden != f.hidden[n.i] {
			f.hidden[n.i] = hidden
			f.sim.checker.update(n.i, func(o *opening) { o.hidden = hidden })
		}
	}
}

func (f *unicastFabric) refresh() { f.change(func() {}) }

// answers are the buckets in which the kernel answers some flows without a question.
func (k relayKernel) answers() (mask uint64) {
	for name, s := range k.rules {
		for b := range hashmode.UnionOf(s.Own, s.TakenOver, s.Draining).All() {
			mask |= 1 << (firstBucket[name] + int(b))
		}
	}
	return mask
}

// fabricView is the network at one moment.
type fabricView struct {
	nodes  []*node
	leased [mostNodes]bool
	ports  [mostNodes]switchPort
	passes [mostNodes][mostNodes]bool
	strict bool
}

func (f *unicastFabric) view() *fabricView {
	sim := f.sim
	v := &fabricView{nodes: sim.all()}
	for _, n := range v.nodes {
		v.leased[n.i] = sim.checker.leaseLeft(n.i) > 0
	}
	sim.lan.mu.Lock()
	defer sim.lan.mu.Unlock()
	v.ports, v.strict = sim.lan.ports, sim.lan.strict
	for _, from := range v.nodes {
		for _, to := range v.nodes {
			a, b := v.ports[from.i], v.ports[to.i]
			v.passes[from.i][to.i] = !a.noCarrier && !b.noCarrier && a.reaches(b) && sim.lan.isolated[from.i][to.i] == 0
		}
	}
	return v
}

func (p switchPort) getsClients() bool { return !p.noCarrier && p.wrongVLAN+p.deaf == 0 }

// mac is that of a node's interface. The caller holds the lock.
func (f *unicastFabric) mac(i int) spec.NodeMAC {
	return spec.NodeMAC{2, 0, 0, 0, f.kernels[i].cards, byte(i + 1)}
}

func (f *unicastFabric) macOf(n *node) spec.NodeMAC {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.mac(n.i)
}

// route lists the nodes that get a client's frame. The caller holds the lock.
func (f *unicastFabric) route(v *fabricView, service string, b hashmode.Bucket) (nodes []int) {
	to := f.neighbor[service]
	for _, n := range v.nodes {
		switch {
		case !v.ports[n.i].getsClients():
		case to == clusterMAC && !v.strict:
			nodes = append(nodes, n.i)
		case to == f.mac(n.i):
			nodes = f.relay(v, n.i, service, b, 0)
		}
	}
	return nodes
}

// relay is what a kernel does with a frame to its own MAC, which has been relayed so often before.
func (f *unicastFabric) relay(v *fabricView, i int, service string, b hashmode.Bucket, hops int) (nodes []int) {
	k := f.kernels[i]
	r := k.rules[service].Relay
	switch {
	case hops > 1:
		f.sim.checker.fail("a frame of %s/%d was relayed twice", service, b)
		return nil
	case !r.On(), hops > 0 && f.without != "U2":
		return []int{i}
	}
	targets := append([]spec.NodeMAC{r.Self}, r.Peers...)
	if v.leased[i] && !k.restarts || f.without == "U3" {
		for mac, sole := range r.Sole {
			if sole.Has(b) {
				targets = []spec.NodeMAC{mac}
			}
		}
	}
	for _, n := range v.nodes {
		switch {
		case n.i == i && slices.Contains(targets, r.Self):
			nodes = append(nodes, i)
		case n.i != i && v.passes[i][n.i] && slices.Contains(targets, f.mac(n.i)):
			nodes = append(nodes, f.relay(v, n.i, service, b, hops+1)...)
		}
	}
	return nodes
}

// resolve has the router ask for an address. The caller holds the lock.
func (f *unicastFabric) resolve(v *fabricView, service string) {
	for _, n := range v.nodes {
		if s, has := f.kernels[n.i].rules[service]; has && v.leased[n.i] {
			f.tell(v.ports[n.i], n, s)
		}
	}
}

// tell has a node tell the router its MAC for an address, if that is its job. The caller holds the lock.
func (f *unicastFabric) tell(port switchPort, n *node, s spec.Service) {
	to := clusterMAC
	if s.Relay.Unicast {
		to = s.Relay.Self
	}
	mine := !s.Relay.Unicast || s.Relay.Entry || f.without == "U7"
	if mine && !f.frozen && !port.noCarrier && port.wrongVLAN+port.mute == 0 && f.neighbor[s.Name] != to {
		f.neighbor[s.Name] = to
		f.sim.log.note(n, "the router has %s for %s", to, s.Name)
	}
}

// run lets the router's entries age until the run ends.
func (f *unicastFabric) run() {
	for wait(neighborLasts, f.sim.ended) == nil {
		f.change(func() {
			for service := range firstBucket {
				f.resolve(f.view(), service)
			}
		})
	}
}

// receivers reports which nodes get a packet.
func (f *unicastFabric) receivers(p packet) func(*node) bool {
	if !f.sim.unicast {
		return func(*node) bool { return true }
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	nodes := f.route(f.view(), p.service, p.bucket)
	return func(n *node) bool { return slices.Contains(nodes, n.i) }
}

// getsFrames reports whether any client's frame reaches a node.
func (f *unicastFabric) getsFrames(n *node) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.hidden[n.i] != everything
}

// follow gives a kernel its rules.
func (f *unicastFabric) follow(n *node, rs spec.Ruleset) {
	f.change(func() {
		rules := map[string]spec.Service{}
		for _, s := range rs.Services {
			if err := s.Check(); err != nil {
				f.sim.checker.fail("%s: %v", n.name, err)
			}
			s.Relay = f.distort(n, s)
			rules[s.Name] = s
		}
		f.kernels[n.i].rules = rules
	})
}

// distort is the relay of a kernel that lacks a rule. The caller holds the lock.
func (f *unicastFabric) distort(n *node, s spec.Service) spec.Relay {
	r, before := s.Relay, f.kernels[n.i].rules[s.Name].Relay
	switch f.without {
	case "U1": // a bucket goes to its owner alone
		r.Sole = map[spec.NodeMAC]hashmode.Set{}
		for run := range n.running().store.State().Services[s.Name].Map.Runs() {
			mac := f.mac(int(run.Owner[1] - '1'))
			r.Sole[mac] = r.Sole[mac].Union(hashmode.Range(run.First, run.Last))
		}
	case "U4": // the others go on although this node relays by its old map
		if f.exact {
			r.Sole = before.Sole
		}
	case "U9":
		if !r.Unicast {
			r = spec.Relay{}
		}
	}
	return r
}

func (k kernelPort) NodeMAC(string) (spec.NodeMAC, error) {
	return k.node().sim.fabric.macOf(k.node()), nil
}

func (k kernelPort) Announce(services []spec.Service) error {
	n := k.node()
	f := &n.sim.fabric
	if !n.sim.unicast || !k.pass() || n.sim.lan.isApart(n.i) {
		return nil
	}
	f.change(func() {
		for _, s := range services {
			if f.without == "U5" { // the entry never changes
				s.Relay.Entry = s.Relay.Self == f.neighbor[s.Name]
			}
			if f.without != "U6" {
				f.tell(f.view().ports[n.i], n, s)
			}
		}
	})
	return nil
}

// addressed reports whether a beacon for an address is sent to a node, and the switch delivers it.
func (f *unicastFabric) addressed(a spec.Address, to *node) bool {
	if !f.sim.unicast {
		return true
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if r := a.Relay(); r.Unicast && f.without != "U8" {
		return slices.Contains(r.Peers, f.mac(to.i))
	}
	f.sim.lan.mu.Lock()
	defer f.sim.lan.mu.Unlock()
	return !f.sim.lan.strict
}

func (f *unicastFabric) lacks(rule string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.without == rule
}

func (p *wirePort) SendRelayTest(a spec.Address, message []byte) error {
	return p.sendRelayTest(a, message, true)
}

func (p *wirePort) SendShortRelayTest(a spec.Address, message []byte) error {
	return p.sendRelayTest(a, message, false)
}

func (p *wirePort) sendRelayTest(a spec.Address, message []byte, full bool) error {
	if !p.runs() {
		return errGone
	}
	sim := p.node.sim
	for _, to := range sim.all() {
		if full && !sim.lan.fits(p.node, to) {
			continue
		}
		if slices.Contains(a.Relay().Peers, sim.fabric.macOf(to)) && (sim.lan.carries(sim, p.node.i, to.i) || sim.fabric.lacks("U10")) {
			time.AfterFunc(sim.random.around(latency), func() {
				if q := to.running(); q != nil && q.wire != nil {
					q.wire.mu.Lock()
					defer q.wire.mu.Unlock()
					q.wire.tests = append(q.wire.tests[max(len(q.wire.tests)-1023, 0):], message)
				}
			})
		}
	}
	return nil
}

// RelayTests is called under a lock, so it must not wait.
func (p *wirePort) RelayTests() [][]byte {
	p.mu.Lock()
	defer p.mu.Unlock()
	all := p.tests
	p.tests = nil
	return all
}

// entry is the entry of the service web by the leader's state.
func (sim *simCluster) entry() *node {
	name := sim.leader().running().store.State().Entries()[netip.MustParseAddr("192.0.2.20")]
	return sim.all()[slices.IndexFunc(sim.all(), func(n *node) bool { return n.name == name })]
}
