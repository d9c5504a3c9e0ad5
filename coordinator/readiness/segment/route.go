package segment

import (
	"fmt"
	"slices"
	"time"

	"earshot/coordinator/status/warning"
	"earshot/nft/spec"
	"earshot/raftstore/cause"
)

// Replies to clients behind a router need a default route, best by the network on which the requests come (rule N5).

// route is the default route that a path's replies take.
type route struct {
	spec.ReplyRoute
	best     spec.Way  // the best way that this agent has seen
	last     spec.Way  // by the last look-up. Peers go by it, so that a change on all nodes moves nothing
	at       time.Time // the last look-up
	worse    int       // look-ups in a row that found a worse way
	doubted  time.Time // the first such look-up
	since    time.Time // when it was first seen this way
	changed  bool      // it was another way before
	compared time.Time // when the node last began to ask its peers about a detour
	routeClients
}

const (
	// routeLookups is how often in a row the route must be worse. A DHCP client or an admin replaces a
	// route by deleting it first.
	routeLookups = 4
	// compareEvery is how often a node with a detour asks the peers that have a detour, too. On many sites all nodes
	// do.
	compareEvery = time.Minute
	// takeoverTime is the time in which a better peer takes over, so that there is no outage to report.
	takeoverTime = 3 * time.Second
)

// note records the result of a look-up.
func (r *route) note(now time.Time, found spec.ReplyRoute) {
	r.at, r.last = now, found.Way
	inDoubt := found.Way < r.Way || found.Way == spec.WayNone && r.Way == spec.WayUnknown
	if r.worse == 0 {
		r.doubted = now
	}
	if inDoubt && r.worse+1 < routeLookups {
		r.worse++
		return
	}
	if found.Way != r.Way || now.Sub(r.compared) >= compareEvery {
		r.compared = now
	}
	if found.Way != r.Way || found.By != r.By {
		r.since = r.doubted
		r.changed = r.Way != spec.WayUnknown
		r.routeClients = routeClients{}
	}
	r.ReplyRoute = found
	r.best = max(r.best, found.Way)
	r.worse = 0
}

func (r *route) hasWorsened() bool { return r.Way < r.best }

func (r *route) present() bool { return r.Way > spec.WayNone }

// lookUpRoute looks up the default route at every second step, and at each step while the route is getting worse. A
// detour is looked up half as often, because that takes more requests to the kernel.
func (m *Monitor) lookUpRoute(p *path, peers []peer) {
	every := 2 * m.pace.Interval
	if p.route.Way.Detour() {
		every *= 2
	}
	if p.route.worse == 0 && time.Since(p.route.at) < every {
		return
	}
	found, err := m.Network.ReplyRoute(p.Address)
	if err != nil {
		m.Log.Debug("cannot look up the default route", "address", p.Addr, "error", err)
		return
	}
	m.mu.Lock()
	p.route.note(time.Now(), found)
	m.mu.Unlock()
	m.judgeRoute(p, peers)
}

// wantsRouteOf reports whether a peer may have a better route.
func (p *path) wantsRouteOf(name string, of *peer) bool {
	switch {
	case !p.heard[name].route:
		return false
	case p.route.Way.Detour():
		known := of.report.Paths[p.Addr].Way
		return known > p.route.Way || known == spec.WayUnknown || of.asked.Before(p.route.compared) || p.route.suspect()
	}
	return p.route.Way == spec.WayNone
}

// suspect reports that the route looks like a fault. A plain second network, or a network without a router, does not.
func (r *route) suspect() bool { return r.Way == spec.WayTunnel || r.Overrides || r.hasWorsened() }

// hasWorseRoute reports whether the route harms clients, and a peer's is better.
func (p *path) hasWorseRoute(than observation) bool {
	return p.route.harms() && than.Way > p.route.Way
}

// routeFault is the reason of a node that yields.
func (p *path) routeFault() string {
	switch {
	case p.route.Way.Detour():
		return p.detourFault()
	case p.Addr.Is6():
		return cause.Route6Text
	}
	return cause.RouteText
}

func (p *path) detourFault() string {
	return fmt.Sprintf("%s%s, not by %s: remove that default route, or run `%s` with the address of the clients' router (wg-quick: in PostUp; a container: also from its own network)",
		cause.DetourText, p.route.By, p.Interface, spec.ReplyRouteCommand(p.Addr, p.Interface, p.route.Networks))
}

// routeWarnings are for a node that does not yield. Its route may do no harm, or a better peer is out or not ready.
func (p *path) routeWarnings(others []observation) []warning.Warning {
	r := &p.route
	betterPeer := p.verdict == fine && slices.ContainsFunc(others, func(o observation) bool { return o.Way > r.Way })
	isOutage := r.losesReplies() && p.verdict == fine && r.at.Sub(r.since) > takeoverTime
	var w warning.Warning
	switch {
	case r.isMissed(betterPeer):
		w = p.warning(warning.RouteLost,
			"it has lost its default route, so clients in other networks get no replies: add the route, or restart the agent if that is intended")
		if isOutage {
			return []warning.Warning{w, p.warning(warning.RepliesLost, "clients that it has served fail for lack of a route: add the default route")}
		}
	case r.isDoubtfulDetour(betterPeer) && isOutage:
		w = p.warning(warning.RepliesLost, p.detourFault())
	case r.isDoubtfulDetour(betterPeer), r.isUntriedTunnel():
		w = p.warning(warning.RouteDetour, p.detourFault())
	default:
		return nil
	}
	if r.sparesClients() {
		w.Clients = warning.NoClients
	}
	return []warning.Warning{w}
}

// isTaken reports that replies to clients take the route, and that none is known to arrive.
func (r *route) isTaken() bool { return r.effect == taken || r.effect == losesSome }

// isMissed reports that there is no route, although the node has had one, or may need its peer's.
func (r *route) isMissed(betterPeer bool) bool {
	return r.isLost() || r.Way == spec.WayNone && betterPeer && r.effect != notTaken
}

func (r *route) isDoubtfulDetour(betterPeer bool) bool {
	return r.Way.Detour() && r.isTaken() && (betterPeer || r.suspect())
}

func (r *route) isUntriedTunnel() bool { return r.Way == spec.WayTunnel && r.effect == noClient }

func (r *route) losesReplies() bool {
	return r.Way == spec.WayTunnel && r.isTaken() || r.losesServedClients()
}

// sparesClients reports that the node watches its clients, and that none needs the route.
func (r *route) sparesClients() bool { return !r.listed.IsZero() && !r.isTaken() && !r.harms() }
