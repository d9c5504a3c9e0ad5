package nft

import (
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"earshot/hashmode"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// The node is in the group of the cluster MAC, so that switches with snooping deliver its frames.
// The membership follows the service, also to an interface that was made again. It outlasts the
// process, and ends with Flush.
func TestMembership(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		f := newPlaneFixture(t)
		var p *Plane
		f.Node.Do(func() {
			var err error
			p, err = Open(slog.New(slog.DiscardHandler), 0, 0)
			require.NoError(t, err)
		})
		s := nfttest.Web(v6, all16(), hashmode.Set{}, hashmode.Set{})
		with, without := spec.Ruleset{Index: 1, Services: []spec.Service{s}}, spec.Ruleset{Index: 1, Services: []spec.Service{stealthy(s)}}
		requireMember := func(what string, want bool) {
			t.Helper()
			require.Equal(t, want, f.IsMember(s.MAC), what)
		}
		requireMember("before", false)
		require.NoError(t, p.Apply(with))
		requireMember("served", true)
		require.NoError(t, p.Apply(without))
		requireMember("stealth", false)
		require.NoError(t, p.Apply(with))
		f.Node.Do(func() {
			link, err := netlink.LinkByName("eth1")
			require.NoError(t, err)
			require.NoError(t, netlink.LinkDel(link))
		})
		nfttest.Veth(f.Node, "eth1", f.Client, "c1")
		p.Resync()
		require.NoError(t, p.Apply(with))
		requireMember("interface made anew", true)
		require.NoError(t, p.Close())
		requireMember("closed", true)
		f.Node.Do(func() {
			_, err := Flush(slog.New(slog.DiscardHandler))
			require.NoError(t, err)
		})
		requireMember("flushed", false)
	})
}
