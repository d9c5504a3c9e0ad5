package segment

import "time"

// Beacons pass the node's firewall. So when they are all that is left between it and its peers, the node watches whether
// its clients' segments reach their sockets.

// delivery is what that watch has found on a path.
type delivery struct {
	watched bool
	last    time.Time // segments were dropped then, and none has passed since
}

// note takes in one look.
func (d *delivery) note(now time.Time, delivered, dropped bool) {
	d.watched = true
	switch {
	case delivered:
		d.last = time.Time{}
	case dropped:
		d.last = now
	}
}

// watchDelivery takes one look, while this node has all clients although it hears a peer.
func (m *Monitor) watchDelivery(p *path) {
	leased := m.Answers()
	m.mu.Lock()
	wanted := m.contactAt(p.Addr).hears(time.Now(), m.pace) && leased && len(m.peers) == 0
	m.mu.Unlock()
	if !wanted {
		m.unwatchDelivery(p)
		return
	}
	delivered, dropped, err := m.Network.WatchDelivery(p.Address, p.addresses)
	if err != nil {
		m.Log.Debug("cannot watch the open connections", "address", p.Addr, "error", err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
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

// DropsConnections reports that this node drops the segments of its open connections (rule S21).
func (m *Monitor) DropsConnections() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, p := range m.paths {
		if time.Since(p.delivery.last) < m.pace.window() {
			return true
		}
	}
	return false
}
