package firewall

import (
	"maps"
	"slices"

	"earshot/coordinator/status/warning"
	"earshot/nft/spec"
	"earshot/raftstore/cause"
	"earshot/raftstore/cluster"
)

// A fact is an obstacle, with what else is known of its port.
type fact struct {
	spec.Obstacle
	settled bool // it has lasted longer than a reload
	used    bool // the port is closed, and has a server
	tried   bool // a client has come since it is closed
	spared  bool // its clients have connections that go on, and no new one has failed
	// awaitsLeader: a yield would reset the connections of a role, and reach the log only after a repair.
	awaitsLeader bool
}

// harms reports that clients fail at the port, or will as soon as they come.
func (f fact) harms() bool { return !f.spared && (f.settled || !f.Loading) }

// A decisionInput is all that decide goes by.
type decisionInput struct {
	state   *cluster.State
	node    string
	facts   []fact
	peers   map[string]Report
	mayMove bool
}

type outcome struct {
	faults   cause.Faults
	warnings []warning.Warning
	failing  bool
}

// decide yields each service with a closed port that a peer has open (F2), and warns of all other obstacles (F3).
func decide(s decisionInput) (o outcome) {
	if len(s.facts) == 0 {
		return o
	}
	o.faults = cause.Faults{}
	closed, untracked := map[string][]fact{}, map[string]bool{}
	for _, f := range s.facts {
		switch {
		case f.used:
			closed[f.Service] = append(closed[f.Service], f)
			o.failing = o.failing || s.mayMove && f.harms() && !s.closedOnAllPeers(f)
		case f.Kind == spec.PortUntracked && f.settled && !untracked[f.Service]:
			untracked[f.Service] = true
			o.warnings = append(o.warnings, warning.PortUntracked.Of(f.Service, "service %s: %s: %s", f.Service, f.What(), f.Cure))
		}
	}
	for _, service := range slices.Sorted(maps.Keys(closed)) {
		facts := slices.DeleteFunc(closed[service], func(f fact) bool { return !f.settled })
		worse := slices.IndexFunc(facts, func(f fact) bool { return f.harms() && !f.awaitsLeader && s.hasBetterPeer(f) })
		switch {
		case worse >= 0 && s.mayMove:
			text := cause.FirewallText + facts[worse].What() + ": " + facts[worse].Cure
			o.faults[service] = cause.Fault{Cause: cause.Firewall, Text: text}
		case len(facts) > 0 && s.peers != nil: // until the peers are asked, it is unknown whether this is an outage
			o.warnings = append(o.warnings, s.warning(facts))
		}
	}
	return o
}

// hasBetterPeer reports whether a peer would serve the clients of a port, and all that this node serves. Two nodes are never
// better than each other.
func (s decisionInput) hasBetterPeer(f fact) bool {
	for name, peer := range s.state.Nodes {
		if name == s.node || !peer.Serves(f.Service) {
			continue
		}
		r := s.peers[name]
		presumed := r.unreached || slices.Contains(r.serves, f.FirewallPort) || hasYielded(s.state, s.node, f.Service)
		if !r.Read && presumed {
			return true
		}
		closesMore := slices.ContainsFunc(r.Closed[f.Service], func(port string) bool { return !s.closes(f.Service, port) })
		if r.Read && !r.closes(f) && !closesMore {
			return true
		}
	}
	return false
}

func (s decisionInput) closes(service, port string) bool {
	return slices.ContainsFunc(s.facts, func(f fact) bool {
		return f.Kind == spec.PortClosed && f.Service == service && f.Numbers.String() == port
	})
}

func (s decisionInput) closedOnAllPeers(f fact) bool {
	for _, r := range s.peers {
		if r.Read && !r.closes(f) {
			return false
		}
	}
	return slices.ContainsFunc(slices.Collect(maps.Values(s.peers)), func(r Report) bool { return r.closes(f) })
}

// warning is for the closed ports of one service.
func (s decisionInput) warning(facts []fact) warning.Warning {
	sure := slices.IndexFunc(facts, func(f fact) bool { return f.harms() && (!f.AdmitsNodes || f.tried) })
	f := facts[max(sure, 0)]
	v := s.state.Services[f.Service]
	switch {
	case !hasBuckets(s.state, s.node, f.Service):
		return warning.PortRestricted.Of(f.Service, "service %s: %s, so this node could not take over: %s", f.Service, f.What(), f.Cure)
	case f.spared:
		return warning.PortRestricted.Of(f.Service, "service %s: %s, so only open connections are served: %s", f.Service, f.What(), f.Cure)
	case sure < 0:
		return warning.PortRestricted.Of(f.Service, "service %s: %s for all hosts but the nodes: %s", f.Service, f.What(), f.Cure)
	}
	w := warning.PortClosed.Of(f.Service, "service %s: %s, so this node's clients get no answer: %s", f.Service, f.What(), f.Cure)
	if len(facts) == len(v.Ports) {
		w.Clients = warning.AllClients
	}
	return w
}
