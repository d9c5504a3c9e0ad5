package segment

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"earshot/coordinator/status/warning"
	"earshot/internal/text/words"
	"earshot/raftstore/cause"
)

// decide judges all paths, and renews the warnings. It returns the faults for which the node gives up services.
func (m *Monitor) decide(paths []*path, peers []peer) cause.Faults {
	faults := cause.Faults{}
	var warnings []warning.Warning
	now := time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, p := range paths {
		self, others := observationOf(m.Node, m.pathReport(now, p), now, now), observationsOf(now, p.Addr, peers)
		v, services := m.compareWithPeers(p, self, others, peers)
		lost := lostWith(self, others)
		p.applyVerdict(v, lost)
		if !p.faulty() {
			warnings = append(warnings, p.warnings(self, others)...)
			if p.gateway.lost(now, m.pace) {
				warnings = append(warnings, p.warning(warning.GatewaySilent, gatewayFault(p)))
			}
			tooSmall, large := m.judgeSize(now, p)
			maps.Copy(faults, tooSmall)
			warnings = append(warnings, large...)
			continue
		}
		// This node gives up its flows only if their clients can reach another node (G3).
		allCutOff := !p.Single() && !slices.ContainsFunc(others, observation.isReachable)
		for _, s := range services {
			faults[s] = reported(p.fault, allCutOff || m.keepsFlows(p, s, lost))
		}
	}
	warning.Sort(warnings)
	m.warnings = slices.CompactFunc(warnings, func(a, b warning.Warning) bool { return a.Text == b.Text })
	return faults
}

// reported gives a path's fault the cause that has the right effect on this node's open flows. The text stays.
func reported(fault cause.Fault, keepsFlows bool) cause.Fault {
	switch {
	case !keepsFlows:
		fault.Cause = cause.CutOff
	case fault.Cause == cause.CutOff:
		fault.Cause = cause.Route
	}
	return fault
}

// observationsOf returns the observations of the peers that test the address.
func observationsOf(now time.Time, addr netip.Addr, peers []peer) []observation {
	var all []observation
	for _, p := range peers {
		if r, tests := p.report.Paths[addr]; tests {
			all = append(all, observationOf(p.name, r, p.asked, now))
		}
	}
	return all
}

// compareWithPeers returns the verdict on a path, and the services that a better peer is ready to take (rule
// N4). The caller holds the lock.
func (m *Monitor) compareWithPeers(p *path, self observation, others []observation, peers []peer) (v verdict, services []string) {
	for _, other := range others {
		var found verdict
		if p.unicast {
			found = judgeRelay(self, other, m.entries[p.Addr])
		} else {
			found = judge(self, other, others)
		}
		if found == fine && p.hasWorseRoute(other) {
			found = routeLost
		}
		at := peers[slices.IndexFunc(peers, func(q peer) bool { return q.name == other.name })]
		if found == fine || at.out {
			continue
		}
		isDoubt := found == routeLost && p.route.isOnlyUnproven()
		for _, s := range p.services {
			isNoBetter := isDoubt && at.serverFailedAfter(s, p.route.since)
			if !isNoBetter && !slices.Contains(at.report.NotReady, s) {
				services = append(services, s)
				if v == fine || found < v {
					v = found
				}
			}
		}
	}
	return v, services
}

// applyVerdict puts a verdict into effect when two steps in a row find a fault. The fault keeps its text while it
// lasts, because each change is an entry in the log. The exception is a change from or to a fault of the route.
func (p *path) applyVerdict(v verdict, lost []string) {
	before := p.verdict
	p.verdict = v
	switch {
	case v == fine:
		p.fault = cause.Fault{}
	case before != fine && (!p.faulty() || v == routeLost || p.fault.Cause == cause.Route):
		p.fault = cause.Fault{Cause: v.cause(), Text: p.describe(v, lost)}
	}
}

// lostWith names the peers from or to which beacons are lost.
func lostWith(self observation, others []observation) (names []string) {
	for _, other := range others {
		if self.misses(other) || other.misses(self) {
			names = append(names, other.name)
		}
	}
	return names
}

func (p *path) describe(v verdict, lost []string) string {
	const cure = ": check its switch port and VLAN, and run `earshot check`"
	switch v {
	case noClients:
		return fmt.Sprintf("client traffic for %s reaches other nodes, but not its interface %s", p.Addr, p.Interface) + cure
	case noGateway:
		return fmt.Sprintf("its interface %s reaches neither the gateway nor other nodes", p.Interface) + cure
	case deaf:
		if p.Single() {
			return fmt.Sprintf("frames of other nodes do not reach its interface %s", p.Interface) + cure
		}
		return fmt.Sprintf("frames to the cluster MAC %s do not reach its interface %s", p.MAC, p.Interface) + cure
	case noRelay:
		return p.relayFault(lost)
	case mute:
		return fmt.Sprintf("no other node receives what its interface %s sends", p.Interface) + cure
	}
	return p.routeFault()
}

// cause classifies a verdict other than fine.
func (v verdict) cause() cause.Cause {
	switch v {
	case noRelay:
		return cause.Relay
	case routeLost:
		return cause.Route
	}
	return cause.CutOff
}

// warnings describe the faults of a path for which no node gives up its buckets.
func (p *path) warnings(self observation, others []observation) []warning.Warning {
	var all []warning.Warning
	var missed []string
	for _, other := range others {
		// With one active node, the nodes may be in different networks: then they have never heard each other.
		neverHeard := p.Single() && p.heard[other.name].at.IsZero()
		if self.misses(other) && !other.CutOff && !neverHeard {
			missed = append(missed, other.name)
		}
	}
	p.misses = len(missed) > 0
	if len(missed) > 0 && p.unicast {
		all = append(all, p.warning(warning.RelayLost, p.relayFault(missed)))
	} else if len(missed) > 0 && p.Single() {
		all = append(all, p.warning(warning.FramesLost, fmt.Sprintf("frames from %s have stopped arriving on %s, so clients may not reach every node: check the switch ports and their VLAN",
			words.Names(missed), p.Interface)))
	} else if len(missed) > 0 {
		all = append(all, p.warning(warning.FramesLost, fmt.Sprintf("frames from %s to the cluster MAC do not arrive on %s, so clients may not reach every node: run `earshot check`",
			words.Names(missed), p.Interface)))
	}
	return append(all, p.routeWarnings(others)...)
}

func (p *path) warning(k warning.Kind, text string) warning.Warning {
	return p.network().warning(k, text)
}
