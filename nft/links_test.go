package nft

import (
	"net/netip"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"earshot/hashmode"
	"earshot/internal/devtools/testenv"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// ipIn runs commands of ip in a namespace.
func ipIn(t *testing.T, n *nfttest.Namespace, commands ...string) {
	t.Helper()
	for _, command := range commands {
		ip := exec.Command(testenv.Tool(t, "ip"), strings.Fields(command)...)
		n.Do(func() {
			if out, err := ip.CombinedOutput(); err != nil {
				t.Fatalf("ip %s: %v: %s", command, err, out)
			}
		})
	}
}

// The real servers of LVS have the virtual IP on lo. The command in the hint removes it.
func TestHintForAnAddressOnLoopback(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		f := newPlaneFixture(t)
		s := nfttest.Web(v6, all16(), hashmode.Set{}, hashmode.Set{})
		f.Node.Address("lo", netip.PrefixFrom(s.Address, 30).String())
		bad := worst(f.probe(s))
		require.Len(t, bad, 1, "findings")
		ipIn(t, f.Node, regexp.MustCompile(`addr del [^,]*`).FindString(bad[0].Fix))
		assert.Empty(t, worst(f.probe(s)), "findings")
	})
}

// A new bond shows LRO although its ports have none.
func TestUnicastOnANewBond(t *testing.T) {
	t.Parallel()
	f := newPlaneFixture(t)
	f.stack(netlink.NewLinkBond(named("bond0")), true)
	s := ownAll()
	s.Interface, s.Relay = "bond0", spec.Relay{Unicast: true}
	assert.Empty(t, f.bad("LRO", s), "findings")
}

// The routes of an interface in a VRF are in the table of that.
func TestRoutesInAVRF(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		f := newPlaneFixture(t)
		f.stack(&netlink.Vrf{LinkAttrs: named("blue"), Table: 9}, true)
		gateway := nfttest.ClientAddr(v6)
		ipIn(t, f.Node, "address flush dev blue", "address add "+nfttest.NodeIP+"/24 dev eth1", "address replace "+nfttest.NodeIP6+"/64 dev eth1 nodad",
			"route add default via "+gateway.String()+" vrf blue")
		s := nfttest.Web(v6, all16(), hashmode.Set{}, hashmode.Set{})
		p := f.plane()
		leased(t, p, 1, s)
		near, far := netip.PrefixFrom(s.Address, s.Address.BitLen()-8), netip.PrefixFrom(nfttest.Remote(v6, 9), s.Address.BitLen()-8)
		probe := func(vip netip.Prefix) (found []spec.Finding) {
			f.Node.Do(func() { found = ProbeRoute(s.Name, vip, "eth1") })
			return found
		}
		assert.Empty(t, probe(near), "findings")
		all, err := spec.Addresses([]spec.Service{s})
		require.NoError(t, err)
		if r, err := p.Network().ReplyRoute(all[0]); r.Way <= spec.WayNone || err != nil {
			t.Errorf("default route: %+v, %v", r, err)
		}
		if node, _ := f.exchange(p, s); node.Gateway == nil || node.Gateway.Address != gateway || !v6 && !node.GatewayPings {
			t.Errorf("the test frames do not ask the gateway: %+v", node)
		}
		ipIn(t, f.Node, "route del default via "+gateway.String()+" vrf blue")
		if r, err := p.Network().ReplyRoute(all[0]); r.Way > spec.WayNone || err != nil {
			t.Errorf("default route after its removal: %+v, %v", r, err)
		}
		found := probe(far)
		require.Len(t, found, 1, "findings")
		ipIn(t, f.Node, regexp.MustCompile("route add [^`]*").FindString(found[0].Fix))
		assert.Empty(t, probe(far), "findings with the hint's route")
	})
}
