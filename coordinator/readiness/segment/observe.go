package segment

import (
	"time"

	"earshot/nft/spec"
)

// watch looks for clients and gateway as long as beacons between this node and a peer are lost, a grace runs, or
// this node's claim is unconfirmed.
func (m *Monitor) watch(p *path, peers []peer, unconfirmed bool) {
	troubled, inGrace := m.troubled(p, peers), m.followGrace(p, unconfirmed)
	wanted := troubled || inGrace
	// Traffic from before a fault would wrongly show that clients reach this node.
	newFault := troubled && !p.troubled
	p.troubled = troubled
	if (!wanted || newFault) && !p.outside.polled.IsZero() {
		m.unwatch(p)
	}
	if !wanted {
		return
	}
	began := time.Now()
	got, err := m.lookOutside(p, inGrace)
	if err != nil {
		m.Log.Debug("cannot watch for client traffic", "address", p.Addr, "error", err)
		m.unwatch(p)
		got = spec.Outside{Partial: true}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if inGrace {
		m.noteContact(p, got)
	}
	if p.Single() { // clients come to the active node alone, so they say nothing about the others (N2)
		got.Clients = false
	}
	if err == nil {
		p.outside.note(began, time.Now(), got)
	}
}

// followGrace reports whether a grace runs, and forgets what was seen during an earlier grace.
func (m *Monitor) followGrace(p *path, unconfirmed bool) (runs bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	runs = unconfirmed || time.Since(p.contactAsked) < m.pace.Window()
	if !runs {
		p.clientContact = clientContact{regained: p.clientContact.regained}
	}
	return runs
}

// lookOutside looks for clients and the gateway. The clients of an address with one active node matter only to a grace.
func (m *Monitor) lookOutside(p *path, inGrace bool) (got spec.Outside, err error) {
	if !p.Single() {
		return m.Network.Watch(p.Address)
	}
	if p.outside.polled.IsZero() {
		// A reply from before the fault must not count. The whole network shares one probe, so another path may have
		// started it.
		m.Network.Unwatch(p.Address)
		p.gateway.probing = false
	}
	if inGrace {
		got, err = m.Network.Watch(p.Address)
	} else {
		got.Gateway, err = m.Network.Gateway(p.Address)
	}
	got.Partial = true // a standby sees few of them
	return got, err
}

func (m *Monitor) unwatch(p *path) {
	if p.outside.polled.IsZero() && !p.gateway.probing {
		return
	}
	m.Network.Unwatch(p.Address)
	p.gateway.probing = false
	m.mu.Lock()
	defer m.mu.Unlock()
	p.outside = outside{}
}

// troubled reports whether a peer that tests the path is not heard, or does not hear this node.
func (m *Monitor) troubled(p *path, peers []peer) bool {
	now := time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, other := range peers {
		if r, tests := other.report.Paths[p.Addr]; tests && (!m.hears(now, p, other.name) || !r.hears(m.Node)) {
			return true
		}
	}
	return false
}

// hears reports whether a peer's beacons come, or are not due yet. The caller holds the lock.
func (m *Monitor) hears(now time.Time, p *path, node string) bool {
	of := m.peers[node]
	return of != nil && now.Sub(p.silentSince(node, of)) < m.pace.Suspect()
}
