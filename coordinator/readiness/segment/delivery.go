package segment

import "time"

// Beacons bypass the node's firewall. So when only beacons still pass between the node and its peers, the node watches
// whether its clients' TCP segments reach their sockets.

// delivery is what the watch over segments has found on a path.
type delivery struct {
	watched bool
	leased  bool // without a lease, Earshot's own rules drop the connections that have no grace
	// Segments were dropped at both times, and none has passed since the first.
	first, last time.Time
}

// note records one look.
func (d *delivery) note(now time.Time, delivered, dropped bool) {
	d.watched = true
	switch {
	case delivered:
		d.last = time.Time{}
	case dropped && now.Sub(d.last) > dropsApart:
		d.first, d.last = now, now
	case dropped:
		d.last = now
	}
}

// dropsApart is the time after which a drop counts as another fault.
const dropsApart = 15 * time.Second

// undoTime lets a firewall finish loading, or iptables-apply undo it. The connections are whole then.
const undoTime = 10 * time.Second

// stall is for how long beyond undoTime the node has dropped all segments, if it still does. Its beacons report that
// time, so that they do not renew its grace for ever (G3).
func (d delivery) stall(now time.Time, pace pace) time.Duration {
	if now.Sub(d.last) >= pace.Window() {
		return 0
	}
	return max(now.Sub(d.first)-undoTime, 0)
}

// watchDelivery takes one look at the delivery of segments. It does so only while the node hears a peer's beacons, and
// either has no lease or has no living peer in its state.
func (m *Monitor) watchDelivery(p *path) {
	leased := m.HasLease()
	hearsPeer := m.Bus.HearsAny(p.Addr)
	m.mu.Lock()
	wanted := hearsPeer && (!leased || len(m.peers) == 0)
	m.mu.Unlock()
	if !wanted || leased && !p.delivery.leased {
		m.unwatchDelivery(p)
	}
	if !wanted {
		return
	}
	delivered, dropped, err := m.Network.WatchDelivery(p.Address, p.addresses)
	if err != nil {
		m.Log.Debug("cannot watch the open connections", "address", p.Addr, "error", err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	p.delivery.leased = leased
	p.delivery.note(time.Now(), delivered, dropped)
}

func (m *Monitor) unwatchDelivery(p *path) {
	if !p.delivery.watched {
		return
	}
	_, _, _ = m.Network.WatchDelivery(p.Address, nil) // that cannot fail
	m.mu.Lock()
	defer m.mu.Unlock()
	p.delivery = delivery{}
}

// Failing reports that this node has a lease, but drops the segments of its open connections. The survivor then lets
// the peer serve (S21).
func (m *Monitor) Failing() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, p := range m.paths {
		if p.delivery.leased && time.Since(p.delivery.last) < m.pace.Window() {
			return true
		}
	}
	return false
}
