package sim

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"earshot/nft/spec"
)

// The agents test the network when beacons are lost, and fall back to unicast if no node receives the cluster MAC (U12). No
// other fault may lead there.

// Exchange sends a frame of each kind ten times a second. The gateway takes no part.
func (p *wirePort) Exchange(ctx context.Context, q spec.TestRequest) (results []spec.TestResult) {
	from, clients := map[string]spec.TestCounts{}, 0
	p.mu.Lock()
	if p.exchanges == nil {
		p.exchanges = map[uint64]map[string]spec.TestCounts{}
	}
	p.exchanges[q.Nonce] = from
	p.mu.Unlock()
	const every = 100 * time.Millisecond
	for left := q.Window; left > 0 && p.runs() && wait(every, ctx.Done()) == nil; left -= every {
		for _, to := range p.node.sim.all() {
			if peer := to.running(); to != p.node && peer != nil && peer.wire != nil {
				p.sendTestFrames(peer.wire, q.Nonce)
			}
		}
		if port, env := p.port(); port.getsClients() && port.filtered == 0 && !env.idle {
			clients++
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.exchanges, q.Nonce)
	addresses, _ := spec.Addresses(q.Services) // the cluster has accepted them
	for _, a := range addresses {
		results = append(results, spec.TestResult{
			Service: a.Services[0].Name, Interface: a.Interface, Address: a.Addr, MAC: a.MAC.String(), From: from, Senders: []spec.Sender{{Cluster: clients}},
		})
	}
	return results
}

func (p *wirePort) sendTestFrames(to *wirePort, nonce uint64) {
	lan := &p.node.sim.lan
	here, _ := p.port()
	there, _ := to.port()
	filtered := there.filtered > 0
	there.filtered = 0
	lan.mu.Lock()
	cut := lan.cut[p.node.i][to.node.i]+lan.isolated[p.node.i][to.node.i] > 0 || p.node.sim.apart
	loss := lan.loss
	lan.mu.Unlock()
	if cut || here.noCarrier || there.noCarrier || !here.reaches(there) {
		return
	}
	count := func(passes bool) int {
		if passes && (loss == 0 || !p.node.sim.random.chance(loss)) {
			return 1
		}
		return 0
	}
	cluster, broadcast, foreign := count(!filtered), count(true), count(true)
	to.mu.Lock()
	defer to.mu.Unlock()
	if from := to.exchanges[nonce]; from != nil {
		c := from[p.node.name]
		from[p.node.name] = spec.TestCounts{Cluster: c.Cluster + cluster, Broadcast: c.Broadcast + broadcast, Foreign: c.Foreign + foreign}
	}
}

const noRelayInModel = "the model of this run has no relay"

// Probe is the last question before a fallback. It judges that, and keeps the mode. A command that sets the mode asks it, too.
func (p *wirePort) Probe(services []spec.Service) []spec.Finding {
	if p.node.sim.unicast || p.node.sim.commanded || !slices.ContainsFunc(services, func(s spec.Service) bool { return s.Relay.Unicast }) {
		return nil
	}
	if port, _ := p.port(); port.filtered == 0 && time.Since(p.node.sim.lan.lastFiltered(p.node)) > time.Second {
		p.node.sim.checker.fail("the cluster falls back to unicast, although the cluster MAC reaches %s", p.node.name)
	}
	return []spec.Finding{{Severity: spec.Fail, What: noRelayInModel}}
}

// noteFilter is called before a port changes.
func (lan *clientLAN) noteFilter(n *node) {
	lan.mu.Lock()
	defer lan.mu.Unlock()
	if lan.ports[n.i].filtered > 0 {
		lan.filtered[n.i] = time.Now()
	}
}

func (lan *clientLAN) lastFiltered(n *node) time.Time {
	lan.mu.Lock()
	defer lan.mu.Unlock()
	return lan.filtered[n.i]
}

// Without this, the hunt's count of fallbacks could be 0 because the model never gets there.
func TestTheModelLeadsToAFallbackU12(t *testing.T) {
	bubble(t, setting{nodes: 3, lease: 300 * time.Millisecond}, func(sim *simCluster) {
		if !sim.startCluster() {
			return
		}
		setFilters := func(by int) {
			for _, n := range sim.all() {
				sim.changePort(n, func(p *switchPort) { p.filtered += by })
			}
		}
		setFilters(1)
		defer setFilters(-1)
		_ = wait(10*time.Second, sim.ended) // an early end shows below
		if s, _ := sim.status(sim.leader()); len(s.Warnings) == 0 || !strings.Contains(s.Warnings[0], noRelayInModel) {
			t.Errorf("warnings %q", s.Warnings)
		}
	})
}

func (*wirePort) WhoHas(string, netip.Addr) (net.HardwareAddr, error) { return nil, nil }
