package setup

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"earshot/cmd/earshot/config"
	"earshot/cmd/earshot/internal/stateful"
	"earshot/cmd/earshot/internal/units"
	"earshot/coordinator/health"
	"earshot/internal/sockets"
	"earshot/raftstore/cluster"
)

// keepalived's config names no ports, and its checks may not notice a stopped server. This file finds the servers.

// listening is what waits for clients on this machine.
type listening struct {
	sockets  []units.Socket
	programs map[uint32]string       // by inode
	inUse    map[netip.AddrPort]bool // the local ends of TCP connections
}

func findListening(vips []netip.Addr) listening {
	var everyPort []cluster.Definition
	for _, vip := range vips {
		everyPort = append(everyPort, cluster.Definition{Address: netip.PrefixFrom(vip, vip.BitLen())})
	}
	l := listening{programs: programsBySocket(), inUse: map[netip.AddrPort]bool{}}
	l.sockets, _ = units.Sockets(everyPort) // a service without a server and a check is a TODO
	_ = sockets.Query{States: sockets.Established}.Each(func(c sockets.Connection) {
		if slices.Contains(vips, c.Local.Addr()) {
			l.inUse[c.Local] = true
		}
	})
	return l
}

var (
	// proxies may stand before a database, and can still run on all nodes.
	proxies = strings.Fields("haproxy nginx envoy traefik caddy")
	// frontends are what keepalived usually makes redundant.
	frontends = append(strings.Fields("apache2 httpd lighttpd varnishd cache-main squid dnsmasq unbound named pihole-FTL dnsdist pdns_server pdns_recursor coredns"), proxies...)
	// usualPorts count if nothing else shows what the clients use.
	usualPorts = strings.Fields("tcp/21 tcp/25 tcp/53 tcp/80 tcp/143 tcp/389 tcp/443 tcp/465 tcp/587 tcp/636 tcp/993 tcp/3128 tcp/6443 tcp/8080 tcp/8443 " +
		"udp/53 udp/123 udp/443 udp/514 udp/1812 udp/1813")
)

// ports lists what the clients of a virtual IP use. Each gets a check, so a server that merely listens on all
// addresses must not be among them: its failure would drain the node.
func (l listening) ports(vip netip.Addr) []string {
	var sure, likely []string
	for _, s := range l.sockets {
		port := s.Port().String()
		isUsual := slices.Contains(usualPorts, port)
		isBound := s.Address.Addr() == vip && port != "udp/123" // ntpd binds to each address
		isUsed := s.Protocol == "tcp" && l.inUse[netip.AddrPortFrom(vip, s.Address.Port())]
		// A resolver has further UDP sockets for its own queries.
		isFrontend := slices.Contains(frontends, l.programs[s.Inode]) && (s.Protocol == "tcp" || isUsual)
		switch {
		case !s.Takes(vip) || port == "tcp/22":
		case isBound || isUsed || isFrontend:
			sure = append(sure, port)
		case isUsual || stateful.At(port).Kind != stateful.None:
			likely = append(likely, port)
		}
	}
	if len(sure) == 0 {
		sure = likely
	}
	slices.Sort(sure)
	return slices.Compact(sure)
}

// writers are TODOs for servers that seldom can serve on all nodes at once.
func (l listening) writers(vip netip.Addr) (todo []string) {
	for _, s := range l.sockets {
		server := stateful.At(s.Port().String())
		if s.Takes(vip) && server.Kind != stateful.None && !slices.Contains(proxies, l.programs[s.Inode]) {
			todo = append(todo, fmt.Sprintf("%s listens on %s at %s, and all nodes would serve its clients. If those need one server, write active: one (docs/active-one.md)",
				server.Name, s.Port(), vip))
		}
	}
	return slices.Compact(todo)
}

// complete gives an imported service its ports, and a check of each.
func (l listening) complete(d cluster.Definition, checks []health.Spec) (_ service, todo []string) {
	vip := d.Address.Addr()
	d.Ports = l.ports(vip)
	checks = slices.Clone(checks)
	for _, port := range d.Ports {
		checks = append(checks, health.Spec{Kind: "socket", Target: port})
	}
	if !slices.ContainsFunc(checks, func(c health.Spec) bool { return !strings.HasSuffix(c.Target, "/operstate") }) {
		todo = append(todo, fmt.Sprintf("no known server listens at %s. If it is a gateway, keep keepalived; otherwise write its ports and a check", vip))
	}
	var more []string
	if !d.OneActive() {
		todo = append(todo, l.writers(vip)...)
		more = draft{ports: d.Ports}.udpLines()
	}
	if !d.OneActive() && slices.Contains(d.Ports, "tcp/21") {
		d.MoveWhen = cluster.MoveWhenIdle
	}
	return service{name: d.Name, iface: d.Interface, lines: append(config.Lines(d, checks, nil), more...)}, todo
}
