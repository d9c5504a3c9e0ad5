package segment

import (
	"cmp"
	"slices"
	"time"

	"earshot/coordinator/protocol"
	"earshot/nft/spec"
)

// A node that hears nothing of a peer may be cut off itself, as all nodes are while their switch reboots. The peer's
// clients then reach no other node, and would gain nothing from a reset. So a grace counts only the time in which
// clients can reach the node that counts it (G3).
//
// The gateway's replies are the best sign of that. Clients show less, because a guest on the node's own hypervisor is a
// client, too. Without a gateway, any client counts.

// The gateway may have died with the peer. So it counts as absent after a silence of this length.
const (
	// longestBoot covers the boot of a switch. New connections are served meanwhile.
	longestBoot = 5 * time.Minute
	// longestRoleWait is shorter, because nobody serves a role until its grace is over.
	longestRoleWait = time.Minute
)

// clientContact is what a path has seen of the outside while a grace runs. Its methods read no clock.
type clientContact struct {
	watched time.Time // since when; zero: nothing is watched
	silent  time.Time // since when the gateway does not reply
	clients bool      // a client's frame has come
	shown   bool      // clients can reach this node
	// regained is when shown last became true, if that took longer than contactTimeout.
	regained time.Time
}

// note records one look at the network. gatewayTimeout is the silence after which the gateway counts as absent.
func (r *clientContact) note(now time.Time, got spec.Outside, gatewayTimeout time.Duration, pace pace) {
	r.watched = cmp.Or(r.watched, now)
	r.clients = r.clients || got.Clients
	if got.Gateway == spec.GatewayPending {
		return
	}
	r.silent = cmp.Or(r.silent, now)
	if got.Gateway != spec.GatewaySilent {
		r.silent = time.Time{}
	}
	noGateway := got.Gateway == spec.GatewayNone || !r.silent.IsZero() && now.Sub(r.silent) >= gatewayTimeout
	// A node that cannot see all clients must not wait for one.
	shown := got.Gateway == spec.GatewayAnswers || noGateway && (r.clients || got.Partial)
	late := now.Sub(r.watched) > pace.contactTimeout()
	if shown && !r.shown && late {
		r.regained = now
	}
	r.shown = shown
}

// awaitsClient reports that the gateway and the clients that send have had their time, and nothing has come.
func (r clientContact) awaitsClient(now time.Time, pace pace) bool {
	return !r.shown && !r.watched.IsZero() && now.Sub(r.watched) >= pace.Interval*3/2
}

// contactTimeout is how long a node that is not cut off may take to see a client. Idle clients send nothing until they
// are tickled (K5).
func (p pace) contactTimeout() time.Duration { return p.Window() + p.Interval/2 }

// noteContact records a path's look at the network. A client of any virtual IP in that network counts, because a service
// may have none of its own. The caller holds the lock.
func (m *Monitor) noteContact(p *path, got spec.Outside) {
	got.Clients = got.Clients || m.hasClientsIn(p.network())
	p.clientContact.note(time.Now(), got, m.gatewayTimeout(p), m.pace)
}

// gatewayTimeout is how long a path waits for a silent gateway. The caller holds the lock.
func (m *Monitor) gatewayTimeout(p *path) time.Duration {
	switch {
	case m.gateways[p.network()].absent:
		return 0
	case !p.Single():
		return longestBoot
	case m.hearsAll(p) && m.hasClientsIn(p.network()):
		// The switch works, and hosts on it wait for the role. A standby sees only the clients of other services.
		return 0
	}
	return longestRoleWait
}

// hasClientsIn reports whether a client's frame has come in a network since a grace began. The caller holds the lock.
func (m *Monitor) hasClientsIn(in network) bool {
	for _, p := range m.paths {
		if p.network() == in && p.clientContact.clients {
			return true
		}
	}
	return false
}

// CutOff is when this node may last have been cut off from the clients of a service. The node watches for these clients
// only while CutOff is called several times a second.
func (m *Monitor) CutOff(service string) time.Time {
	rejoined := m.Bus.Rejoined()
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	last := protocol.Latest(rejoined, m.linkBack[service])
	if last.After(now) {
		return now
	}
	for _, p := range m.paths {
		if !slices.Contains(p.services, service) {
			continue
		}
		p.contactAsked = now
		if !p.clientContact.shown {
			return now
		}
		return protocol.Latest(last, p.clientContact.regained)
	}
	return last
}

// noteLinks records which services have no link. They count as cut off until the next step.
func (m *Monitor) noteLinks() {
	for service := range m.state.Services {
		if m.Ready.LinkDown(service) {
			m.mu.Lock()
			m.linkBack[service] = time.Now().Add(m.pace.Interval)
			m.mu.Unlock()
		}
	}
}

// isReachable reports whether a peer's report shows that clients can reach it.
func (s observation) isReachable() bool {
	return s.Gateway == spec.GatewayAnswers || s.Gateway == spec.GatewayNone && s.Clients
}

// Doubts reports that a grace waits for the first sign of a client.
func (m *Monitor) Doubts() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, p := range m.paths {
		if p.clientContact.awaitsClient(time.Now(), m.pace) {
			return true
		}
	}
	return false
}
