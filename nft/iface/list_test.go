package iface

import (
	"net"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// The kernel takes the label from the first address of an interface that is renamed.
func TestSharedAddressesAreKnownAfterARename(t *testing.T) {
	const life = 32
	for _, tt := range []struct {
		label  string
		scope  int
		life   int
		shared bool
	}{
		{label: "eth1:earshot", scope: unix.RT_SCOPE_HOST, life: life, shared: true},
		{label: "lan1", scope: unix.RT_SCOPE_HOST, life: life, shared: true},
		{label: "lan1", scope: unix.RT_SCOPE_HOST, life: -1},       // somebody's own
		{label: "lan1", scope: unix.RT_SCOPE_UNIVERSE, life: life}, // by DHCP
	} {
		ip := netip.MustParseAddr("192.168.56.20")
		a := assigned{Addr: netlink.Addr{
			IPNet: &net.IPNet{IP: ip.AsSlice(), Mask: net.CIDRMask(32, 32)}, Label: tt.label, Scope: tt.scope, ValidLft: tt.life,
		}, ip: ip, ifname: "lan1"}
		assert.Equal(t, tt.shared, a.shared(), "%+v", tt)
	}
}
