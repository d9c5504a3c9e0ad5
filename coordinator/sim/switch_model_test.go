package sim

import (
	"slices"
	"time"
)

// A switch that reboots cuts all nodes off at once, and its ports open at different times. No machine fails.

// A switchReboot says how that goes.
type switchReboot struct {
	carrier bool // the ports lose it. Otherwise they are blocked, as in spanning tree or behind a hypervisor's bridge
	// management: the agents talk over another network, which stays.
	management bool
	// together are nodes on one hypervisor or access switch, which go on hearing each other.
	together []*node
	// opens is how long after the others' the port of each node opens, and uplink the same for that of the clients.
	opens  [mostNodes]time.Duration
	uplink time.Duration
	// guests are the nodes that have a client beside them, on their side of the port.
	guests []*node
	// sendsFirst is for how long each port only sends before it opens.
	sendsFirst time.Duration
}

// begin returns what opens the ports. The fault lasts until the last of them is open.
func (r switchReboot) begin(sim *simCluster) (open func()) {
	sim.setGuests(r.guests, 1)
	if r.management { // a quorum stays, and may hear of the active node's fault before the others'
		sim.ports.outvoteAll()
	}
	if r.carrier && r.management && len(r.together) > 0 { // a limit of G3: see "A grace runs only while clients can reach the node"
		sim.ports.disturb()
	}
	var steps []func()
	later := func(d time.Duration, do func()) {
		steps = append(steps, func() {
			sim.active.Add(1)
			sim.after(d, func() {
				do()
				sim.endFault()
			})
		})
	}
	last := r.uplink
	for _, n := range sim.all() {
		sends, receives := r.closePort(sim, n)
		later(r.opens[n.i], sends)
		later(r.opens[n.i]+r.sendsFirst, receives)
		last = max(last, r.opens[n.i]+r.sendsFirst)
	}
	later(r.uplink, deadUplink(sim, nil, 0))
	later(last, func() { sim.setGuests(r.guests, -1) })
	return func() {
		for _, step := range steps {
			step()
		}
	}
}

// closePort returns what opens each direction of a node's port. Nodes that are together have only the uplink to lose.
func (r switchReboot) closePort(sim *simCluster, n *node) (sends, receives func()) {
	if slices.Contains(r.together, n) {
		return func() {}, func() {}
	}
	speak, hear, link := sendsNothing(sim, n, 0), getsNothing(sim, n, 0), func() {}
	if r.carrier {
		setLink := func(by int) {
			sim.lan.change(func(lan *clientLAN) { lan.unplugged[n.i] += by })
			n.kernel.setNoCarrier(sim.lan.isUnplugged(n))
		}
		setLink(1)
		link = func() { setLink(-1) }
	}
	connect, beacons := func() {}, func() {}
	if !r.management {
		connect = cutOff(sim, n, 0)
		beacons = sim.onLinks(n, func(o *node, by int) { sim.lan.change(func(lan *clientLAN) { lan.cut[o.i][n.i] += by }) })
	}
	sends = func() {
		link()
		speak()
	}
	receives = func() {
		hear()
		beacons()
		connect()
	}
	return sends, receives
}

func (sim *simCluster) setGuests(beside []*node, by int) {
	sim.lan.change(func(lan *clientLAN) {
		for _, n := range beside {
			lan.guests[n.i] += by
		}
	})
	for _, n := range beside {
		sim.ports.noteGuest(sim.all(), n, sim.lan.hasGuest(n))
	}
}

// hasGuest reports whether a client sends to the node from its own side of the port.
func (lan *clientLAN) hasGuest(n *node) bool {
	lan.mu.Lock()
	defer lan.mu.Unlock()
	return lan.guests[n.i] > 0
}

const switchReboots = "switch reboots"

// rebootSwitch is a random one.
func rebootSwitch(sim *simCluster, victim *node, length time.Duration) func() {
	random := sim.faultRandom
	r := switchReboot{carrier: random.chance(0.3), management: random.chance(0.3)}
	spread := []time.Duration{0, sim.timing.Lease, 4 * time.Second}[random.below(3)]
	for _, n := range sim.all() {
		r.opens[n.i] = random.upTo(spread + 1)
		if !r.carrier && random.chance(0.3) {
			r.guests = append(r.guests, n)
		}
	}
	r.uplink = random.upTo(spread + 1)
	if random.chance(0.2) {
		r.together = sim.allBut(victim)
	}
	if random.chance(0.2) {
		r.sendsFirst = random.upTo(2 * sim.timing.Lease)
	}
	sim.log.note(victim, "carrier lost %v, management network %v, %d together, %d guests, ports after %v, uplink after %v, sending first for %v",
		r.carrier, r.management, len(r.together), len(r.guests), r.opens[:len(sim.all())], r.uplink, r.sendsFirst)
	return r.begin(sim)
}
