package nft

import (
	"errors"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

func named(name string) netlink.LinkAttrs {
	attrs := netlink.NewLinkAttrs()
	attrs.Name = name
	return attrs
}

// stack puts an interface above eth1 of the node, and moves the node's IPv4 address to it.
func (f *planeFixture) stack(upper netlink.Link, master bool) {
	f.T.Helper()
	f.Node.Do(func() {
		card, err := netlink.LinkByName("eth1")
		require.NoError(f.T, err)
		if !master {
			upper.Attrs().ParentIndex = card.Attrs().Index
		}
		if err = netlink.LinkAdd(upper); errors.Is(err, unix.EOPNOTSUPP) {
			f.T.Skipf("this kernel has no interfaces of type %s", upper.Type())
		}
		require.NoError(f.T, err)
		if upper.Type() == "bond" {
			require.NoError(f.T, netlink.LinkSetDown(card))
		}
		if master {
			require.NoError(f.T, netlink.LinkSetMaster(card, upper))
		}
		require.NoError(f.T, errors.Join(netlink.LinkSetUp(card), netlink.LinkSetUp(upper)))
		removeAddress(f.T, card, nfttest.NodeAddr(false).AsSlice())
	})
	f.Node.Address(upper.Attrs().Name, nfttest.NodeIP+"/24")
}

// A service names the card, but its packets arrive on the interface above. A port of a bond or bridge can never work, so
// the kernel gives the service up until it has the other name.
func TestInterfaceBelowAnother(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		upper  netlink.Link
		master bool
	}{
		{upper: &netlink.Bridge{LinkAttrs: named("up0")}, master: true},
		{upper: netlink.NewLinkBond(named("up0")), master: true},
		{upper: &netlink.Vlan{LinkAttrs: named("up0"), VlanId: 7}, master: false},
		{upper: &netlink.Macvlan{LinkAttrs: named("up0")}, master: false},
	} {
		t.Run(c.upper.Type(), func(t *testing.T) {
			f := newPlaneFixture(t)
			p, s := f.plane(), ownAll()
			leased(t, p, 1, s)
			f.stack(c.upper, c.master)
			assert.Empty(t, f.bad("eth1", s))
			for _, own := range []bool{true, false} {
				assert.Equal(t, "up0", p.InterfacesFor(map[netip.Addr]spec.InterfaceName{s.Address: {Name: "eth1", Own: own}})[s.Address])
			}
			p.Resync()
			err := p.Apply(spec.Ruleset{Index: 2, Services: []spec.Service{s}})
			if gaveUp := errors.Is(err, spec.ErrNoInterface) && strings.Contains(err.Error(), "eth1 is a port of up0"); gaveUp != c.master {
				t.Errorf("Apply: %v", err)
			}
			s.Interface = "up0"
			require.NoError(t, p.Apply(spec.Ruleset{Index: 3, Services: []spec.Service{s}}))
		})
	}
}

// The agent notices when its interface becomes a port.
func TestWatchReportsThatAnInterfaceJoinsABridge(t *testing.T) {
	t.Parallel()
	f := newPlaneFixture(t)
	p := f.plane()
	leased(t, p, 1, ownAll())
	changes := f.watch(p)
	f.Node.Do(func() {
		bridge := &netlink.Bridge{LinkAttrs: named("up0")}
		card, err := netlink.LinkByName("eth1")
		require.NoError(t, errors.Join(err, netlink.LinkAdd(bridge)))
		require.NoError(t, netlink.LinkSetMaster(card, bridge))
	})
	f.next(changes)
}

func TestStealthMACOnABond(t *testing.T) {
	t.Parallel()
	f := newPlaneFixture(t)
	bond := netlink.NewLinkBond(named("bond7"))
	bond.Mode = netlink.BOND_MODE_BALANCE_ALB
	f.stack(bond, true)
	s := ownAll()
	s.Interface = bond.Name
	assert.Empty(t, f.bad("balance-alb", s), "with a multicast MAC")
	if found := f.bad("bond bond7 has mode balance-alb", stealthy(s)); len(found) != 1 || !strings.Contains(found[0].Fix, "multicast") {
		t.Errorf("found %+v", found)
	}
}
