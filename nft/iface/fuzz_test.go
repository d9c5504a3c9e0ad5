package iface

import (
	"slices"
	"testing"

	route "github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"earshot/nft/conn"
)

// Any bytes can be read as a message about an address or a link.
func FuzzRouteMessage(f *testing.F) {
	f.Add(conn.AppendAttribute([]byte{unix.AF_INET, 24, 0, 0, 2, 0, 0, 0}, unix.IFA_LOCAL, 192, 0, 2, 20))
	f.Add(conn.AppendAttribute(make([]byte, unix.SizeofIfInfomsg), unix.IFLA_IFNAME, 'e', 't', 'h', '1', 0))
	f.Fuzz(func(t *testing.T, data []byte) {
		data = slices.Clip(data)
		if a, ok := parseAddress(data); ok && len(a.IP) != a.ip.BitLen()/8 {
			t.Errorf("%v is %v, too", a.ip, a.IP)
		}
		parseLink(route.Message{Data: data})
	})
}
