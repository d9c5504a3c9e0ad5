package nft

import (
	"errors"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"earshot/hashmode"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// The server of a node that is no longer active still has its sockets. What it writes must not reach the client, and
// the reset must.
func TestOnlyResetsLeaveAStandbyO2(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		f := newPlaneFixture(t)
		p := f.plane()
		db := nfttest.Web(v6, hashmode.Range(0, 0), hashmode.Set{}, hashmode.Set{})
		db.Single, db.Hash.Buckets, db.Hash.Mode = true, 1, hashmode.SourceIP
		self, err := p.NodeMAC(db.Interface)
		require.NoError(t, err)
		db.Relay = spec.Relay{Self: self, Unicast: true, Entry: true}
		leased(t, p, 1, db)
		target := netip.AddrPortFrom(db.Address, 80).String()
		var ln net.Listener
		f.Node.Do(func() { ln, err = net.Listen("tcp", target) })
		require.NoError(t, err)
		defer ln.Close()
		client := f.dial("tcp", target)
		server, err := ln.Accept()
		require.NoError(t, err)
		defer server.Close()

		db.Own, db.Relay.Entry = hashmode.Set{}, false
		require.NoError(t, p.Apply(spec.Ruleset{Index: 2, Services: []spec.Service{db}}))
		_, err = server.Write([]byte("committed"))
		require.NoError(t, err)
		if ended, err := resetFlows(p, db, hashmode.Range(0, 0)); ended != 1 || err != nil {
			t.Errorf("%d connections were reset: %v", ended, err)
		}
		require.NoError(t, client.SetReadDeadline(time.Now().Add(10*time.Second)))
		// The reset is ahead of what the client has got, so the client may ask again first.
		if n, err := client.Read(make([]byte, 16)); n > 0 || !errors.Is(err, unix.ECONNRESET) {
			t.Errorf("the client reads %d bytes: %v", n, err)
		}
	})
}

// A standby lacks the address, and IPv4 looks up no route from such a one. Rule N5 would keep the role from the node.
func TestAStandbyKnowsItsRouteAndItsGateway(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		f := newPlaneFixture(t)
		p := f.plane()
		gateway := nfttest.ClientAddr(v6)
		ipIn(t, f.Node, "route replace default via "+gateway.String())
		db := nfttest.Web(v6, hashmode.Set{}, hashmode.Set{}, hashmode.Set{})
		db.Single, db.Absent, db.Hash.Buckets, db.Hash.Mode, db.Address = true, true, 1, hashmode.SourceIP, db.Address.Next().Next()
		self, err := p.NodeMAC(db.Interface)
		require.NoError(t, err)
		db.Relay = spec.Relay{Self: self, Unicast: true}
		leased(t, p, 1, db)
		all, err := spec.Addresses([]spec.Service{db})
		require.NoError(t, err)
		if r, err := p.Network().ReplyRoute(all[0]); r.Way <= spec.WayNone || err != nil {
			t.Errorf("default route: %+v, %v", r, err)
		}
		if state, err := p.Network().Gateway(all[0]); state == spec.GatewayNone || err != nil {
			t.Errorf("the gateway is not asked: %v", err)
		}
		far := netip.MustParseAddr(map[bool]string{false: "198.51.100.7", true: "2001:db8:7::7"}[v6])
		routed, err := p.Network().Routed(all[0], []netip.Addr{gateway, far})
		require.NoError(t, err)
		require.Equal(t, []netip.Addr{far}, routed)
		ipIn(t, f.Node, "route del default via "+gateway.String())
		if r, err := p.Network().ReplyRoute(all[0]); r.Way > spec.WayNone || err != nil {
			t.Errorf("default route after its removal: %+v, %v", r, err)
		}
		for ifname, want := range map[string]netip.Addr{"": far, all[0].Interface: gateway} {
			got, err := p.Network().RepliesBy(all[0], ifname, []netip.Addr{gateway, far})
			if len(got) != 1 || got[0] != want || err != nil {
				t.Errorf("replies by %q go to %v, want %v: %v", ifname, got, want, err)
			}
		}
	})
}
