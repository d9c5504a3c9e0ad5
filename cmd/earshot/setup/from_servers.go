package setup

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"earshot/cmd/earshot/config"
	"earshot/cmd/earshot/hint"
	"earshot/cmd/earshot/host/units"
	"earshot/cmd/earshot/setup/stateful"
	"earshot/coordinator/readiness/health"
	"earshot/hashmode"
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
	// webServers are often the backend of another frontend on their machine, and then have none of the webPorts.
	webServers = strings.Fields("nginx caddy apache2 httpd lighttpd varnishd cache-main")
	webPorts   = []uint16{80, 443}
	// usualPorts count if nothing else shows what the clients use.
	usualPorts = strings.Fields("tcp/21 tcp/25 tcp/53 tcp/80 tcp/143 tcp/389 tcp/443 tcp/465 tcp/587 tcp/636 tcp/993 tcp/3128 tcp/6443 tcp/8080 tcp/8443 " +
		"udp/53 udp/123 udp/443 udp/514 udp/1812 udp/1813")
)

// adminPorts have the statistics and metrics of proxies.
var adminPorts = []uint16{1936, 2019, 8404, 8405, 9101, 9901}

// servers lists the sockets that the clients of a virtual IP use. A server that merely listens on all addresses is not among
// them: its failure would drain the node.
func (l listening) servers(vip netip.Addr) []units.Socket {
	var sure, used, backends, likely []units.Socket
	for _, s := range l.sockets {
		port := s.Port().String()
		isUsual := slices.Contains(usualPorts, port)
		isBound := s.Address.Addr() == vip && port != "udp/123" // ntpd binds to each address
		// A resolver has further UDP sockets for its own queries.
		isFrontend := slices.Contains(frontends, l.programs[s.Inode]) && (s.Protocol == "tcp" || isUsual)
		mayBeBackend := slices.Contains(webServers, l.programs[s.Inode]) && !slices.Contains(webPorts, s.Address.Port())
		facesClients := isFrontend && !mayBeBackend
		isWriter := l.writerAt(s) != ""
		switch {
		case !s.Takes(vip) || port == "tcp/22":
		case isBound, facesClients, isWriter, l.isUsed(s, vip) && (isFrontend || isUsual):
			sure = append(sure, s)
		case l.isUsed(s, vip): // perhaps only by a monitor
			used = append(used, s)
		case isFrontend:
			backends = append(backends, s)
		case isUsual:
			likely = append(likely, s)
		}
	}
	for _, some := range [][]units.Socket{sure, used, backends} {
		if len(some) > 0 {
			return some
		}
	}
	return likely
}

func (l listening) isUsed(s units.Socket, vip netip.Addr) bool {
	return s.Protocol == "tcp" && l.inUse[netip.AddrPortFrom(vip, s.Address.Port())]
}

// A purpose says how sure it is that a port is for the site's clients, the surest first.
type purpose int

const (
	standardPort purpose = iota
	usedPort
	unknownPort
	adminPort
)

func (l listening) purposeOf(s units.Socket, vip netip.Addr) purpose {
	port := s.Port().String()
	isAlternative := port == "tcp/8080" || port == "tcp/8443" // often a statistics page
	switch {
	case slices.Contains(adminPorts, s.Address.Port()):
		return adminPort
	case slices.Contains(usualPorts, port) && !isAlternative, stateful.At(port).Kind != stateful.None:
		return standardPort
	case l.isUsed(s, vip):
		return usedPort
	}
	return unknownPort
}

// ports lists the ports that a service names, and the main ones among them, which get checks. These are the surest ports of
// each program. They show its death, and the operator stays free to move the others, which keepalived did not watch.
func (l listening) ports(vip netip.Addr) (named, main []string) {
	servers := l.servers(vip)
	surest := map[string]purpose{}
	for _, s := range servers {
		program := l.programs[s.Inode]
		if before, seen := surest[program]; !seen || l.purposeOf(s, vip) < before {
			surest[program] = l.purposeOf(s, vip)
		}
	}
	for _, s := range servers {
		switch l.purposeOf(s, vip) {
		case surest[l.programs[s.Inode]]:
			main = append(main, s.Port().String())
		case usedPort:
			named = append(named, s.Port().String())
		}
	}
	return distinct(slices.Concat(named, main)), distinct(main)
}

func distinct(ports []string) []string { return slices.Compact(slices.Sorted(slices.Values(ports))) }

// ofTheMachine are ports of SSH, DHCP, RPC, name discovery and monitoring, which no client asks at a virtual IP for the sake of a
// service.
var ofTheMachine = strings.Fields("tcp/22 udp/68 udp/546 tcp/111 udp/111 udp/5353 tcp/5355 udp/5355 " +
	"udp/161 tcp/4949 tcp/5665 tcp/5666 tcp/6556 tcp/9100 tcp/10050 tcp/19999")

// isExporter knows Prometheus' exporters by their own names and by Debian's. The kernel keeps 15 letters of a name.
func isExporter(program string) bool {
	return strings.Contains(program, "_exp") || strings.Contains(program, "-exp") || strings.HasPrefix(program, "prometheus-") || program == "telegraf"
}

// firstDynamicPort is where the ports begin that the kernel hands out. They differ between machines.
const firstDynamicPort = 32768

// belongsToMachine reports a port that is no part of a service, although it may be open at a virtual IP.
func belongsToMachine(port, program string) bool {
	p, _ := hashmode.ParsePorts(port) // it is a socket's, or has been validated
	isDynamic := p.First >= firstDynamicPort && !slices.Contains(portsWithoutData, port)
	return slices.Contains(ofTheMachine, port) || isDynamic || strings.HasPrefix(program, "rpc") || isExporter(program)
}

// others lists the ports with a server that active-active services spread, but do not name.
func (l listening) others(services []cluster.Definition) (ports []string) {
	for _, s := range l.sockets {
		isSpread := slices.ContainsFunc(services, func(d cluster.Definition) bool {
			return s.Takes(d.Address.Addr()) && !d.OneActive() && d.OtherPorts != cluster.OtherPortsClosed
		})
		isNamed := slices.ContainsFunc(services, func(d cluster.Definition) bool { return len(d.Ports) > 0 && s.Serves(d) })
		if isSpread && !isNamed && !belongsToMachine(s.Port().String(), l.programs[s.Inode]) {
			ports = append(ports, s.Port().String())
		}
	}
	return distinct(ports)
}

// checkServers refuses a backup that lacks one of the master's unchecked servers. Its share of their clients would be refused.
func (mig migration) checkServers(master string) error {
	ports, _ := singlePorts(mig.from.Servers)
	for _, s := range findServers(ports) {
		if len(s.public()) == 0 {
			return hint.Add(fmt.Errorf("%s has a server on %s, and this machine has none", master, s.port),
				"start it here. If no client uses it at a virtual IP, remove the port from --servers")
		}
	}
	return nil
}

// warnOfOwnClients counts this machine's connections to virtual IPs that it does not have. They end when it gets these.
func (mig migration) warnOfOwnClients() (count int) {
	elsewhere := slices.DeleteFunc(mig.addresses(), isLocal)
	_ = sockets.Query{States: sockets.Established}.Each(func(c sockets.Connection) { // it only refines the plan
		if slices.Contains(elsewhere, c.Peer.Addr()) {
			count++
		}
	})
	if count > 0 {
		mig.say("warning", "programs on this machine have connections to %s: %d. The takeover resets them", listed(elsewhere), count)
	}
	return count
}

// writerAt names the server of a socket if it is a database, a file server or a broker.
func (l listening) writerAt(s units.Socket) string {
	return target{port: s.Port().String(), program: l.programs[s.Inode]}.server().Name
}

// writers are TODOs for servers that seldom can serve on all nodes at once.
func (l listening) writers(vip netip.Addr) (todo []string) {
	for _, s := range l.sockets {
		if server := l.writerAt(s); s.Takes(vip) && server != "" {
			todo = append(todo, fmt.Sprintf("%s listens on %s at %s, and all nodes would serve its clients. If those need one server, add active=one to this command (docs/active-one.md)",
				server, s.Port(), vip))
		}
	}
	return slices.Compact(todo)
}

// chooseChecks has the checks that init would choose for the main ports of a virtual IP.
func (l listening) chooseChecks(ctx context.Context, address netip.Prefix) []choice {
	_, main := l.ports(address.Addr())
	return draft{address: address, ports: main, hasMaster: true}.chooseChecks(ctx)
}

// complete gives an imported service its ports, and the chosen checks beside keepalived's. own is the node's address for
// the others.
func (l listening) complete(d cluster.Definition, checks, chosen []health.Spec, own netip.Addr) (_ service, todo []string) {
	vip := d.Address.Addr()
	d.Ports, _ = l.ports(vip)
	d.Implied = []string{"udp_repeat", "udp_timeout", "move_when"} // keepalived has no such keys
	if d.OneActive() {
		chosen = forStandby(chosen, vip)
	}
	checks = joinChecks(checks, chosen)
	if own.Is4() != vip.Is4() { // local clients would be sent to that address
		d.LocalClients = ""
	}
	if !slices.ContainsFunc(checks, func(c health.Spec) bool { return !strings.HasSuffix(c.Target, "/operstate") }) {
		todo = append(todo, fmt.Sprintf("no known server listens at %s. If it is a gateway, keep keepalived; otherwise write its ports and a check", vip))
	}
	if !d.OneActive() {
		todo = slices.Concat(todo, l.writers(vip), l.connectsFrom(vip))
	}
	return service{name: d.Name, iface: d.Interface, lines: config.Lines(d, checks, nil)}, todo
}
