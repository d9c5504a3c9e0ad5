package beacon

import (
	"net/netip"
	"time"

	"earshot/coordinator/protocol"
)

// A beacon shows that an agent runs and that its frames leave. The node's connections also need frames to arrive. So
// each beacon reports a stall: for how long nothing has reached the sender. That time counts against the sender's grace
// (G3).

// A contact is the record of the beacons to one virtual IP. It includes failed nodes, and needs no map in the kernel.
type contact struct {
	sendsSince, sent time.Time        // this node has sent without a break between these times
	heard            time.Time        // the last beacon of any other node
	stalls           map[string]stall // by server id
}

// A stall is what a node's last beacon has reported.
type stall struct {
	lasts      time.Duration
	reportedAt time.Time
	by         Mark
}

// contactAt returns the contact of an address. The caller holds the lock.
func (bus *Bus) contactAt(address netip.Addr) *contact {
	if bus.contacts[address] == nil {
		bus.contacts[address] = &contact{stalls: map[string]stall{}}
	}
	return bus.contacts[address]
}

func (c *contact) sends(now time.Time, pace Pace) bool { return now.Sub(c.sent) < pace.Window() }
func (c *contact) hears(now time.Time, pace Pace) bool { return now.Sub(c.heard) < pace.Window() }

func (c *contact) noteSent(now time.Time, pace Pace) {
	if !c.sends(now, pace) {
		c.sendsSince = now
	}
	c.sent = now
}

// hear records a beacon if it is its sender's newest to this address. Beacons to other addresses may overtake it.
func (c *contact) hear(now time.Time, b Beacon) {
	if !b.Newer(c.stalls[b.Server].by) {
		return
	}
	c.heard = now
	c.stalls[b.Server] = stall{b.stalled, now, b.Mark}
}

// ownStall is for how long this node has heard no peer. A few lost beacons are no stall, and neither is the time in
// which this node's agent stood still.
func (c *contact) ownStall(now time.Time, pace Pace) time.Duration {
	deaf := now.Sub(protocol.Latest(c.heard, c.sendsSince))
	if deaf < pace.Suspect() {
		return 0
	}
	return deaf
}

// stallOf is the stall of a peer. It counts only for as long as this node has been sending beacons for the peer to
// hear.
func (c *contact) stallOf(now time.Time, server string, pace Pace) time.Duration {
	s := c.stalls[server]
	if !c.sends(now, pace) || now.Sub(s.reportedAt) >= pace.Window() {
		return 0
	}
	return min(s.lasts, now.Sub(c.sendsSince))
}

// Stalled is for how long nothing has reached a node's connections to a virtual IP, by that node's own beacons.
func (bus *Bus) Stalled(serverID string, at netip.Addr) time.Duration {
	bus.pollOnce()
	bus.mu.Lock()
	defer bus.mu.Unlock()
	return bus.contactAt(at).stallOf(time.Now(), serverID, bus.pace)
}

// HearsAny reports whether beacons of any other node arrive at a virtual IP, even of a failed node.
func (bus *Bus) HearsAny(at netip.Addr) bool {
	bus.mu.Lock()
	defer bus.mu.Unlock()
	return bus.contactAt(at).hears(time.Now(), bus.pace)
}
