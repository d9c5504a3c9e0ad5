package config

import (
	"bytes"
	"net"
	"net/netip"

	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// The values of mac_mode.
const (
	macMulticast = "multicast"
	macStealth   = "stealth" // a unicast MAC that no frame comes from
)

// mac reads the cluster MAC, or derives it from the address.
func (v value) mac(address netip.Prefix, mode string) string {
	if !v.given() {
		switch {
		case !address.IsValid():
			return ""
		case mode == macStealth:
			return spec.StealthMAC(address.Addr()).String()
		}
		return spec.DefaultMAC(address.Addr()).String()
	}
	mac, err := net.ParseMAC(v.text())
	if err != nil || len(mac) != 6 {
		v.refuse("%q is not a MAC address (write it as in 01:00:5e:28:38:14)", v.text())
		return ""
	}
	// A unicast service keeps the cluster MAC that it had before, of either kind.
	if mode == macStealth || mode == cluster.MACModeUnicast && spec.Stealth(mac) {
		v.checkStealth(mac)
	} else {
		v.checkMulticast(mac, address.Addr().Is6())
	}
	return v.is(mac.String())
}

// checkStealth refuses a MAC that a real interface could have.
func (v value) checkStealth(mac net.HardwareAddr) {
	if mac[0]&3 != 2 {
		v.advise("leave the key out: Earshot then derives the MAC from the address",
			"%s is not a stealth MAC: it must be unicast and locally administered, as in 02:…", mac)
	}
}

// checkMulticast refuses a MAC that reaches one node alone, and warns of one that other
// protocols use.
func (v value) checkMulticast(mac net.HardwareAddr, v6 bool) {
	prefix, others, whose := []byte{0x01, 0x00, 0x5e}, []byte{0x01, 0x00, 0x5e, 0, 0}, "224.0.0.x"
	if v6 {
		prefix, others, whose = []byte{0x33, 0x33}, []byte{0x33, 0x33, 0xff}, "solicited nodes"
	}
	switch {
	case bytes.Equal(mac, []byte{255, 255, 255, 255, 255, 255}):
		v.refuse("%s is the broadcast MAC", mac)
	case mac[0]&1 == 0:
		v.advise("leave the key out: Earshot then derives the MAC from the address",
			"%s is not a multicast MAC (its first byte is even): switches would send the frames to one node only", mac)
	case !bytes.HasPrefix(mac, prefix):
		v.warn("%s is outside %s: switches with snooping may not deliver it to every node",
			mac, net.HardwareAddr(prefix))
	case bytes.HasPrefix(mac, others):
		v.warn("%s is also a MAC of %s, which other protocols use", mac, whose)
	}
}
