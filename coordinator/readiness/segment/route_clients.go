package segment

import (
	"net/netip"
	"slices"
	"time"

	"earshot/coordinator/protocol"
	"earshot/coordinator/readiness/handshake"
	"earshot/nft/spec"
	"earshot/raftstore/cause"
	"earshot/raftstore/cluster"
)

// A route that looks wrong moves nothing while the node's clients are served (F4). The clients may all be on the node's
// own network or have routes of their own, and a detour may reach them. A node without clients goes by its peers'
// clients. A route that has got worse is a fault until a client speaks for it. One that the agent has found at its start
// needs no such proof.

// Clients is the watch over handshakes.
type Clients interface {
	// Sampled returns the last hosts that came to a virtual IP. Connected returns the hosts with a connection, and is
	// slower.
	Sampled(to netip.Addr) []handshake.Host
	Connected(to netip.Addr) []handshake.Host
}

// An effect is what a route does to the clients.
type effect int

const (
	unjudged  effect = iota
	noClient         // no client is known
	notTaken         // the replies to all clients have other routes
	delivers         // a client has got replies by it
	taken            // replies take it, and no client has shown that they arrive
	losesSome        // replies take it, and a client fails
)

const (
	// confirmTime is how long clients get to show that a new detour reaches them.
	confirmTime = 2200 * time.Millisecond
	// roleConfirmTime replaces it on an active node, whose move resets all connections. It is as long as the bound of 5 s
	// allows.
	roleConfirmTime = 3400 * time.Millisecond
	// presentFor is how long a host counts as a present client after its last flow.
	presentFor = 3 * time.Minute
	// listEvery is the time between two lists of the open connections.
	listEvery = time.Minute
)

// routeClients is what clients have shown of one route.
type routeClients struct {
	effect     effect
	routeUsers []handshake.Host
	connections
	// needsProof: the route has got worse than a peer's, and is a fault until a client speaks for it.
	needsProof bool

	lostSince  time.Time // when the effect last became losesSome
	trialBegan time.Time
	trials     int
}

// connections are the hosts that had a connection at some time.
type connections struct {
	connected []handshake.Host
	listed    time.Time
}

// judgeRoute finds the effect of a route that is in doubt.
func (m *Monitor) judgeRoute(p *path, peers []peer) {
	r, now := p.route, time.Now()
	better := reportsWithBetterRoute(peers, p.Addr, r.Way)
	inDoubt := r.Way != spec.WayUnknown && (r.suspect() || len(better) > 0)
	if !m.hasBuckets(p) {
		p.withoutBuckets = now
	}
	if !inDoubt || r.effect == delivers || m.awaitsClients(p, now) {
		return
	}
	hosts := m.clientsOf(p, &r, better, now)
	isWorseThanPeer := r.hasWorsened() && len(better) > 0
	r.needsProof = isWorseThanPeer && !m.awaitsLonger(p, now, hosts) && (m.clientsCanSpeak(better) || r.isLost())
	routeUsers, err := m.routeUsersAmong(p, hosts)
	if err != nil {
		m.Log.Debug("cannot look up the routes to clients", "address", p.Addr, "error", err)
		return
	}
	if p.faulty() && r.trialIsDue(now) {
		r.trialBegan = now
		r.trials++
	}
	r.judge(now, hosts, routeUsers)
	m.mu.Lock()
	defer m.mu.Unlock()
	p.route.routeClients = r.routeClients
}

// awaitsClients reports that the node's clients have not had the time to try a new detour.
func (m *Monitor) awaitsClients(p *path, now time.Time) bool {
	// A node that drains has clients, too. It must not return if it drains for a yield, also one of an earlier agent.
	hasClients := m.hasBuckets(p) || m.drains(p) && p.route.changed && !p.faulty()
	return p.route.Way.Detour() && hasClients && now.Sub(p.route.since) < confirmTime
}

// awaitsLonger is for the detour of an active node, and of one that has just taken over. Its first clients are not sampled
// yet, and its peers may know none.
func (m *Monitor) awaitsLonger(p *path, now time.Time, known []handshake.Host) bool {
	r := &p.route
	awaitsFirst := len(known) == 0 && !r.needsProof && now.Sub(p.withoutBuckets) < roleConfirmTime
	awaitsForRole := p.Single() && now.Sub(r.since) < roleConfirmTime
	return r.Way.Detour() && m.hasBuckets(p) && (awaitsFirst || awaitsForRole)
}

// clientsCanSpeak reports that this node watches its clients, and that a better peer names its own.
func (m *Monitor) clientsCanSpeak(better []PathReport) bool {
	return m.Clients != nil && slices.ContainsFunc(better, func(of PathReport) bool { return of.Helps })
}

// shareEffects lets the served clients of one virtual IP speak for the other addresses that have the same route.
func (m *Monitor) shareEffects(paths []*path) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, from := range paths {
		for _, p := range paths {
			if p.network() == from.network() && p.route.By == from.route.By {
				p.route.learn(from.route.effect)
			}
		}
	}
}

// learn takes in what the same route does to the clients of another address.
func (r *route) learn(other effect) {
	if other == delivers && r.isUnproven() || other == notTaken && r.effect == noClient {
		r.effect = other
	}
}

func (m *Monitor) hasBuckets(p *path) bool {
	return m.anySlot(p, func(slot cluster.Slot) bool { return slot.Owner == m.Node })
}

func (m *Monitor) drains(p *path) bool {
	return m.anySlot(p, func(slot cluster.Slot) bool { return slices.Contains(slot.FormerOwners, m.Node) })
}

func (m *Monitor) anySlot(p *path, is func(cluster.Slot) bool) bool {
	return slices.ContainsFunc(p.services, func(name string) bool { return m.state.Services[name].Map.Any(is) })
}

// clientsOf returns the hosts by which a route is judged: the node's present clients, or else its former clients and
// the better peers' clients. A node that has yielded gets no clients, so it remembers the clients for which it yielded.
func (m *Monitor) clientsOf(p *path, r *route, better []PathReport, now time.Time) []handshake.Host {
	if m.Clients == nil {
		return nil
	}
	// Until the node has yielded, any open connection may yet speak for the detour.
	undecided := now.Sub(r.since) < 2*roleConfirmTime
	if undecided || now.Sub(r.listed) >= listEvery {
		r.connections = connections{m.Clients.Connected(p.Addr), now}
	}
	unwanted := func(h handshake.Host) bool { return !h.Admitted && !r.Filtered }
	sampled := slices.DeleteFunc(m.Clients.Sampled(p.Addr), unwanted)
	present := presentAmong(now, r.connected, sampled)
	for _, h := range r.routeUsers {
		known := slices.ContainsFunc(present, func(other handshake.Host) bool { return other.Addr == h.Addr })
		if p.faulty() && !known {
			present = append(present, h)
		}
	}
	if len(present) > 0 {
		return present
	}
	return append(sampled, peersClients(better, now)...)
}

// presentAmong returns the connected hosts, and those that were sampled lately.
func presentAmong(now time.Time, connected, sampled []handshake.Host) []handshake.Host {
	present := slices.Clone(connected)
	for _, h := range sampled {
		if now.Sub(h.Came) < presentFor {
			present = append(present, h)
		}
	}
	return present
}

// routeUsersAmong returns the hosts whose replies take the path's route.
func (m *Monitor) routeUsersAmong(p *path, hosts []handshake.Host) ([]handshake.Host, error) {
	if len(hosts) == 0 {
		return nil, nil
	}
	var addresses []netip.Addr
	for _, h := range hosts {
		addresses = append(addresses, h.Addr)
	}
	found, err := m.Network.RepliesBy(p.Address, p.route.By, addresses)
	return slices.DeleteFunc(slices.Clone(hosts), func(h handshake.Host) bool { return !slices.Contains(found, h.Addr) }), err
}

// trialIsDue reports that clients should try another card again. They may have failed for another cause, and a node that
// has yielded gets no client that could show it.
func (r *route) trialIsDue(now time.Time) bool {
	holdDown := cause.Handshakes.Row().HoldDown.After(r.trials)
	return r.Way == spec.WayOtherNetwork && r.effect == losesSome && now.Sub(r.lostSince) >= holdDown
}

// hasLost reports that a client fails by the route.
func (r *route) hasLost(h handshake.Host) bool {
	return h.Missed.After(protocol.Latest(r.since, r.trialBegan))
}

// losesServedClients reports that clients get no reply which were served before the route changed. Unlike scanners, they
// show an outage by themselves. One client may have a fault of its own, and the firewall may have banned others since.
func (r *route) losesServedClients() bool {
	lost := 0
	for _, h := range r.routeUsers {
		if !h.Received.IsZero() && r.hasLost(h) && !h.Dropped {
			lost++
		}
	}
	return r.effect == losesSome && lost > 1
}

// judge sets the route's effect. routeUsers are the hosts whose replies take the route.
func (r *route) judge(now time.Time, hosts, routeUsers []handshake.Host) {
	receives := func(h handshake.Host) bool { return r.Way.Detour() && h.Received.Sub(r.since) > handshake.SampleDelay }
	// A detour that the agent has found at its start may have served a host all along.
	mayBeServed := func(h handshake.Host) bool { return r.Way.Detour() && !r.changed && !h.Came.After(h.Received) }
	delivered := slices.ContainsFunc(routeUsers, receives)
	r.routeUsers = slices.DeleteFunc(routeUsers, mayBeServed)
	switch {
	case delivered:
		r.effect = delivers
	case slices.ContainsFunc(r.routeUsers, r.hasLost):
		if r.effect != losesSome {
			r.lostSince = now
		}
		r.effect = losesSome
	case len(r.routeUsers) > 0:
		r.effect = taken
	case len(hosts) > 0:
		r.effect = notTaken
	default:
		r.effect = noClient
	}
}

// harms reports whether the node should yield for its route.
func (r *route) harms() bool { return r.failsClients() || r.needsProof && r.isUnproven() }

func (r *route) isUnproven() bool { return r.effect == noClient || r.effect == taken }

// isOnlyUnproven reports that no client fails by the route, and that the node has not lost its only one.
func (r *route) isOnlyUnproven() bool { return !r.failsClients() && !r.isLost() }

func (r *route) isLost() bool { return r.Way == spec.WayNone && r.hasWorsened() }

// failsClients reports that more than a doubt speaks against the route. Replies that leave by another network often
// arrive, so such a route needs a client that fails.
func (r *route) failsClients() bool {
	return r.effect == losesSome || r.effect == taken && r.Way != spec.WayOtherNetwork
}
