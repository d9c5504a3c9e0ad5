package beacon

import (
	"net/netip"
	"time"

	"earshot/coordinator/protocol"
)

// A beacon shows that an agent runs and that its frames leave. Its connections also need the other direction. So each
// beacon says for how long nothing has reached them, and that time counts against the sender's grace (rule G3).

// A contact has the beacons to one address. Unlike a path, it includes failed nodes, and needs no map in the kernel.
type contact struct {
	sendsSince, sent time.Time        // this node has sent without a break from one to the other
	heard            time.Time        // the last beacon of any other node
	stalls           map[string]stall // by server id
}

// A stall is what a node's last beacon has told.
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

// hear orders beacons by their address, because those to another one may overtake them.
func (c *contact) hear(now time.Time, b Beacon) {
	if !b.Newer(c.stalls[b.Server].by) {
		return
	}
	c.heard = now
	c.stalls[b.Server] = stall{b.stalled, now, b.Mark}
}

// ownStall is for how long this node has heard no other one. A few lost beacons are no stall, and neither is the time in
// which its agent stood still.
func (c *contact) ownStall(now time.Time, pace Pace) time.Duration {
	deaf := now.Sub(protocol.Latest(c.heard, c.sendsSince))
	if deaf < pace.Suspect() {
		return 0
	}
	return deaf
}

// stallOf is that of another node. It counts only for as long as this one has given it something to hear.
func (c *contact) stallOf(now time.Time, server string, pace Pace) time.Duration {
	s := c.stalls[server]
	if !c.sends(now, pace) || now.Sub(s.reportedAt) >= pace.Window() {
		return 0
	}
	return min(s.lasts, now.Sub(c.sendsSince))
}

// Stalled is for how long nothing has reached a node's connections to a virtual IP, by that node's own beacons.
func (bus *Bus) Stalled(serverID string, at netip.Addr) time.Duration {
	bus.Poll()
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
