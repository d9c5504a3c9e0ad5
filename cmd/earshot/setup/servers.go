package setup

import (
	"cmp"
	"net"
	"net/netip"
	"slices"

	"earshot/coordinator/readiness/health"
	"earshot/hashmode"
	"earshot/internal/container"
)

// longestRange is the longest range of ports that is taken for so many servers. The ports of a longer
// range come and go, as with FTP and RTP.
const longestRange = 16

// A server is what listens on one port of a service on this machine.
type server struct {
	port    hashmode.Ports // a single one
	sockets []health.Listener
	program string // "" if it is unknown
	err     error  // why the sockets are unknown
	behind  container.View
	holders map[uint32][]process // of each socket, by inode
	// front is the port that clients use. It differs from port if the firewall redirects it, and translated is then the
	// address that the rule names, if any.
	front      hashmode.Ports
	translated netip.Addr
}

// singlePorts lists the ports one by one. Of a long range it has the first.
func singlePorts(ports []string) (single []hashmode.Ports, skipped []string) {
	for _, text := range ports {
		p, _ := hashmode.ParsePorts(text) // they have been validated
		last := int(p.Last)
		switch {
		case p.Protocol != "tcp" && p.Protocol != "udp":
			skipped = append(skipped, text)
			continue
		case p.Last-p.First >= longestRange:
			last = int(p.First)
			skipped = append(skipped, hashmode.Ports{Protocol: p.Protocol, First: p.First + 1, Last: p.Last}.String())
		}
		for n := int(p.First); n <= last; n++ {
			single = append(single, hashmode.Ports{Protocol: p.Protocol, First: uint16(n), Last: uint16(n)})
		}
	}
	return single, skipped
}

// findServers looks at the sockets of this machine. It sends nothing.
func findServers(ports []hashmode.Ports) []server {
	if len(ports) == 0 {
		return nil
	}
	holders := holdersBySocket()
	var all []server
	for _, p := range ports {
		all = append(all, serverOn(p, holders))
	}
	return all
}

func serverOn(p hashmode.Ports, holders map[uint32][]process) server {
	s := server{port: p, front: p, holders: holders}
	s.sockets, s.err = health.Listeners(p.Protocol, p.First)
	own := s.public()
	if len(own) == 0 {
		own = s.onLoopback()
	}
	s.program = s.programOf(own)
	return s
}

// at is the server that gets the clients of a virtual IP. A proxy there may have a backend at another address with
// the same port, whose sockets are left out.
func (s server) at(vip netip.Addr) server {
	front := s.receivers(vip)
	if len(front) == 0 {
		return s
	}
	s.program = cmp.Or(s.programOf(front), s.program)
	if container.OfEngine(s.program) { // it has a process for each address
		return s
	}
	s.sockets = slices.DeleteFunc(slices.Clone(s.sockets), func(l health.Listener) bool { return !s.sharesProcess(l, front) })
	return s
}

// receivers are the sockets that get the packets to an address. The kernel prefers the very address to a wildcard.
func (s server) receivers(address netip.Addr) []health.Listener {
	exact := slices.ContainsFunc(s.sockets, func(l health.Listener) bool { return l.Address.Addr() == address })
	return slices.DeleteFunc(slices.Clone(s.sockets), func(l health.Listener) bool {
		return !l.Takes(address) || exact && l.Address.Addr() != address
	})
}

// sharesProcess reports whether a socket is one of some others, or is held by a process that holds one of them.
func (s server) sharesProcess(l health.Listener, others []health.Listener) bool {
	holds := func(p process) bool { return slices.Contains(s.holders[l.Inode], p) }
	return slices.ContainsFunc(others, func(o health.Listener) bool {
		return o.Inode == l.Inode || slices.ContainsFunc(s.holders[o.Inode], holds)
	})
}

func (s server) programOf(sockets []health.Listener) (name string) {
	for _, l := range sockets {
		if holders := s.holders[l.Inode]; len(holders) > 0 {
			name = holders[0].name
		}
	}
	return name
}

// isProxy reports whether the server passes its clients on to another one. A container's server is unknown.
func (s server) isProxy() bool { return !s.published() && passesOn(s.program) }

func (s server) name() string {
	if s.published() {
		return "the container"
	}
	if s.program == "" || s.program == "master" { // Postfix's, which tells the user nothing
		return "the server"
	}
	return s.program
}

// public are the sockets that other machines can reach.
func (s server) public() []health.Listener {
	return slices.DeleteFunc(slices.Clone(s.sockets), func(l health.Listener) bool { return l.Address.Addr().IsLoopback() })
}

// onLoopback are the sockets at 127.0.0.1 and ::1. systemd-resolved has another address of loopback.
func (s server) onLoopback() []health.Listener {
	return slices.DeleteFunc(slices.Clone(s.sockets), func(l health.Listener) bool { return l.Address.Addr() != loopback(l.Address.Addr()) })
}

func (s server) takes(address netip.Addr) bool {
	return slices.ContainsFunc(s.sockets, func(l health.Listener) bool { return l.Takes(address) })
}

// reachedAt is the address at which a health check reaches the server. It must be the same on all
// nodes, so it is loopback or the virtual IP. It is invalid if neither leads to the server.
func (s server) reachedAt(vip netip.Addr) netip.Addr {
	for _, l := range s.public() {
		if l.Takes(loopback(vip)) {
			return loopback(vip)
		}
	}
	switch {
	case s.takes(vip) && isLocal(vip):
		return vip
	case !s.takes(vip) && s.takes(loopback(vip)): // a socket for each address, as dnsmasq and BIND have
		return loopback(vip)
	}
	return netip.Addr{}
}

func loopback(family netip.Addr) netip.Addr {
	if family.Is6() {
		return netip.IPv6Loopback()
	}
	return netip.AddrFrom4([4]byte{127, 0, 0, 1})
}

// isLocal reports whether this machine has an address. If not, a request to it would go to the network.
func isLocal(address netip.Addr) bool {
	all, _ := net.InterfaceAddrs()
	return hasIP(all, address)
}

func hasIP(all []net.Addr, address netip.Addr) bool {
	return slices.ContainsFunc(all, func(a net.Addr) bool {
		p, err := netip.ParsePrefix(a.String())
		return err == nil && p.Addr() == address
	})
}
