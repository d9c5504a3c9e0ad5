package segment

import (
	"net/netip"
	"slices"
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
	lasts time.Duration
	told  time.Time
	by    mark
}

// contactAt returns the contact of an address. The caller holds the lock.
func (m *Monitor) contactAt(address netip.Addr) *contact {
	if m.contacts[address] == nil {
		m.contacts[address] = &contact{stalls: map[string]stall{}}
	}
	return m.contacts[address]
}

func (c *contact) sends(now time.Time, pace pace) bool { return now.Sub(c.sent) < pace.window() }
func (c *contact) hears(now time.Time, pace pace) bool { return now.Sub(c.heard) < pace.window() }

func (c *contact) noteSent(now time.Time, pace pace) {
	if !c.sends(now, pace) {
		c.sendsSince = now
	}
	c.sent = now
}

// hear orders beacons by their address, because those to another one may overtake them.
func (c *contact) hear(now time.Time, b beacon) {
	if !b.newer(c.stalls[b.server].by) {
		return
	}
	c.heard = now
	c.stalls[b.server] = stall{b.stalled, now, b.mark}
}

// ownStall is for how long this node has heard no other one. A few lost beacons are no stall, and neither is the time in
// which its agent stood still.
func (c *contact) ownStall(now time.Time, pace pace) time.Duration {
	deaf := now.Sub(protocol.Latest(c.heard, c.sendsSince))
	if deaf < pace.suspect() {
		return 0
	}
	return deaf
}

// stallOf is that of another node. It counts only for as long as this one has given it something to hear.
func (c *contact) stallOf(now time.Time, server string, pace pace) time.Duration {
	s := c.stalls[server]
	if !c.sends(now, pace) || now.Sub(s.told) >= pace.window() {
		return 0
	}
	return min(s.lasts, now.Sub(c.sendsSince))
}

// Stalled is for how long nothing has reached a node's connections of a service, by its own beacons.
func (m *Monitor) Stalled(serverID, service string) time.Duration {
	m.read()
	m.mu.Lock()
	defer m.mu.Unlock()
	for address, p := range m.paths {
		if slices.Contains(p.services, service) {
			return m.contactAt(address).stallOf(time.Now(), serverID, m.pace)
		}
	}
	return 0
}
