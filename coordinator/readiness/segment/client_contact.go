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
// client, too. But the gateway may have died with the peer. Nothing tells these cases apart, so the clients that ask
// come first: a role follows them, and they get their resets. Only the end of all other connections waits.

// The gateway counts as absent after a silence of this length.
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
	replied time.Time // when it last did
	lapsed  bool      // it has been silent
	clients bool      // a client's frame has come since its last reply
	shown   bool      // clients can reach this node
	// asked and regained are when clients and shown last became true, if that took longer than contactTimeout.
	asked, regained time.Time
	// rejoined is the end of the last partition that counts.
	rejoined time.Time
}

// note records one look at the network. gatewayTimeout is the silence after which the gateway counts as absent.
func (r *clientContact) note(now time.Time, got spec.Outside, gatewayTimeout time.Duration, pace pace) {
	r.watched = cmp.Or(r.watched, now)
	late := now.Sub(r.watched) > pace.contactTimeout()
	if got.Clients && !r.clients && late {
		r.asked = now
	}
	r.clients = r.clients || got.Clients
	switch got.Gateway {
	case spec.GatewayPending:
		return
	case spec.GatewaySilent:
		r.silent, r.lapsed = cmp.Or(r.silent, now), true
	case spec.GatewayAnswers:
		r.silent, r.replied, r.clients = time.Time{}, now, false
	case spec.GatewayNone:
		r.silent = time.Time{}
	}
	noGateway := got.Gateway == spec.GatewayNone || !r.silent.IsZero() && now.Sub(r.silent) >= gatewayTimeout
	// A node that cannot see all clients must not wait for one.
	shown := got.Gateway == spec.GatewayAnswers || noGateway && (r.clients || got.Partial)
	if shown && !r.shown && late {
		r.regained = now
	}
	r.shown = shown
}

// noteRejoined records when a peer was last heard after a partition. Either side may have been without clients, so that
// restarts a grace. But a bad cable ends a partition every few seconds, so it does only once. For a role it does
// not at all if the gateway has replied throughout, because nobody serves meanwhile.
func (r *clientContact) noteRejoined(at time.Time, ofRole bool) {
	duringWatch := func(t time.Time) bool { return !r.watched.IsZero() && t.After(protocol.Latest(r.watched, r.regained)) }
	neverCutOff := !r.replied.IsZero() && !r.lapsed
	ignored := duringWatch(r.rejoined) || ofRole && neverCutOff && duringWatch(at)
	if !ignored {
		r.rejoined = at
	}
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
	p.clientContact.note(time.Now(), got, m.gatewayTimeout(p, got.Clients), m.pace)
}

// gatewayTimeout is how long a path waits for a silent gateway. The caller holds the lock.
func (m *Monitor) gatewayTimeout(p *path, clients bool) time.Duration {
	switch {
	case m.recordOf(p.network()).isAbsent:
		return 0
	case !p.Single():
		return longestBoot
	case clients:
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
	return m.lastWithout(service, func(r clientContact) (time.Time, bool) { return r.regained, r.shown })
}

// Unasked is CutOff for the clients that reach this node while the gateway is silent. Without such clients it is now.
func (m *Monitor) Unasked(service string) time.Time {
	return m.lastWithout(service, func(r clientContact) (time.Time, bool) { return r.asked, r.clients && !r.silent.IsZero() })
}

// lastWithout is when some kind of contact last began, a link came back or a partition ended.
func (m *Monitor) lastWithout(service string, contact func(clientContact) (since time.Time, holds bool)) time.Time {
	rejoined := m.Bus.Rejoined()
	m.mu.Lock()
	defer m.mu.Unlock()
	now, linkBack := time.Now(), m.linkBack[service]
	if linkBack.After(now) {
		return now
	}
	for _, p := range m.paths {
		if !slices.Contains(p.services, service) {
			continue
		}
		p.contactAsked = now
		p.clientContact.noteRejoined(rejoined, p.Single())
		since, holds := contact(p.clientContact)
		if !holds {
			return now
		}
		return protocol.Latest(since, protocol.Latest(linkBack, p.clientContact.rejoined))
	}
	return protocol.Latest(linkBack, rejoined)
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
