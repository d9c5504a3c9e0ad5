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
func (r switchReboot) begin(w *world) (open func()) {
	w.setGuests(r.guests, 1)
	if r.management { // a quorum stays, and may hear of the active node's fault before the others'
		w.site.outvoteAll()
	}
	var steps []func()
	later := func(d time.Duration, do func()) {
		steps = append(steps, func() {
			w.active.Add(1)
			w.after(d, func() {
				do()
				w.endFault()
			})
		})
	}
	last := r.uplink
	for _, n := range w.all() {
		sends, receives := r.closePort(w, n)
		later(r.opens[n.i], sends)
		later(r.opens[n.i]+r.sendsFirst, receives)
		last = max(last, r.opens[n.i]+r.sendsFirst)
	}
	later(r.uplink, deadUplink(w, nil, 0))
	later(last, func() { w.setGuests(r.guests, -1) })
	return func() {
		for _, step := range steps {
			step()
		}
	}
}

// closePort returns what opens each direction of a node's port. Nodes that are together have only the uplink to lose.
func (r switchReboot) closePort(w *world, n *node) (sends, receives func()) {
	if slices.Contains(r.together, n) {
		return func() {}, func() {}
	}
	speak, hear, link := sendsNothing(w, n, 0), getsNothing(w, n, 0), func() {}
	if r.carrier {
		setLink := func(by int) {
			w.air.change(func(a *air) { a.unplugged[n.i] += by })
			n.kernel.setNoCarrier(w.air.isUnplugged(n))
		}
		setLink(1)
		link = func() { setLink(-1) }
	}
	connect, beacons := func() {}, func() {}
	if !r.management {
		connect = cutOff(w, n, 0)
		beacons = w.onLinks(n, func(o *node, by int) { w.air.change(func(a *air) { a.cut[o.i][n.i] += by }) })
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

func (w *world) setGuests(beside []*node, by int) {
	w.air.change(func(a *air) {
		for _, n := range beside {
			a.guests[n.i] += by
		}
	})
	for _, n := range beside {
		w.site.noteGuest(w.all(), n, w.air.hasGuest(n))
	}
}

// hasGuest reports whether a client sends to the node from its own side of the port.
func (a *air) hasGuest(n *node) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.guests[n.i] > 0
}

const switchReboots = "switch reboots"

// rebootSwitch is a random one.
func rebootSwitch(w *world, victim *node, length time.Duration) func() {
	random := w.faultRandom
	r := switchReboot{carrier: random.chance(0.3), management: random.chance(0.3)}
	spread := []time.Duration{0, w.timing.Lease, 4 * time.Second}[random.below(3)]
	for _, n := range w.all() {
		r.opens[n.i] = random.upTo(spread + 1)
		if !r.carrier && random.chance(0.3) {
			r.guests = append(r.guests, n)
		}
	}
	r.uplink = random.upTo(spread + 1)
	if random.chance(0.2) {
		r.together = w.allBut(victim)
	}
	if random.chance(0.2) {
		r.sendsFirst = random.upTo(2 * w.timing.Lease)
	}
	w.log.note(victim, "carrier lost %v, management network %v, %d together, %d guests, ports after %v, uplink after %v, sending first for %v",
		r.carrier, r.management, len(r.together), len(r.guests), r.opens[:len(w.all())], r.uplink, r.sendsFirst)
	return r.begin(w)
}
