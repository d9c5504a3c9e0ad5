package frames

import (
	"bytes"
	"net"
	"net/netip"
	"time"

	"earshot/nft/frames/rawsock"
	"earshot/nft/frames/route"
	"earshot/nft/spec"
)

const (
	// gatewayTries is how many requests in a row a gateway must leave without a reply.
	gatewayTries = 3
	// gatewayRetries is how many requests in a row go out quickly while there is no reply.
	gatewayRetries = 5
	// gatewayQuick is the least time between those requests, and gatewaySlow between all others.
	gatewayQuick, gatewaySlow = 150 * time.Millisecond, time.Second
)

// A gatewayProbe asks a gateway for its MAC. The reply shows that frames pass in both directions.
type gatewayProbe struct {
	counter
	prober     prober
	from       netip.Addr // this node's own address
	unanswered int
	last       time.Time
	state      spec.GatewayState
}

// Gateway reports whether the default gateway replies, and asks it again if that is due. Unlike Watch,
// it may go on for ever. Unwatch ends it.
func (t *Tester) Gateway(a spec.Address) (state spec.GatewayState, err error) {
	w := &t.watches
	w.mu.Lock()
	defer w.mu.Unlock()
	// Most calls only read the reply. The look-ups of link and route cost many times more.
	if g := w.gateways[network{a.Interface, a.Addr.Is6()}]; g != nil {
		g.read(time.Now())
		if !g.due(time.Now(), len(w.gateways)) {
			return g.state, nil
		}
	}
	err = t.taps.ns.Do(func() error {
		link, err := route.FindLink(a.Interface)
		if err == nil {
			state = w.askGateway(link.Interface, a)
		}
		return err
	})
	return state, err
}

// askGateway reads the reply to the last request and sends the next one, if that is due. The caller
// holds the lock and is in the namespace.
func (w *watches) askGateway(ifi *net.Interface, a spec.Address) spec.GatewayState {
	in := network{a.Interface, a.Addr.Is6()}
	now := time.Now()
	gateway, from := route.GatewayOn(ifi, a)
	if g := w.gateways[in]; g != nil && !g.fits(ifi, gateway, from) {
		w.forgetGateway(in)
	}
	g := w.gateways[in]
	if g == nil {
		if !gateway.IsValid() || !from.IsValid() || len(ifi.HardwareAddr) != 6 {
			return spec.GatewayNone
		}
		c, err := newCounter(ifi, in, protocolAbout(gateway), rawsock.AllOf(append(claimFields(gateway), rawsock.ToMAC(ifi.HardwareAddr)...)...))
		if err != nil {
			return spec.GatewayNone
		}
		g = &gatewayProbe{counter: c, prober: prober{Address: spec.Address{Addr: gateway}, conn: c.conn, ifi: ifi}, from: from, state: spec.GatewayPending}
		w.gateways[in] = g
	}
	g.read(now)
	if g.due(now, len(w.gateways)) {
		g.last = now
		g.unanswered++
		_ = g.prober.request(g.from) // a request that cannot leave gets no reply
	}
	return g.state
}

// fits reports whether interface, gateway and own address are still the same as when the probe was made.
func (g *gatewayProbe) fits(ifi *net.Interface, gateway, from netip.Addr) bool {
	p := g.prober
	return p.Addr == gateway && g.from == from && p.ifi.Index == ifi.Index && bytes.Equal(p.ifi.HardwareAddr, ifi.HardwareAddr)
}

// read takes in the reply to the last request, or its absence.
func (g *gatewayProbe) read(now time.Time) {
	replied, _ := g.got()
	switch {
	case replied:
		g.state, g.unanswered = spec.GatewayAnswers, 0
	case g.unanswered >= gatewayTries && now.Sub(g.last) >= gatewayQuick:
		g.state = spec.GatewaySilent
	}
}

// due reports whether it is time for a request. In a lasting state all networks share one slow pace.
func (g *gatewayProbe) due(now time.Time, networks int) bool {
	if g.unanswered > 0 && g.unanswered < gatewayRetries {
		return now.Sub(g.last) >= gatewayQuick
	}
	return now.Sub(g.last) >= gatewaySlow*time.Duration(networks)
}

func (w *watches) forgetGateway(in network) {
	if g := w.gateways[in]; g != nil {
		g.conn.Close()
		delete(w.gateways, in)
	}
}
