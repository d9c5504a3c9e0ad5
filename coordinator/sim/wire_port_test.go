package sim

import (
	"net/netip"
	"slices"
	"sync"
	"time"

	"earshot/nft/spec"
)

// clientLAN is the clients' own network. Unlike network, it loses what it does not deliver.
type clientLAN struct {
	mu   sync.Mutex
	cut  [mostNodes][mostNodes]int // how many faults cut one direction
	loss float64                   // the part of the frames that is lost
	lost time.Time                 // when the last one was

	unplugged [mostNodes]int // how many faults have pulled the node's cables

	isolated [mostNodes][mostNodes]int // the same by the switch: both nodes have all clients
	strict   bool                      // the switch carries no cluster MAC
	newMACs  [mostNodes][mostNodes]int // of the first node, that the second lacks: its beacons go to the old MAC

	apart          [mostNodes]bool // see isApart
	cloneConnected time.Time

	ports    [mostNodes]switchPort
	filtered [mostNodes]time.Time // when a port last dropped the cluster MAC
	guests   [mostNodes]int       // clients on the node's side of its port
	env      lanEnvironment
	survive  bool // of two nodes, one may claim: then a faulty port is a partition, too
	// agentsTalk: the only fault has left TCP between the nodes whole, so it is no partition.
	agentsTalk bool

	separated [mostNodes][mostNodes]time.Time // when a fault was last between two nodes

	healed  time.Time     // when it last began to carry all frames again
	contact time.Time     // when anything last passed between two nodes
	silence time.Duration // how long ago that was when it healed
}

// change sets the network.
func (lan *clientLAN) change(f func(*clientLAN)) {
	lan.mu.Lock()
	defer lan.mu.Unlock()
	was := lan.broken()
	lan.noteSeparations()
	if f(lan); was && !lan.broken() {
		lan.healed = time.Now()
		lan.silence = lan.healed.Sub(lan.contact)
	}
}

// broken reports whether a node does not hear another one. The caller holds the lock.
func (lan *clientLAN) broken() bool {
	if lan.survive && (lan.isolated != [mostNodes][mostNodes]int{} || lan.newMACs != [mostNodes][mostNodes]int{}) {
		return true
	}
	return lan.cut != [mostNodes][mostNodes]int{} || lan.survive && slices.ContainsFunc(lan.ports[:], switchPort.losesBeacons)
}

// excuses reports whether two nodes may answer one client: each is answered once on its side of a
// broken network, and for a moment after that.
func (lan *clientLAN) excuses(now time.Time, moment time.Duration) bool {
	lan.mu.Lock()
	defer lan.mu.Unlock()
	if lan.agentsTalk {
		return false
	}
	return lan.broken() || !lan.healed.IsZero() && now.Sub(lan.healed) < moment
}

// carries reports whether a frame arrives.
func (lan *clientLAN) carries(sim *simCluster, from, to int) bool {
	if lan.isApart(from) || lan.isApart(to) {
		return false
	}
	lan.mu.Lock()
	cut, loss := lan.cut[from][to]+lan.isolated[from][to] > 0 || sim.apart || !lan.ports[from].reaches(lan.ports[to]), lan.loss
	lan.mu.Unlock()
	if !cut && loss > 0 && sim.random.chance(loss) {
		lan.change(func(lan *clientLAN) { lan.lost = time.Now() })
		return false
	}
	if !cut {
		lan.noteContact()
	}
	return !cut
}

// wirePort is a process's socket in that network.
type wirePort struct {
	*process
	news chan struct{}

	mu        sync.Mutex
	waiting   [][]byte
	tests     [][]byte // of the relay path
	answered  bool
	starved   time.Duration
	watched   map[netip.Addr]time.Time // since when
	probe     gatewayProbe
	watches   bool                                  // for clients
	listens   bool                                  // on the node's interface
	exchanges map[uint64]map[string]spec.TestCounts // the test frames that have come, by nonce and sender

	sampler sampler // only the watch over handshakes uses it
}

// others are the running processes that a frame of this one reaches.
func (p *wirePort) reach(do func(to *node)) {
	sim := p.node.sim
	for _, to := range sim.onNetwork() {
		if to != p.node && sim.lan.carries(sim, p.node.i, to.i) {
			sim.after(sim.random.around(latency), func() { do(to) })
		}
	}
}

func (p *wirePort) SendBeacon(addresses []spec.Address, message []byte) error {
	return p.sendBeacon(addresses, message, false)
}

func (p *wirePort) SendFullBeacon(to spec.Address, message []byte) error {
	return p.sendBeacon([]spec.Address{to}, message, true)
}

// fits reports whether a full-size frame passes between two nodes.
func (lan *clientLAN) fits(from, to *node) bool {
	lan.mu.Lock()
	defer lan.mu.Unlock()
	return lan.ports[from.i].smallMTU+lan.ports[to.i].smallMTU == 0
}

func (p *wirePort) sendBeacon(addresses []spec.Address, message []byte, full bool) error {
	if !p.runs() {
		return errGone
	}
	if p.node.sim.lan.isUnplugged(p.node) {
		return errNoCarrier
	}
	if !p.open() || addresses[0].Interface != p.node.ifname() {
		return spec.NoInterface(addresses[0].Interface)
	}
	p.reach(func(to *node) {
		if full && !p.node.sim.lan.fits(p.node, to) {
			return
		}
		if q := to.running(); q != nil && q.wire != nil && q.wire.open() && p.node.sim.fabric.addressed(addresses[0], to) {
			q.wire.receive(func() {
				q.wire.waiting = append(q.wire.waiting[max(len(q.wire.waiting)-1023, 0):], message)
			})
		}
	})
	return nil
}

func (p *wirePort) receive(f func()) {
	p.mu.Lock()
	f()
	p.mu.Unlock()
	select {
	case p.news <- struct{}{}:
	default:
	}
}

// Beacons is called under a lock, so it must not wait.
func (p *wirePort) Beacons() [][]byte {
	p.mu.Lock()
	defer p.mu.Unlock()
	all := p.waiting
	p.waiting = nil
	return all
}

// AskKernel: a kernel with a lease answers, whatever runs on the node.
func (p *wirePort) AskKernel([]spec.Address) error {
	if !p.pass() {
		return errGone
	}
	sim := p.node.sim
	p.reach(func(to *node) {
		if sim.checker.leaseLeft(to.i) > 0 && sim.lan.carries(sim, to.i, p.node.i) {
			sim.after(sim.random.around(latency), func() { p.receive(func() { p.answered = true }) })
		}
	})
	return nil
}

func (p *wirePort) KernelAnswered() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	answered := p.answered
	p.answered = false
	return answered
}

func (p *wirePort) News() <-chan struct{} { return p.news }
