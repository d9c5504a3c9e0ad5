package segment

import (
	"net/netip"
	"slices"
	"time"

	"earshot/coordinator/internal/detect/handshake"
	"earshot/coordinator/protocol"
	"earshot/internal/cause"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// A route that looks wrong moves nothing while the node's clients are served (F4). The clients may all be on the node's
// own network or have routes of their own, and a detour may reach them. A node without clients goes by its peers'
// clients. If no client speaks for the route, it counts as a fault.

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
	// inService: the node has served by this detour before, so only clients that fail count against it.
	inService bool
	// counts: a peer has a better route, and the node's route is a fault until a client speaks for it.
	counts bool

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
	p.founding = p.founding || !m.state.Formed && m.Answers() // without a lease, the state may be old
	r, now := p.route, time.Now()
	better := reportsWithBetterRoute(peers, p.Addr, r.Way)
	inDoubt := r.Way != spec.WayUnknown && (r.suspect() || len(better) > 0)
	age, hasBuckets := now.Sub(r.since), m.hasBuckets(p)
	if !hasBuckets {
		p.withoutBuckets = now
	}
	// A node that drains has clients, too. It must not return if it drains for a yield, also one of an earlier agent.
	hasClients := hasBuckets || m.drains(p) && r.changed && !p.faulty()
	tooEarly := r.Way.Detour() && hasClients && age < confirmTime
	if !inDoubt || tooEarly || r.effect == delivers {
		return
	}
	// The node has served by the detour under an earlier agent, or gets a share with it in a new cluster.
	served := hasBuckets && m.Ready.WasServing() || p.founding && !p.Single()
	inherited := r.effect == unjudged && !r.changed && served
	remembered := slices.ContainsFunc(better, func(of PathReport) bool { return of.Proven == r.By })
	if r.Way.Detour() && (inherited || remembered) {
		r.trust()
	}
	hosts := m.clientsOf(p, &r, better, now)
	// The first clients of a node that has just taken over are not sampled yet, and its peers may know none.
	awaitsFirst := len(hosts) == 0 && !r.counts && now.Sub(p.withoutBuckets) < roleConfirmTime
	awaitsForRole := p.Single() && age < roleConfirmTime
	awaitsClients := r.Way.Detour() && hasBuckets && (awaitsFirst || awaitsForRole)
	// A fact must not count where no client could ever speak against it.
	refutable := m.Clients != nil && slices.ContainsFunc(better, func(of PathReport) bool { return of.Helps })
	r.counts = len(better) > 0 && !r.inService && !awaitsClients && (refutable || r.isLost())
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

// trust notes that the detour has served clients. A yield for the clients of the peers then ends.
func (r *route) trust() {
	if !r.inService && r.effect == taken {
		r.effect, r.routeUsers = unjudged, nil
	}
	r.inService, r.counts = true, false
}

// shareProofs lets a detour that has served the clients of one virtual IP count for the others of that network.
func (m *Monitor) shareProofs(paths []*path) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, proof := range paths {
		if proof.route.effect != delivers && !proof.route.inService {
			continue
		}
		for _, p := range paths {
			if p.network() == proof.network() && p.route.By == proof.route.By {
				p.route.trust()
			}
		}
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
	switch {
	case len(present) > 0:
		return present
	case r.inService:
		return sampled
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
func (r *route) harms() bool {
	unproven := r.effect == noClient || r.effect == taken
	return r.failsClients() || unproven && r.counts
}

// isOnlyUnproven reports that no client fails by the route, and that the node has not lost its only one.
func (r *route) isOnlyUnproven() bool { return !r.failsClients() && !r.isLost() }

func (r *route) isLost() bool { return r.Way == spec.WayNone && r.best > spec.WayNone }

// failsClients reports that more than a doubt speaks against the route. Replies that leave by another network often
// arrive, so such a route needs a client that fails.
func (r *route) failsClients() bool {
	return r.effect == losesSome || r.effect == taken && r.Way != spec.WayOtherNetwork
}
