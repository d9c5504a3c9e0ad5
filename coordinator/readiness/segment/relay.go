package segment

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"earshot/coordinator/protocol/beacon"
	"earshot/internal/text/words"
	"earshot/nft/spec"
	"earshot/raftstore/cause"
)

// The clients of a unicast address reach a node through other nodes. So its beacons travel as relayed
// frames do, and all nodes that serve it must reach each other (rule U10).

// judgeRelay compares this node with one peer. Of two nodes with lost beacons exactly one yields, even without
// evidence, because a node that serves alone needs no relay. The strongest evidence comes first.
func judgeRelay(self, peer observation, entry string) verdict {
	if !self.misses(peer) && !peer.misses(self) {
		return fine
	}
	switch {
	case self.Gateway == spec.GatewayPending || peer.Gateway == spec.GatewayPending:
		return fine // better evidence is under way
	case self.Gateway == spec.GatewaySilent && peer.Gateway == spec.GatewayAnswers:
		return noGateway
	case self.Gateway == spec.GatewayAnswers && peer.Gateway == spec.GatewaySilent:
		return fine
	case yields(self, peer, entry):
		return noRelay
	}
	return fine
}

// yields decides between two nodes that the gateway does not tell apart. It holds for exactly one of them.
func yields(self, peer observation, entry string) bool {
	// Without a gateway, only clients show which side of a split network is the right one.
	hasClients := func(s, other observation) bool {
		return s.Gateway != spec.GatewayAnswers && s.Clients && !other.Clients && !s.hears(other.name)
	}
	switch {
	case hasClients(self, peer) != hasClients(peer, self):
		return hasClients(peer, self)
	case self.Reaches != peer.Reaches:
		return self.Reaches < peer.Reaches
	case self.CutOff != peer.CutOff: // a verdict stays when the entry moves
		return self.CutOff
	case self.name == entry || peer.name == entry:
		return peer.name == entry
	}
	return self.name > peer.name
}

// reaches counts the peers that this node hears, and that do not say that they fail to hear it. The
// caller holds the lock.
func (m *Monitor) reaches(now time.Time, p *path, hears []string) (n int) {
	for _, name := range hears {
		of := m.peers[name]
		if of == nil {
			continue
		}
		if r, tests := of.report.Paths[p.Addr]; !tests || now.Sub(of.answered) >= m.pace.stale() || r.hears(m.Node) {
			n++
		}
	}
	return n
}

// keepsFlows reports whether the open flows of a service go on under the path's verdict. Flows of a unicast address do
// while its entry reaches this node, if only with small frames. lost are the peers with which beacons are lost.
func (m *Monitor) keepsFlows(p *path, service string, lost []string) bool {
	if p.fault.Cause == cause.Route {
		return true
	}
	entry := m.entries[m.state.Services[service].Address.Addr()]
	return p.verdict == noRelay && (!slices.Contains(lost, entry) || time.Since(p.heard[entry].short) < m.pace.stale())
}

// asksAnybody reports whether beacons are lost to or from some peer. The caller holds the lock.
func (m *Monitor) asksAnybody() bool {
	for _, p := range m.peers {
		if p.calling || p.calls > 0 {
			return true
		}
	}
	return false
}

// hearShort notes a short relay test of a peer.
func (p *path) hearShort(now time.Time, node string, b beacon.Beacon) {
	if h := p.heard[node]; b.Newer(h.mark) {
		h.short = now
		p.heard[node] = h
	}
}

func (p *path) relayFault(peers []string) string {
	return fmt.Sprintf("relayed frames do not pass between its interface %s and %s: check port isolation, source address filters and MTU, and that firewalls pass IP protocol 253. "+
		"If the filters must stay, `earshot check` prints the way out", p.Interface, words.Names(peers))
}

// A Relayed is what the test knows of the frames that other nodes relay to this node.
type Relayed struct {
	// Hears are the nodes whose frames arrive, and Misses those whose frames are known to be lost.
	Hears, Misses []string
}

// Relayed returns what is known for each unicast address.
func (m *Monitor) Relayed() map[netip.Addr]Relayed {
	m.Bus.Poll()
	now := time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	all := map[netip.Addr]Relayed{}
	for _, p := range m.paths {
		if !p.unicast {
			continue
		}
		r := m.pathReport(now, p)
		slices.Sort(r.Hears)
		slices.Sort(r.Misses)
		for _, address := range p.addresses {
			all[address] = Relayed{r.Hears, r.Misses}
		}
	}
	return all
}
