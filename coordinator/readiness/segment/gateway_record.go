package segment

import (
	"time"

	"earshot/nft/spec"
)

// A gatewayRecord is what all probes have shown of one network's default gateway.
type gatewayRecord struct {
	replied time.Time // when it last did
	silent  time.Time // when it last did not
	needed  time.Time // when it was last silent, while most clients came through a router
	// isKnown: it has replied since the node has had a default route.
	isKnown bool
	// isAbsent: it has never replied, although peers were heard. A grace then does not wait for it (G3).
	isAbsent bool
	// awaitedBy is a service whose link was down, until the gateway replies.
	awaitedBy string
}

// recordOf returns the record of a network. The caller holds the lock.
func (m *Monitor) recordOf(in network) *gatewayRecord {
	if m.gateways[in] == nil {
		m.gateways[in] = &gatewayRecord{}
	}
	return m.gateways[in]
}

// gatewayIn returns a copy of that record.
func (m *Monitor) gatewayIn(in network) gatewayRecord {
	m.mu.Lock()
	defer m.mu.Unlock()
	return *m.recordOf(in)
}

// noteGateway records the state of a path's probe. first says that no earlier path of its network has probed.
func (m *Monitor) noteGateway(p *path, state spec.GatewayState, first bool) {
	needed := state == spec.GatewaySilent && m.signsAreAsked() && m.hasMostlyRoutedClients(p)
	m.mu.Lock()
	defer m.mu.Unlock()
	g, now := m.recordOf(p.network()), time.Now()
	if state == spec.GatewayAnswers {
		g.replied = now
	}
	if state == spec.GatewaySilent {
		g.silent = now
	}
	if needed {
		g.needed = now
	}
	g.isKnown = p.route.present() && (g.isKnown || state == spec.GatewayAnswers)
	silentBesidePeers := p.gateway.lost(now, m.pace) && m.hearsAll(p)
	g.isAbsent = !g.isKnown && (g.isAbsent || silentBesidePeers)
	// If this node does not probe, a peer does, and warns for all. Otherwise each node would page for one fault.
	if first && (state == spec.GatewayAnswers || state == spec.GatewayNone) {
		g.awaitedBy = ""
	}
}

// GatewayReplied reports whether a gateway has replied since some time. Each node probes while a grace runs, or its claim
// is unconfirmed.
func (m *Monitor) GatewayReplied(since time.Time) bool {
	replied, _, _ := m.gatewaysSince(since)
	return replied
}

func (m *Monitor) gatewaysSince(since time.Time) (replied, silent, needed bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, g := range m.gateways {
		replied = replied || g.replied.After(since)
		silent = silent || g.silent.After(since)
		needed = needed || g.needed.After(since)
	}
	return replied, silent, needed
}
