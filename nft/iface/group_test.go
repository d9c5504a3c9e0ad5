package iface

import (
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// onNode returns addresses that are to be on the node's interface.
func onNode(t *testing.T, ips ...string) []spec.Address {
	t.Helper()
	var services []spec.Service
	for _, ip := range ips {
		addr := netip.MustParseAddr(ip)
		services = append(services, spec.Service{Name: ip, Address: addr, Interface: "eth1", MAC: spec.DefaultMAC(addr)})
	}
	all, err := spec.Addresses(services)
	require.NoError(t, err)
	return all
}

// put gives the node some addresses and removes others that it has.
func put(t *testing.T, s *Addresses, all []spec.Address) {
	t.Helper()
	require.NoError(t, s.Keep(all))
	if _, failed, err := s.Put(all); len(failed) > 0 || err != nil {
		t.Fatalf("%v, %v", failed, err)
	}
}

// The node is in the group of each address: of more groups than the kernel takes by default, and of
// two addresses with the same MAC until both are gone.
func TestEachAddressHasItsGroup(t *testing.T) {
	t.Parallel()
	w := nfttest.NewTestbed(t)
	s := open(w, 0)
	many := []string{"10.40.56.20", "192.168.56.20", "2001:db8::1:20", "fd56::1:20"}
	for last := byte(101); last <= 125; last++ {
		many = append(many, netip.AddrFrom4([4]byte{10, 1, 1, last}).String())
	}
	for _, ips := range [][]string{many, many[1:4], many[1:3], nil} {
		all := onNode(t, ips...)
		put(t, s, all)
		for _, ip := range many {
			mac, want := spec.DefaultMAC(netip.MustParseAddr(ip)), false
			for _, a := range all {
				want = want || a.MAC.String() == mac.String()
			}
			if w.IsMember(mac) != want {
				t.Errorf("with %v: member for %s is %v", ips, ip, !want)
			}
		}
	}
}

// The life of an address ended, and the kernel stayed in its group. The next agent can use both,
// and Flush ends both, also if no agent came.
func TestLeftoverGroupMembershipIsReusedAndFlushed(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		for _, again := range []bool{true, false} {
			w := nfttest.NewTestbed(t)
			s := open(w, 0)
			s.life = time.Second
			putShared(t, s, v6)
			nfttest.Eventually(t, "the address is gone", func() bool {
				present, err := s.Present()
				require.NoError(t, err)
				return len(present) == 0
			})
			s = open(w, time.Minute)
			if again {
				putShared(t, s, v6)
				assert.True(t, w.IsMember(spec.DefaultMAC(nfttest.SharedIP(v6))), "no member")
			}
			addr := nfttest.SharedIP(v6)
			_, err := s.Flush(map[netip.Addr]spec.Place{addr: {Interface: "eth1", MAC: spec.DefaultMAC(addr)}}, nil)
			require.NoError(t, err)
			if w.IsMember(spec.DefaultMAC(addr)) || life(w, v6) > 0 {
				t.Errorf("address again %v: Flush left the group or the address", again)
			}
		}
	})
}
