package sim

import (
	"net/netip"
	"slices"
	"sync"
	"time"

	"earshot/nft/spec"
)

// air is the clients' own network. Unlike network, it loses what it does not deliver.
type air struct {
	mu   sync.Mutex
	cut  [mostNodes][mostNodes]int // how many faults cut one direction
	loss float64                   // the part of the frames that is lost
	lost time.Time                 // when the last one was

	unplugged [mostNodes]int // how many faults have pulled the node's cables

	isolated [mostNodes][mostNodes]int // the same by the switch: both nodes have all clients
	strict   bool                      // the switch carries no cluster MAC
	newMACs  [mostNodes]int            // that the state lacks, so beacons go to the node's old MAC

	apart          [mostNodes]bool // see isApart
	cloneConnected time.Time

	ports   [mostNodes]switchPort
	guests  [mostNodes]int // clients on the node's side of its port
	outside outside
	survive bool // of two nodes, one may claim: then a faulty port is a partition, too
	// agentsTalk: the only fault has left TCP between the nodes whole, so it is no partition.
	agentsTalk bool

	separated [mostNodes][mostNodes]time.Time // when a fault was last between two nodes

	healed  time.Time     // when it last began to carry all frames again
	contact time.Time     // when anything last passed between two nodes
	silence time.Duration // how long ago that was when it healed
}

// change sets the network.
func (a *air) change(f func(*air)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	was := a.broken()
	a.noteSeparations()
	if f(a); was && !a.broken() {
		a.healed = time.Now()
		a.silence = a.healed.Sub(a.contact)
	}
}

// broken reports whether a node does not hear another one. The caller holds the lock.
func (a *air) broken() bool {
	if a.survive && (a.isolated != [mostNodes][mostNodes]int{} || a.newMACs != [mostNodes]int{}) {
		return true
	}
	return a.cut != [mostNodes][mostNodes]int{} || a.survive && slices.ContainsFunc(a.ports[:], switchPort.losesBeacons)
}

// excuses reports whether two nodes may answer one client: each is answered once on its side of a
// broken network, and for a moment after that.
func (a *air) excuses(now time.Time, moment time.Duration) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.agentsTalk {
		return false
	}
	return a.broken() || !a.healed.IsZero() && now.Sub(a.healed) < moment
}

// carries reports whether a frame arrives.
func (a *air) carries(w *world, from, to int) bool {
	if a.isApart(from) || a.isApart(to) {
		return false
	}
	a.mu.Lock()
	cut, loss := a.cut[from][to]+a.isolated[from][to] > 0 || w.apart || !a.ports[from].reaches(a.ports[to]), a.loss
	a.mu.Unlock()
	if !cut && loss > 0 && w.random.chance(loss) {
		a.change(func(a *air) { a.lost = time.Now() })
		return false
	}
	if !cut {
		a.noteContact()
	}
	return !cut
}

// wirePort is a process's socket in that network.
type wirePort struct {
	*process
	news chan struct{}

	mu       sync.Mutex
	waiting  [][]byte
	tests    [][]byte // of the relay path
	answered bool
	starved  time.Duration
	watched  map[netip.Addr]time.Time // since when
	probe    gatewayProbe
	watches  bool // for clients
	listens  bool // on the node's interface

	sampler sampler // only the watch over handshakes uses it
}

// others are the running processes that a frame of this one reaches.
func (p *wirePort) reach(do func(to *node)) {
	w := p.node.world
	for _, to := range w.onNetwork() {
		if to != p.node && w.air.carries(w, p.node.i, to.i) {
			w.after(w.random.around(latency), func() { do(to) })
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
func (a *air) fits(from, to *node) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.ports[from.i].smallMTU+a.ports[to.i].smallMTU == 0
}

func (p *wirePort) sendBeacon(addresses []spec.Address, message []byte, full bool) error {
	if !p.runs() {
		return errGone
	}
	if p.node.world.air.isUnplugged(p.node) {
		return errNoCarrier
	}
	if !p.open() || addresses[0].Interface != p.node.ifname() {
		return spec.NoInterface(addresses[0].Interface)
	}
	p.reach(func(to *node) {
		if full && !p.node.world.air.fits(p.node, to) {
			return
		}
		if q := to.running(); q != nil && q.wire != nil && q.wire.open() && p.node.world.fabric.addressed(addresses[0], to) {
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
	w := p.node.world
	p.reach(func(to *node) {
		if w.checker.leaseLeft(to.i) > 0 && w.air.carries(w, to.i, p.node.i) {
			w.after(w.random.around(latency), func() { p.receive(func() { p.answered = true }) })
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
