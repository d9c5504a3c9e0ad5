package config

import (
	"net"
	"net/netip"
	"strings"

	"earshot/hashmode"
)

// address reads a virtual IP with its prefix length.
func (v value) address() netip.Prefix {
	if v.text() == "" {
		next := "choose an address that no machine has, as in 192.168.56.20/24"
		if !v.loader.isCommand && !v.loader.forCluster {
			next += "; for a service of the cluster, write only " + strings.Join(ownKeys, ", ")
		}
		v.advise(next, "missing")
		return netip.Prefix{}
	}
	p, err := netip.ParsePrefix(v.text())
	if err != nil {
		return netip.Prefix{} // refused already
	}
	if what := unusable(p); what != "" {
		v.refuse("%s is %s; no host can have it", v.text(), what)
	}
	return p
}

// unusable names the kind of an address that no host can have, or returns "".
func unusable(p netip.Prefix) string {
	ip := p.Addr()
	switch {
	case ip.IsLoopback():
		return "a loopback address"
	case ip.IsMulticast():
		return "a multicast address"
	case ip.IsUnspecified():
		return "no address"
	case ip.Is4In6():
		return "an IPv4 address written as IPv6"
	case p.Bits() == 0:
		return "an address in a network of length 0"
	case ip.Is6():
		return ""
	case ip == netip.AddrFrom4([4]byte{255, 255, 255, 255}):
		return "the broadcast address"
	case ip.As4()[0] == 0 || ip.As4()[0] >= 240:
		return "a reserved address"
	case p.Bits() >= 31: // has neither of the following
		return ""
	case ip == p.Masked().Addr():
		return "the address of the network itself"
	case ip == broadcast(p):
		return "the broadcast address of its network"
	}
	return ""
}

// broadcast is the last address of an IPv4 network.
func broadcast(p netip.Prefix) netip.Addr {
	ip := p.Addr().As4()
	mask := net.CIDRMask(p.Bits(), 32)
	for i := range ip {
		ip[i] |= ^mask[i]
	}
	return netip.AddrFrom4(ip)
}

func (v value) hash() hashmode.Mode {
	mode, err := hashmode.ParseMode(strings.ReplaceAll(v.text(), "_", "-"))
	if err != nil {
		var known []string
		for _, m := range hashmode.Modes() {
			known = append(known, string(m))
		}
		v.advise(didYouMean(v.text(), known), "%v", err)
	}
	v.is(string(mode))
	return mode
}

// prefix reads the length of the clients' networks, which only hash mode sourcenet has.
func (v value) prefix(address netip.Addr, mode hashmode.Mode) int {
	switch {
	case mode != hashmode.SourceNet && v.given():
		v.advise("set hash: sourcenet, or leave the key out", "works only with hash: %s", hashmode.SourceNet)
		return 0
	case mode != hashmode.SourceNet || !address.IsValid():
		return 0
	case !v.given():
		return hashmode.DefaultPrefix(address.Is6())
	}
	return v.number(1, address.BitLen())
}
