package setup

import (
	"context"
	"net/netip"
	"slices"
	"sync"

	"earshot/cmd/earshot/host/firewall"
	"earshot/coordinator/readiness/health"
	"earshot/hashmode"
	"earshot/nft"
	"earshot/nft/spec"
)

// A server without privileges often listens on a high port, to which the firewall redirects its clients. This machine's
// own packets do not pass such a rule, so the checks go to the port behind it.

// ownFirewall is read once for a command, because that runs several programs.
var ownFirewall = sync.OnceValue(func() firewall.Rules { return firewall.Read(context.Background()) })

// redirected is the server at the port of this machine to which the firewall leads the clients of a virtual IP. A rule
// for only some of them counts if the others would find no server.
func (s server) redirected(vip netip.Addr) server {
	client := firewall.FromClient(spec.FirewallPort{Address: vip, Interface: clientsInterface(vip), Numbers: s.port}, nil)
	for _, r := range ownFirewall().Redirects(client) {
		to := r.To.Addr()
		isHere := !to.IsValid() || to == vip || to.IsLoopback() || isLocal(to)
		if !isHere || r.To.Port() == s.port.First {
			continue
		}
		port := hashmode.Ports{Protocol: s.port.Protocol, First: r.To.Port(), Last: r.To.Port()}
		inner := serverOn(port, s.holders)
		inner.front, inner.translated = s.port, to
		if r.Sure || !s.takes(vip) && len(inner.sockets) > 0 {
			return inner
		}
	}
	return s
}

// clientsInterface is the interface with the network of a virtual IP, or "".
func clientsInterface(vip netip.Addr) string { return nft.InterfaceFor(vip, "") }

func (s server) isRedirected() bool { return s.front != s.port }

// label names the port as the service has it.
func (s server) label() string {
	if s.isRedirected() {
		return s.front.String() + ", which the firewall redirects to " + s.port.String()
	}
	return s.port.String()
}

// entrance is the address at which the clients of a virtual IP reach the server.
func (s server) entrance(vip netip.Addr) netip.Addr {
	if s.translated.IsValid() {
		return s.translated
	}
	return vip
}

// chooseTranslated is for DNAT to another address of this machine than the virtual IP. All nodes have that at any time,
// so nothing has to wait.
func (s server) chooseTranslated(ctx context.Context) choice {
	c, at := choice{port: s.port.String(), label: s.label()}, s.translated
	if !s.takes(at) {
		c.about, c.lacksServer = "no server listens on "+at.String(), !at.IsLoopback()
		return c
	}
	c.about = s.name() + " listens and takes its clients"
	if slices.ContainsFunc(s.public(), func(l health.Listener) bool { return l.Takes(at) }) {
		c.checks = []health.Spec{{Kind: "socket", Target: c.port}}
	}
	if !s.takes(loopback(at)) { // the other nodes have other addresses
		return c
	}
	p := protocolOf(s, loopback(at))
	if len(c.checks) == 0 && s.port.Protocol == "tcp" { // a socket check takes no server on loopback
		p.checks = append(p.checks, health.Spec{Kind: "tcp", Target: netip.AddrPortFrom(loopback(at), s.port.First).String()})
	}
	if request, err := firstThatPasses(ctx, p.checks); err == nil && len(p.checks) > 0 && s.mayAsk(loopback(at)) {
		c.checks, c.request = append(c.checks, paced(request, len(c.checks) > 0)), p.any
	}
	return c
}
