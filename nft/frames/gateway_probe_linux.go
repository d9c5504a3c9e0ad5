package frames

import (
	"net"
	"net/netip"
	"time"

	"github.com/mdlayher/arp"

	"earshot/nft/spec"
)

const (
	// gatewayTries is how many requests in a row a gateway must leave without a reply.
	gatewayTries = 3
	// gatewayQuick is the least time between the first requests, and gatewaySlow between the later ones.
	gatewayQuick, gatewaySlow = 150 * time.Millisecond, time.Second
)

// A gatewayProbe asks a gateway for its MAC. The reply shows that frames pass in both directions.
type gatewayProbe struct {
	counter
	prober     prober
	from       netip.Addr // this node's own address
	sent       int
	unanswered int
	last       time.Time
	state      spec.GatewayState
}

// askGateway reads the reply to the last request and sends the next one, if that is due. The caller
// holds the lock and is in the namespace.
func (w *watches) askGateway(ifi *net.Interface, a spec.Address) spec.GatewayState {
	in, now := network{a.Interface, a.Addr.Is6()}, time.Now()
	gateway, from := gatewayOn(ifi, a.Addr)
	if g := w.gateways[in]; g != nil && g.prober.Addr != gateway {
		w.forgetGateway(in)
	}
	g := w.gateways[in]
	if g == nil {
		if !gateway.IsValid() || !from.IsValid() || len(ifi.HardwareAddr) != 6 {
			return spec.GatewayNone
		}
		c, err := newCounter(ifi, in, protocolAbout(gateway), allOf(append(claimFields(gateway), toMAC(ifi.HardwareAddr)...)...))
		if err != nil {
			return spec.GatewayNone
		}
		g = &gatewayProbe{counter: c, prober: prober{Address: spec.Address{Addr: gateway}, conn: c.conn, ifi: ifi}, from: from, state: spec.GatewayPending}
		w.gateways[in] = g
	}
	switch replied, _ := g.got(); {
	case replied:
		g.state, g.unanswered = spec.GatewayAnswers, 0
	case g.unanswered >= gatewayTries && now.Sub(g.last) >= gatewayQuick:
		g.state = spec.GatewaySilent
	}
	// In a lasting fault all networks share one slow pace, and take turns.
	quick := g.sent < gatewayTries && now.Sub(g.last) >= gatewayQuick
	if quick || now.Sub(g.last) >= gatewaySlow*time.Duration(len(w.gateways)) {
		g.last = now
		g.sent++
		g.unanswered++
		_ = g.request() // one that cannot leave gets no reply
	}
	return g.state
}

func (w *watches) forgetGateway(in network) {
	if g := w.gateways[in]; g != nil {
		g.conn.Close()
		delete(w.gateways, in)
	}
}

// request asks as the kernel would. A probe without a sender's address could make a router that is
// just starting take its own address for a duplicate.
func (g *gatewayProbe) request() error {
	p := g.prober
	if p.Addr.Is4() {
		return p.sendARP(arp.OperationRequest, p.ifi.HardwareAddr, g.from)
	}
	return p.solicitFrom(g.from)
}
