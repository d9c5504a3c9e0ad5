package handshake

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"earshot/coordinator/protocol"
	"earshot/coordinator/status/warning"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// This file feeds the tallies of all services, and reports them.

// compareEvery is how often a node with failing clients asks for the peers' tallies.
const compareEvery = 5 * time.Second

// Seen is what the watch has seen of one service's clients on this node.
type Seen struct {
	// Recent are the sampled handshakes of the last 30 s, and Total those since the agent's start.
	Recent, Total protocol.Handshakes
	// LastClient is when the last served flow began. It is zero if none has.
	LastClient time.Time
}

// Seen has an entry for each service. A nil Monitor sees nothing.
func (m *Monitor) Seen() map[string]Seen {
	if m == nil {
		return nil
	}
	names := m.State().ServiceNames()
	m.mu.Lock()
	defer m.mu.Unlock()
	all := map[string]Seen{}
	for _, name := range names {
		t := m.tallyOf(name)
		all[name] = Seen{Recent: t.sum(), Total: t.total, LastClient: t.lastClient}
	}
	return all
}

// tallyOf returns the tally of a service. The caller holds the lock.
func (m *Monitor) tallyOf(service string) *tally {
	if m.tallies[service] == nil {
		m.tallies[service] = &tally{}
	}
	return m.tallies[service]
}

// routes say what the node's routes do to the replies to a host.
type routes int

const (
	routed routes = iota
	bannedByRoute
	networkUnrouted
)

// routesOf looks up the hosts whose handshakes have failed. With rp_filter, a missing route drops a SYN as a firewall does. A
// host without a route is banned if the next address has one.
func (m *Monitor) routesOf(settled []result) map[spec.Flow]routes {
	found := map[spec.Flow]routes{}
	for _, r := range settled {
		if r.step == spec.StepComplete {
			continue
		}
		from, known := m.addressOf(r.Server.Addr())
		if !known {
			continue
		}
		host := r.Client.Addr()
		without, _ := m.Network.RepliesBy(from, "", []netip.Addr{host, siblingOf(host)}) // then it counts as routed
		switch {
		case !slices.Contains(without, host):
		case slices.Contains(without, siblingOf(host)):
			found[r.Flow] = networkUnrouted
		default:
			found[r.Flow] = bannedByRoute
		}
	}
	return found
}

// siblingOf differs from an address in the last bit.
func siblingOf(host netip.Addr) netip.Addr {
	if host.As16()[15]%2 == 0 {
		return host.Next()
	}
	return host.Prev()
}

func (m *Monitor) addressOf(addr netip.Addr) (_ spec.Address, known bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if a := m.addresses[addr]; a != nil {
		return a.Address, true
	}
	return spec.Address{}, false
}

// count adds a step's results to the tallies. The caller holds the lock.
func (m *Monitor) count(now time.Time, settled []result, routing map[spec.Flow]routes) {
	for _, r := range settled {
		s, route := m.serviceOf(r.Flow), routing[r.Flow]
		c := attempt{at: now, host: r.Client.Addr(), port: portOf(r.Flow), failed: r.step != spec.StepComplete, noRoute: route == networkUnrouted}
		isAdmitted := r.step == spec.StepNoReply || r.step == spec.StepNoACK || r.step == spec.StepWrongSource
		isWanted := !c.failed || c.noRoute || isAdmitted && route == routed
		if isWanted && s != nil && s.has(c.port) {
			m.tallyOf(s.name).add(c)
		}
	}
	for name, s := range m.services {
		t := m.tallyOf(name)
		for _, p := range s.ports {
			t.lastClient = protocol.Latest(t.lastClient, p.lastServed)
		}
	}
	maps.DeleteFunc(m.tallies, func(name string, t *tally) bool {
		t.forget(now)
		_, exists := m.state.Services[name]
		return !exists
	})
}

// reportTally answers a Request with a host. A standby does that, too.
func (m *Monitor) reportTally(q Request) (Report, error) {
	from, known := m.addressOf(m.State().Services[q.Service].Address.Addr())
	if !known {
		return Report{}, fmt.Errorf("%w %.64q", cluster.ErrUnknownService, q.Service)
	}
	without, err := m.Network.RepliesBy(from, "", []netip.Addr{q.Host})
	m.mu.Lock()
	defer m.mu.Unlock()
	return Report{Recent: m.tallyOf(q.Service).sum(), HasRoute: len(without) == 0}, err
}

// compareTallies warns if far more of a service's handshakes fail here than on the peers. The caller holds the lock.
func (m *Monitor) compareTallies(ctx context.Context, now time.Time, s *service) []warning.Warning {
	t := m.tallyOf(s.name)
	example, suspect := t.suspicion(now)
	if !suspect || s.ownsSince.IsZero() {
		return nil
	}
	if now.Sub(t.compared) >= compareEvery && !s.jobRunning && m.jobs < maxJobs {
		m.startJob(s, func() func(time.Time) {
			var peers protocol.Handshakes
			hasRoute := false
			for _, r := range m.reports(ctx, m.somePeers(s.name), Request{Service: s.name, Port: example.port.String(), Host: example.host}) {
				peers, hasRoute = peers.Plus(r.Recent), hasRoute || r.HasRoute
			}
			return func(now time.Time) { t.peers, t.peerHasRoute, t.compared = peers, hasRoute, now }
		})
	}
	if !t.isWorseThanPeers(now, example) {
		return nil
	}
	// The text has no figure and no host, because each change of it is an event.
	why := "many of its clients fail, and few of the other nodes': check its routes and its switch port, and how long its server takes to accept"
	if example.noRoute {
		why = fmt.Sprintf("some of its clients fail, because it has no route to their network: see `ip %sroute show table all`", map[bool]string{true: "-6 "}[s.at.Addr.Is6()])
	}
	return []warning.Warning{warning.ClientsFail.Of(s.name, "service %s: %s", s.name, why)}
}
