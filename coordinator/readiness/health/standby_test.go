package health

import (
	"errors"
	"hash/crc32"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
)

// socketsAt reads addresses. A name behind a slash is the socket's unit, and each mark ' stands for a restart.
func socketsAt(list string) (all []Listener) {
	for word := range strings.FieldsSeq(list) {
		at, unit, _ := strings.Cut(strings.TrimRight(word, "'"), "/")
		all = append(all, Listener{
			Address: netip.AddrPortFrom(netip.MustParseAddr(at), 53),
			Inode:   crc32.ChecksumIEEE([]byte(word)), Cgroup: uint64(crc32.ChecksumIEEE([]byte(unit))),
		})
	}
	return all
}

func TestASocketCheckOnAStandbyO13(t *testing.T) {
	const (
		vip4, vip6      = "192.0.2.20", "2001:db8::20"
		active, standBy = true, false
		bind            = "127.0.0.1 192.0.2.11"
	)
	type look struct {
		after         time.Duration
		role          bool
		sockets, want string
	}
	for name, tt := range map[string]struct {
		vip   string
		looks []look
	}{
		"BIND takes over, and hands back": {vip4, []look{
			{role: standBy, sockets: bind, want: "passes"},
			{after: time.Hour, role: active, sockets: bind, want: "unsure"},
			{after: bindLimit - time.Second, role: active, sockets: bind, want: "unsure"},
			{role: active, sockets: bind + " " + vip4, want: "passes"},
			{after: time.Hour, role: standBy, sockets: bind + " " + vip4, want: "passes"},
			{after: time.Hour, role: standBy, sockets: bind, want: "passes"},
			{after: time.Hour, role: active, sockets: bind, want: "unsure"},
		}},
		"dnsmasq has only loopback": {vip6, []look{
			{role: standBy, sockets: "127.0.0.1", want: "passes"},
			{role: standBy, sockets: "::1", want: "passes"},
		}},
		"no server": {vip4, []look{
			{role: standBy, want: "fails"},
			{role: standBy, sockets: "127.0.0.53", want: "fails"},
			{role: active, want: "fails"},
		}},
		"the other family":                 {vip6, []look{{role: standBy, sockets: "0.0.0.0", want: "fails"}}},
		"the first look of an active node": {vip4, []look{{role: active, sockets: bind, want: "fails"}}},
		"a server ignores the address until its restart": {vip4, []look{
			{role: standBy, sockets: bind, want: "passes"},
			{role: active, sockets: bind, want: "unsure"},
			{after: bindLimit, role: active, sockets: bind, want: "fails"},
			{after: time.Hour, role: standBy, sockets: bind, want: "fails"},
			{role: standBy, sockets: "127.0.0.1' 192.0.2.11'", want: "passes"},
		}},
		"a server is very late": {vip4, []look{
			{role: active, sockets: bind, want: "fails"},
			{role: active, sockets: bind + " " + vip4, want: "passes"},
			{role: standBy, sockets: bind, want: "passes"},
		}},
		"the active proxy ends, and its backend stays": {vip4, []look{
			{role: active, sockets: vip4 + " 192.0.2.11", want: "passes"},
			{role: active, sockets: "192.0.2.11", want: "fails"},
			{role: standBy, sockets: "192.0.2.11", want: "fails"},
		}},
		"the proxy of a standby ends": {vip4, []look{
			{role: standBy, sockets: vip4 + "/haproxy 192.0.2.11/backend", want: "passes"},
			{role: standBy, sockets: "192.0.2.11/backend", want: "fails"},
			{role: standBy, sockets: vip4 + "/haproxy' 192.0.2.11/backend", want: "passes"},
		}},
	} {
		synctest.Test(t, func(t *testing.T) {
			var s standby
			for i, l := range tt.looks {
				after(l.after)
				found, err := s.acceptingSockets(socketsAt(l.sockets), port{"udp", 53}, netip.MustParseAddr(tt.vip), l.role)
				got := map[string]bool{"passes": err == nil && len(found) > 0, "unsure": errors.Is(err, errUnsure), "fails": errors.Is(err, errNoListener)}
				if !got[l.want] {
					t.Errorf("%s: look %d: %v, %v, want: %s", name, i, found, err, l.want)
				}
			}
		})
	}
}

func TestOnlyDNSAndNTPServersMayWaitForTheAddressO13(t *testing.T) {
	for number, passes := range map[uint16]bool{53: true, 123: true, 853: true, 80: false, 3306: false, 5432: false} {
		for _, sockets := range []string{"127.0.0.1", "127.0.0.1 192.0.2.11", "192.0.2.11"} {
			var s standby
			all := socketsAt(sockets)
			for i, l := range all {
				all[i].Address = netip.AddrPortFrom(l.Address.Addr(), number)
			}
			_, err := s.acceptingSockets(all, port{"tcp", number}, netip.MustParseAddr("192.0.2.20"), false)
			assert.Equal(t, passes, err == nil, "port %d at %s: %v", number, sockets, err)
		}
	}
}

func TestOnlyAStandbyNeedsNoSocketAtTheAddress(t *testing.T) {
	for _, tt := range []struct {
		address           string
		oneActive, passes bool
	}{
		{address: "198.51.100.20", oneActive: true, passes: true},
		{address: "198.51.100.20", oneActive: false, passes: false},
		{address: "::1", oneActive: true, passes: false},
	} {
		address := netip.MustParseAddr(tt.address)
		if address.IsLoopback() && !ownAddresses()[address] {
			continue // this machine has no IPv6
		}
		service := Service{Address: address, OneActive: tt.oneActive, Has: func(string, uint16) bool { return true }}
		c := &check{port: port{"udp", 53}, locate: func() Service { return service }}
		_, err := c.direct(socketsAt("127.0.0.1"))
		assert.Equal(t, tt.passes, err == nil, "%+v: %v", tt, err)
	}
}
