package frames

import (
	"errors"
	"net/netip"

	"earshot/nft/frames/rawsock"
	"earshot/nft/spec"
)

var (
	errNotActive     = errors.New("this node does not answer for the address")
	errGatewaySilent = errors.New("the gateway does not answer this node")
)

// GatewayIgnores reports whether a gateway replies to this node's own address, but ignores both an ARP request and a
// ping from the virtual IP of a service with `active: one`. It returns an error if no test can show that. These frames
// attract the address and bypass the rules. So each leaves only while the interface has the address and active reports
// true.
func (t *Tester) GatewayIgnores(a spec.Address, gateway netip.Addr, active func() bool) (bool, error) {
	ns := t.taps.ns
	p, err := newEarlyProber(ns, a.Interface, gateway, replyFilter(gateway, a.Addr))
	if err != nil {
		return false, err
	}
	defer p.conn.Close()
	vip := prober{Address: a, ifi: p.ifi}
	own := vip.source(ns)
	if !vip.isNeighbour(ns, own) { // a floating IP is routed, and routers may ignore requests from other networks
		return false, errors.ErrUnsupported
	}
	whileActive := func(sendProbe func() error) func() error {
		return func() error {
			onInterface := vip.isNeighbour(ns, a.Addr)
			if !onInterface || !active() {
				return errNotActive
			}
			return sendProbe()
		}
	}
	reply, err := p.probeWithRetries(whileActive(func() error { return p.request(a.Addr) }))
	if reply != nil || err != nil {
		return false, err
	}
	mac, err := findGateway(ns, a.Interface, gateway, own)
	if mac == nil {
		return false, errors.Join(errGatewaySilent, err)
	}
	// A gateway with a route or a static entry needs no ARP.
	pinger, err := newEarlyProber(ns, a.Interface, gateway, rawsock.AllOf(echoReplyFields(gateway, a.Addr)...))
	if err != nil {
		return false, err
	}
	defer pinger.conn.Close()
	reply, err = pinger.probeWithRetries(whileActive(func() error { return pinger.ping(a.Addr, mac, rawsock.HopLimit) }))
	return reply == nil && err == nil, err
}
