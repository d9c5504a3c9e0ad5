package setup

import (
	"cmp"
	"context"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"earshot/cmd/earshot/host/units"
	"earshot/cmd/earshot/setup/stateful"
	"earshot/coordinator/services/cleartext"
	"earshot/hashmode"
	"earshot/internal/container"
	"earshot/raftstore/cluster"
)

// This file finds out what kind of server the clients of a service reach.

// A target is one port, and what has it on this machine.
type target struct {
	port    string
	inner   string // the port to which it leads, in a container or by a redirect, or ""
	program string // "" if it is unknown
	listens bool
	// isOwn: the port is one of the service's. isReached: the virtual IP leads to its server.
	isOwn, isReached bool
}

type targets []target

// findTargets has the single ports that a service names, and each other port with a server.
func findTargets(ctx context.Context, address netip.Prefix, ports []string) (all targets) {
	vip := address.Addr()
	named, _ := singlePorts(ports)
	byPort := map[string]target{}
	for _, p := range named {
		byPort[p.String()] = target{port: p.String(), isOwn: true}
	}
	sockets, _ := units.AllSockets() // the numbers of the ports still count
	rank := func(s units.Socket) int {
		return slices.Index([]bool{s.Address.Addr() == vip, s.Takes(vip), true}, true)
	}
	// The kernel prefers the very address to a wildcard. A server at another address may be given the virtual IP later.
	slices.SortStableFunc(sockets, func(a, b units.Socket) int { return cmp.Compare(rank(a), rank(b)) })
	programs, service := programsBySocket(), cluster.Definition{Address: address, Ports: ports}
	for _, s := range sockets {
		t, isNamed := byPort[s.Port().String()]
		if t.listens {
			continue
		}
		t = target{port: s.Port().String(), program: programs[s.Inode], listens: true, isOwn: isNamed || s.Serves(service), isReached: s.Takes(vip)}
		if container.OfEngine(t.program) && t.isReached {
			t.inner = innerPort(ctx, s.Port(), vip)
		}
		byPort[t.port] = t
	}
	for _, s := range findServers(named) {
		s = s.redirected(vip)
		if s.isRedirected() {
			reached := s.takes(s.entrance(vip))
			byPort[s.front.String()] = target{port: s.front.String(), inner: s.port.String(), program: s.program, listens: reached, isOwn: true, isReached: reached}
		}
	}
	for _, port := range slices.Sorted(maps.Keys(byPort)) {
		all = append(all, byPort[port])
	}
	return all
}

func innerPort(ctx context.Context, published hashmode.Ports, vip netip.Addr) string {
	inner := findServers([]hashmode.Ports{published})[0].followed(ctx, vip).behind.At.Port()
	return hashmode.Ports{Protocol: published.Protocol, First: inner, Last: inner}.String()
}

// isProxy reports a server that may stand before a database, and chooses the primary itself.
func (t target) isProxy() bool {
	return slices.ContainsFunc(proxies, func(name string) bool { return strings.HasPrefix(t.program, name) })
}

func (t target) server() stateful.Server {
	if t.isProxy() {
		return stateful.Server{}
	}
	return cmp.Or(stateful.Running(t.program), stateful.Likely(t.port, t.inner))
}

// stateful returns the first of a service's own ports with such a server. One with one writer comes before a broker.
func (all targets) stateful() (first target) {
	for _, t := range all {
		switch server := t.server(); {
		case !t.isOwn:
		case server.HasOneWriter():
			return t
		case server.Kind != stateful.None:
			first = cmp.Or(first, t)
		}
	}
	return first
}

func (all targets) hasWriter() bool { return all.stateful().server().HasOneWriter() }

// writerBeside finds a database or a file server at a port that the service does not name.
func (all targets) writerBeside() (_ target, found bool) {
	i := slices.IndexFunc(all, func(t target) bool { return !t.isOwn && t.isReached && t.server().HasOneWriter() })
	if i < 0 {
		return target{}, false
	}
	return all[i], true
}

// spread says what an open port with such a server would do.
func (t target) spread() string {
	return t.server().Name + " listens at " + t.port + " of this address, too, where all nodes would take writes"
}

// login names a protocol at the service's own ports that has logins in clear text, or is "".
func (all targets) login() string {
	for _, t := range all {
		if protocol := cmp.Or(cleartext.Protocol(t.port, t.program), cleartext.Protocol(t.inner, "")); t.isOwn && protocol != "" {
			return protocol
		}
	}
	return ""
}

// portsWithoutData belong to the web, proxies, mail relays, DNS, NTP, syslog, RADIUS and VPNs.
var portsWithoutData = strings.Fields("tcp/80 tcp/443 udp/443 tcp/8080 tcp/8443 tcp/3128 tcp/6443 tcp/25 tcp/465 tcp/587 tcp/53 udp/53 tcp/853 " +
	"udp/123 tcp/514 udp/514 udp/1812 udp/1813 udp/500 udp/4500 tcp/1194 udp/1194 udp/51820")

// haveNoData reports that servers were found, and that each is known to keep nothing that a second active node could
// damage. Any database on the machine counts, because a web server may write to it.
func (all targets) haveNoData() bool {
	found := false
	for _, t := range all {
		isKnown := slices.Contains(frontends, t.program) || t.isProxy() || slices.Contains(portsWithoutData, t.port) || slices.Contains(portsWithoutData, t.inner)
		switch {
		case t.server().HasOneWriter():
			return false
		case !t.isOwn || belongsToMachine(t.port, t.program):
		case !isKnown:
			return false
		default:
			found = found || t.listens
		}
	}
	return found
}
