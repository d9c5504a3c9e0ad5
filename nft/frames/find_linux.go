package frames

import (
	"bytes"
	"errors"
	"net"
	"net/netip"
	"slices"

	"earshot/nft/conn"
	"earshot/nft/spec"
)

// FindMAC probes an address, and returns the first MAC that is not a.MAC, or nil. No switch takes the probe for a claim
// of the address.
func FindMAC(ns *conn.Namespace, a spec.Address) (net.HardwareAddr, error) {
	mac, _, err := findHolder(ns, a)
	if errors.Is(err, errMayBeProxy) { // ProbeConflict warns of that
		return nil, nil
	}
	return mac, err
}

// findHolder does the work of FindMAC. A result that is not sure may come from the cache of a switch.
func findHolder(ns *conn.Namespace, a spec.Address) (mac net.HardwareAddr, sure bool, err error) {
	p, err := newProber(ns, a)
	if err != nil {
		return nil, false, err
	}
	defer p.conn.Close()
	own := p.source(ns)
	if a.Addr.Is6() {
		mac, err = p.ask(func() error { return p.solicitAll(own) }, anyFrame)
		return mac, true, err
	}
	if !p.isNeighbour(ns, own) { // routers with proxy ARP reply to requests for other networks
		mac, err = p.ask(p.probeARP, mayAnswer)
		return mac, true, err
	}
	// The request takes the place of the second probe, because ARP inspection limits bursts.
	mac, err = p.askOnce(p.probeARP, mayAnswer, askAgain)
	if mac != nil || err != nil {
		return mac, true, err
	}
	mac, err = p.askOnce(func() error { return p.request(own) }, mayAnswer, answerTime)
	if mac == nil {
		return nil, false, err
	}
	return p.confirm(ns, mac)
}

// confirm checks a MAC that has replied to a request, but not to a probe.
func (p prober) confirm(ns *conn.Namespace, reported net.HardwareAddr) (mac net.HardwareAddr, sure bool, err error) {
	mac, err = p.ask(p.probeARP, answersProbe)
	if mac != nil || err != nil {
		return mac, true, err
	}
	port := testPort(ns, p.ifi)
	probesPass := port.gateway != nil && !port.dropsProbes
	if probesPass || bytes.Equal(reported, p.ifi.HardwareAddr) {
		return nil, false, nil
	}
	if port.mayBeProxy(p.Addr, reported) {
		holds, err := port.gatewayHolds(ns, p.Address)
		if !holds {
			return nil, false, err
		}
	}
	return reported, false, nil
}

// findGateway asks as the kernel would. A virtual router may reply to nothing else.
func findGateway(ns *conn.Namespace, ifname string, gateway, own netip.Addr) (net.HardwareAddr, error) {
	p, err := newProber(ns, spec.Address{Addr: gateway, Interface: ifname})
	if err != nil {
		return nil, err
	}
	defer p.conn.Close()
	return p.ask(func() error { return p.request(own) }, anyFrame)
}

// source returns the node's own address from which to ask, or the zero Addr. A global address goes first: filters know
// only the link-local address that follows from the MAC.
func (p prober) source(ns *conn.Namespace) netip.Addr {
	var own spec.TestClient
	_ = ns.Do(func() (err error) { // an interface may have none
		_, own, err = testClientOn(p.Address)
		return err
	})
	return own.Addr
}

// isNeighbour reports whether the address is in the same network as own.
func (p prober) isNeighbour(ns *conn.Namespace, own netip.Addr) bool {
	var all []net.Addr
	_ = ns.Do(func() (err error) { // after an error there is no such network
		all, err = p.ifi.Addrs()
		return err
	})
	return slices.ContainsFunc(all, func(have net.Addr) bool {
		network, err := netip.ParsePrefix(have.String())
		return err == nil && network.Addr() == own && network.Contains(p.Addr)
	})
}
