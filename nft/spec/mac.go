package spec

import (
	"net"
	"net/netip"
)

// DefaultMAC returns the multicast cluster MAC of a virtual IP.
//
// For IPv4 it is 01:00:5e and the low 23 bits of the address, so that a multicast group has it.
// 01:00:5e:00:00:xx belongs to the protocols of 224.0.0.x: bit 0x40 of the fourth byte avoids it.
//
// For IPv6 it is 33:33 and the low 32 bits of the address with the highest bit set, which is the
// range of groups without a fixed use (RFC 3307). 33:33:ff:xx:xx:xx belongs to neighbour discovery:
// the third byte is then bf.
func DefaultMAC(a netip.Addr) net.HardwareAddr {
	a = a.Unmap()
	if a.Is6() {
		b := a.As16()
		mac := net.HardwareAddr{0x33, 0x33, b[12] | 0x80, b[13], b[14], b[15]}
		if mac[2] == 0xff {
			mac[2] = 0xbf
		}
		return mac
	}
	b := a.As4()
	mac := net.HardwareAddr{0x01, 0x00, 0x5e, b[1] & 0x7f, b[2], b[3]}
	if mac[3] == 0 && mac[4] == 0 {
		mac[3] |= 0x40
	}
	return mac
}

// StealthMAC returns the stealth MAC of a virtual IP: 02, a byte for the IP version, and the
// low 32 bits of the address.
func StealthMAC(a netip.Addr) net.HardwareAddr {
	a = a.Unmap()
	b := a.AsSlice()
	mac := append(net.HardwareAddr{0x02, 0x04}, b[len(b)-4:]...)
	if a.Is6() {
		mac[1] = 0x06
	}
	return mac
}

// Stealth reports whether a cluster MAC is a stealth MAC. That is a unicast MAC from which no host
// ever sends a frame, so switches do not learn it, and send frames to it to every port.
func Stealth(mac net.HardwareAddr) bool { return mac[0]&1 == 0 }

// GroupOf returns a multicast group whose frames have the MAC, or the zero Addr if there is none. A
// switch with IGMP or MLD snooping sends frames with this MAC only to members of the group. The
// group is an administratively scoped one (239.x) for IPv4, and a transient one for IPv6.
func GroupOf(mac net.HardwareAddr) netip.Addr {
	switch {
	case mac[0] == 0x01 && mac[1] == 0x00 && mac[2] == 0x5e && mac[3] < 0x80:
		return netip.AddrFrom4([4]byte{239, mac[3], mac[4], mac[5]})
	case mac[0] == 0x33 && mac[1] == 0x33:
		return netip.AddrFrom16([16]byte{0: 0xff, 1: 0x15, 12: mac[2], 13: mac[3], 14: mac[4], 15: mac[5]})
	}
	return netip.Addr{}
}
