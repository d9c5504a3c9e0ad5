package setup

import (
	"net/netip"
	"testing"

	"earshot/cmd/earshot/hint"
)

func TestFindPlace(t *testing.T) {
	networks := func(texts ...string) (all []netip.Prefix) {
		for _, text := range texts {
			all = append(all, netip.MustParsePrefix(text))
		}
		return all
	}
	machine := []link{
		{name: "eth0", networks: networks("10.0.0.5/8", "fd00::5/64")},
		{name: "eth1", networks: networks("192.168.56.11/24")},
		{name: "eth2", networks: networks("192.168.56.12/24")},
		{name: "eth3", networks: networks("10.9.8.5/24")},
		{name: "eth4", networks: networks("172.16.0.5/16", "172.16.0.20/16")},
		{name: "eth5", lone: networks("fd05::5/128")},
	}
	for _, tt := range []struct{ address, name, iface, says, hint string }{
		{address: "10.1.2.3", iface: "eth0"},
		{address: "10.9.8.20", iface: "eth3"}, // by the longest prefix
		{address: "fd00::20", iface: "eth0"},
		{address: "192.168.56.20", name: "eth2", iface: "eth2"},
		{address: "192.168.56.20", says: "192.168.56.20 is in the network of eth1 and of eth2", hint: "say which: --interface eth1"},
		{address: "192.168.57.20", says: "no interface has a network with 192.168.57.20: there is eth0 10.0.0.0/8, eth0 fd00::/64, eth1 192.168.56.0/24, eth2 192.168.56.0/24, eth3 10.9.8.0/24, eth4 172.16.0.0/16",
			hint: "if the address is right, name the interface towards its clients: --interface NAME"},
		{address: "10.1.2.3", name: "eth1", iface: "eth1"}, // outside its networks
		{address: "fd05::20", name: "eth5", iface: "eth5"},
		{address: "10.1.2.3", name: "eth9", says: `there is no interface "eth9"`, hint: "`ip -br addr` lists the interfaces and their addresses"},
		{address: "192.168.56.11", says: "this machine has 192.168.56.11 itself", hint: "choose an address that no machine has: all nodes share it, and each keeps its own"},
		{address: "172.16.0.20", says: "this machine has 172.16.0.20 itself", hint: "ip addr del 172.16.0.20/16 dev eth4; Earshot adds it itself"},
	} {
		at, err := findPlace(machine, netip.MustParseAddr(tt.address), tt.name)
		if tt.says == "" && (err != nil || at.iface != tt.iface) {
			t.Errorf("%s %s: %v, %v", tt.address, tt.name, at, err)
		}
		if tt.says != "" && (err == nil || err.Error() != tt.says || hint.Of(err) != tt.hint) {
			t.Errorf("%s %s:\n%v\nhint: %s\nwant\n%s\nhint: %s", tt.address, tt.name, err, hint.Of(err), tt.says, tt.hint)
		}
	}
}
