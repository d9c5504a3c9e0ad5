package config

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"earshot/cmd/earshot/hint"
	"earshot/nft"
	"earshot/raftstore/cluster"
)

// listen reads "192.168.56.11:7440" or "eth1:7440".
func (v value) listen() string {
	if v.text() == "" {
		v.advise("name this node's own address or its interface, as in 192.168.56.11:7440 or eth1:7440", "missing")
		return ""
	}
	host, port, err := splitHostPort(v.text(), DefaultPort)
	if err != nil {
		v.refuse("%v", err)
		return ""
	}
	ip, err := netip.ParseAddr(host)
	switch {
	case err == nil && (ip.IsUnspecified() || ip.IsMulticast()):
		v.refuse("peers cannot reach %s; name this node's own address", host)
	case err != nil:
		if err := checkInterface(host); err != nil {
			v.refuse("%q is neither an address nor an interface: %v", host, err)
		}
	}
	return v.is(net.JoinHostPort(host, port))
}

// splitHostPort splits "host:port". The port may be missing, and is then the usual one.
func splitHostPort(s, usual string) (host, port string, err error) {
	if own, err := netip.ParsePrefix(s); err == nil { // as `ip addr` shows it
		s = own.Addr().String()
	}
	if ip, err := netip.ParseAddr(strings.Trim(s, "[]")); err == nil {
		return ip.String(), usual, nil
	}
	if _, err := strconv.ParseUint(s, 10, 16); err == nil {
		return "", "", fmt.Errorf("%s is a port, and the address is missing", s)
	}
	if !strings.Contains(s, ":") {
		s += ":" + usual
	}
	host, port, err = net.SplitHostPort(s)
	if err != nil || host == "" || strings.ContainsAny(host, " /") {
		return "", "", fmt.Errorf("%q is not host:port", s)
	}
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 || port[0] == '0' {
		return "", "", fmt.Errorf("%q: %q is not a port (1 to 65535)", s, port)
	}
	return host, port, nil
}

// ResolveListen returns the address on which the node listens for its peers.
// "eth1:7440" stands for the interface's first address that is not shared. It has the IP version of the
// peers, because they look for no other. If theirs is unknown, IPv4 comes before IPv6.
func (c Config) ResolveListen() (string, error) {
	near := netip.IPv4Unspecified() // the peers may have names
	for _, peer := range slices.Backward(c.Peers) {
		if at, err := netip.ParseAddrPort(peer); err == nil {
			near = at.Addr().WithZone("")
		}
	}
	return c.resolve("listen", c.follow(c.Listen, near), IPVersion(c.Peers...))
}

// ListenIsMissing reports that listen names an interface which the machine does not have.
func (c Config) ListenIsMissing() bool { return isMissing(c.Listen) }

func isMissing(listen string) bool {
	name := interfaceIn(listen)
	_, err := net.InterfaceByName(name)
	return name != "" && err != nil
}

// interfaceIn is the interface of an "interface:port", or "".
func interfaceIn(listen string) string {
	name, _, _ := net.SplitHostPort(listen) // resolve reports the error
	if _, err := netip.ParseAddr(name); err == nil {
		return ""
	}
	return name
}

// follow gives an "interface:port" the interface that has taken the place of the named one: a bridge, a bond or a VLAN
// above it, or the same card under a new name. The network of near shows which that is.
func (c Config) follow(listen string, near netip.Addr) string {
	name := interfaceIn(listen)
	if name == "" {
		return listen
	}
	if _, err := c.resolve("", listen, IPVersion(c.Peers...)); err == nil { // it still has an address
		return listen
	}
	named := name
	if isMissing(listen) {
		named = ""
	}
	_, port, _ := net.SplitHostPort(listen) // it has an interface
	return net.JoinHostPort(cmp.Or(nft.InterfaceFor(near, named), name), port)
}

// IPVersion is 4 or 6 if all addresses among some "host:port" have that version, and otherwise 0. Names do not count.
func IPVersion(hosts ...string) (version int) {
	for _, host := range hosts {
		at, err := netip.ParseAddrPort(host)
		if err != nil {
			continue
		}
		if version != 0 && version != versionOf(at.Addr()) {
			return 0
		}
		version = versionOf(at.Addr())
	}
	return version
}

func versionOf(ip netip.Addr) int {
	if ip.Unmap().Is4() {
		return 4
	}
	return 6
}

// anyVersion of IP will do.
const anyVersion = 0

// resolve puts the interface's address of an IP version into an "interface:port".
func (c Config) resolve(key, listen string, version int) (string, error) {
	host, port, err := net.SplitHostPort(listen)
	if err != nil {
		return "", fmt.Errorf("%s: %w", key, err)
	}
	if _, err := netip.ParseAddr(host); err == nil || host == "" {
		return listen, nil
	}
	ifi, err := net.InterfaceByName(host)
	if err != nil {
		return "", hint.Add(fmt.Errorf("%s: no interface named %s", key, host),
			"`ip -br addr` lists the interfaces and their addresses")
	}
	// The file does not name the services that the cluster stores, so the kernel says which are virtual IPs.
	addrs, err := nft.OwnAddresses(ifi.Index)
	if err != nil {
		return "", fmt.Errorf("%s: list addresses of %s: %w", key, host, err)
	}
	ip := firstAddress(addrs, c.Services)
	if !ip.IsValid() {
		return "", fmt.Errorf("%s: interface %s has no address of its own", key, host)
	}
	if version != anyVersion {
		addrs = slices.DeleteFunc(addrs, func(a netip.Addr) bool { return versionOf(a) != version })
		ip = firstAddress(addrs, c.Services)
	}
	if !ip.IsValid() {
		return "", hint.Add(fmt.Errorf("%s: interface %s has no IPv%d address of its own, and the peers use IPv%[3]d", key, host, version),
			"wait for DHCP, or add the address; if the nodes have changed their IP version, correct `peers`")
	}
	return net.JoinHostPort(ip.String(), port), nil
}

// firstAddress returns an interface's first address that no service has. Another program, such as
// keepalived before a migration, may have added a virtual IP.
func firstAddress(addrs []netip.Addr, services []cluster.Definition) netip.Addr {
	var v6 netip.Addr
	for _, ip := range addrs {
		shared := slices.ContainsFunc(services, func(d cluster.Definition) bool { return d.Address.Addr() == ip })
		switch {
		case shared || ip.IsLinkLocalUnicast():
		case ip.Is4():
			return ip
		case !v6.IsValid():
			v6 = ip
		}
	}
	return v6
}
