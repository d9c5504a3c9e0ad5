package segment

import (
	"net/netip"
	"slices"
	"time"

	"earshot/coordinator/internal/detect/handshake"
	"earshot/internal/cause"
	"earshot/nft/spec"
)

// A route that looks wrong moves nothing while the node's clients are served (F4). The clients may all be on the node's
// own network or have routes of their own, and a detour may reach them.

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
	losesSome        // replies take it, and a client fails that was served before
)

const (
	// confirmTime is how long clients get to show that a new detour reaches them.
	confirmTime = 2200 * time.Millisecond
	// presentFor is how long a host counts as a present client after its last flow.
	presentFor = 3 * time.Minute
	// listEvery is the time between two lists of the open connections.
	listEvery = time.Minute
)

// routeClients is what clients have shown of one route.
type routeClients struct {
	effect     effect
	routeUsers []handshake.Host
	connected  []handshake.Host
	listed     time.Time

	lostSince  time.Time // when the effect last became losesSome
	trialBegan time.Time
	trials     int
}

// judgeRoute finds the effect of a route that is in doubt.
func (m *Monitor) judgeRoute(p *path, peers []peer) {
	r, now := p.route, time.Now()
	betterPeer := slices.ContainsFunc(peers, func(of peer) bool { return of.report.Paths[p.Addr].way() > r.Way })
	inDoubt := r.Way != spec.WayUnknown && (r.suspect() || betterPeer)
	tooEarly := r.Way.Detour() && now.Sub(r.since) < confirmTime
	if !inDoubt || tooEarly || r.effect == delivers {
		return
	}
	var sampled []handshake.Host
	if m.Clients != nil {
		sampled = m.Clients.Sampled(p.Addr)
	}
	if m.Clients != nil && now.Sub(r.listed) >= listEvery {
		r.connected, r.listed = m.Clients.Connected(p.Addr), now
	}
	hosts := r.relevantClients(now, sampled, p.faulty())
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

// relevantClients are the hosts by which the route is judged: the present clients, or else the former ones. A node that
// has yielded gets no clients, so it remembers the clients for which it yielded.
func (r *route) relevantClients(now time.Time, sampled []handshake.Host, yielded bool) []handshake.Host {
	unwanted := func(h handshake.Host) bool { return !h.Admitted && !r.Filtered }
	sampled = slices.DeleteFunc(sampled, unwanted)
	present := slices.Clone(r.connected)
	for _, h := range sampled {
		if now.Sub(h.Came) < presentFor {
			present = append(present, h)
		}
	}
	for _, h := range r.routeUsers {
		known := slices.ContainsFunc(present, func(other handshake.Host) bool { return other.Addr == h.Addr })
		if yielded && !known {
			present = append(present, h)
		}
	}
	if len(present) == 0 {
		return sampled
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

// hasLost reports that a client fails by the route. In a trial any client counts, because the route is under suspicion.
func (r *route) hasLost(h handshake.Host) bool {
	if r.trials > 0 {
		return h.Missed.After(r.trialBegan)
	}
	return !h.Received.IsZero() && h.Missed.After(r.since)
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

// harms reports whether the node should yield for its route. Most sites deliver what leaves by another network, and few
// what goes into a tunnel.
func (r *route) harms() bool {
	switch r.effect {
	case noClient:
		return r.presumed && r.Way != spec.WayOtherNetwork
	case taken:
		return r.Way != spec.WayOtherNetwork
	}
	return r.effect == losesSome
}
