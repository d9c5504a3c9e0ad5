package nft

import (
	"errors"
	"strings"
	"testing"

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
func (w *world) stack(upper netlink.Link, master bool) {
	w.T.Helper()
	w.Node.Do(func() {
		card, err := netlink.LinkByName("eth1")
		nfttest.Must(w.T, err)
		if !master {
			upper.Attrs().ParentIndex = card.Attrs().Index
		}
		if err = netlink.LinkAdd(upper); errors.Is(err, unix.EOPNOTSUPP) {
			w.T.Skipf("this kernel has no interfaces of type %s", upper.Type())
		}
		nfttest.Must(w.T, err)
		if upper.Type() == "bond" {
			nfttest.Must(w.T, netlink.LinkSetDown(card))
		}
		if master {
			nfttest.Must(w.T, netlink.LinkSetMaster(card, upper))
		}
		nfttest.Must(w.T, errors.Join(netlink.LinkSetUp(card), netlink.LinkSetUp(upper)))
		removeAddress(w.T, card, nfttest.NodeAddr(false).AsSlice())
	})
	w.Node.Address(upper.Attrs().Name, nfttest.NodeIP+"/24")
}

// A service names the card, but its packets arrive on the interface above. Probe names that one. A port of a
// bond or bridge can never work, so a running agent gives the service up, too.
func TestInterfaceBelowAnother(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		upper  netlink.Link
		master bool
	}{
		{&netlink.Bridge{LinkAttrs: named("up0")}, true},
		{netlink.NewLinkBond(named("up0")), true},
		{&netlink.Vlan{LinkAttrs: named("up0"), VlanId: 7}, false},
		{&netlink.Macvlan{LinkAttrs: named("up0")}, false},
	} {
		t.Run(c.upper.Type(), func(t *testing.T) {
			const fix = "write `interface: up0`"
			w := newWorld(t)
			p, s := w.plane(), ownAll()
			leased(t, p, 1, s)
			w.stack(c.upper, c.master)
			found := w.bad("eth1", s)
			if len(found) != 1 || found[0].Fix != fix || (found[0].Severity == spec.Fail) != c.master {
				t.Errorf("found %+v", found)
			}
			p.Resync()
			err := p.Apply(spec.Ruleset{Index: 2, Services: []spec.Service{s}})
			if gaveUp := errors.Is(err, spec.ErrNoInterface) && strings.Contains(err.Error(), "eth1 is a port of up0: "+fix); gaveUp != c.master {
				t.Errorf("Apply: %v", err)
			}
			s.Interface = "up0"
			nfttest.Must(t, p.Apply(spec.Ruleset{Index: 3, Services: []spec.Service{s}}))
		})
	}
}

// The agent notices when its interface becomes a port.
func TestBecomingAPortIsTold(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	p := w.plane()
	leased(t, p, 1, ownAll())
	changes := w.watch(p)
	w.Node.Do(func() {
		bridge := &netlink.Bridge{LinkAttrs: named("up0")}
		card, err := netlink.LinkByName("eth1")
		nfttest.Must(t, errors.Join(err, netlink.LinkAdd(bridge)))
		nfttest.Must(t, netlink.LinkSetMaster(card, bridge))
	})
	w.next(changes)
}

func TestStealthMACOnABond(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	bond := netlink.NewLinkBond(named("bond7"))
	bond.Mode = netlink.BOND_MODE_BALANCE_ALB
	w.stack(bond, true)
	s := ownAll()
	s.Interface = bond.Name
	if found := w.bad("balance-alb", s); len(found) > 0 {
		t.Errorf("with a multicast MAC: %+v", found)
	}
	if found := w.bad("bond bond7 has mode balance-alb", stealthy(s)); len(found) != 1 || !strings.Contains(found[0].Fix, "multicast") {
		t.Errorf("found %+v", found)
	}
}
