package nft

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"earshot/hashmode"
	"earshot/internal/devtools/testenv"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// setDisabled turns IPv6 of eth1 off (1) or on (0).
func (f *planeFixture) setDisabled(value string) {
	f.Node.Do(func() {
		require.NoError(f.T, os.WriteFile("/proc/sys/net/ipv6/conf/eth1/disable_ipv6", []byte(value), 0))
	})
}

// If the node cannot serve a service, it serves the others, and they follow later maps. As soon as
// it can, it serves that one, too.
func TestAServiceThatCannotBeServedLeavesTheOthers(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		spoil, mend func(*planeFixture, *spec.Service)
		why         error // nil: whatever the kernel says
	}{
		"no interface": {
			func(_ *planeFixture, s *spec.Service) { s.Interface = "eth2" },
			func(f *planeFixture, _ *spec.Service) { nfttest.Veth(f.Node, "eth2", f.Client, "c2") }, spec.ErrNoInterface,
		},
		"own address": {
			func(f *planeFixture, s *spec.Service) { f.Node.Address("eth1", s.Address.String()+"/24") },
			func(f *planeFixture, s *spec.Service) {
				f.Node.Do(func() {
					link, err := netlink.LinkByName("eth1")
					require.NoError(f.T, err)
					addr, err := netlink.ParseAddr(s.Address.String() + "/24")
					require.NoError(f.T, err)
					require.NoError(f.T, netlink.AddrDel(link, addr))
				})
			}, spec.ErrOwnAddress,
		},
		"no IPv6": {
			func(f *planeFixture, s *spec.Service) {
				*s = nfttest.Web(true, all16(), hashmode.Set{}, hashmode.Set{})
				f.setDisabled("1")
			},
			func(f *planeFixture, _ *spec.Service) { f.setDisabled("0") }, nil,
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newPlaneFixture(t)
			f.serveEcho()
			p := f.plane()
			bad := ownAll()
			c.spoil(f, &bad)
			good := other()
			refused := func(index uint64) {
				t.Helper()
				err := p.Apply(spec.Ruleset{Index: index, Services: []spec.Service{bad, good}})
				var partial *spec.PartialError
				if !errors.As(err, &partial) || len(partial.Services) != 1 || partial.Services[bad.Name] == nil || c.why != nil && !errors.Is(err, c.why) {
					t.Fatalf("map %d: error %v", index, err)
				}
				if held, _, err := p.MapIndex(); held != index || err != nil {
					t.Fatalf("the kernel holds map %d, %v", held, err)
				}
			}
			refused(1)
			require.NoError(t, p.Lease(time.Now().Add(time.Hour)))
			f.mustServe(good.Address)
			good.Own = hashmode.Range(0, 31)
			refused(2) // without a look at all that there is
			if got := f.bucketsIn(good.Name + "_own"); !got.Equal(good.Own) {
				t.Errorf("the other service's buckets are %v", got)
			}
			if strings.Contains(f.traces(), bad.Address.String()+"/32") || strings.Contains(f.traces(), bad.Address.String()+"/128") {
				t.Errorf("the address is there: %s", f.traces())
			}
			good.Own = hashmode.Range(0, 63)
			p.Resync()
			refused(3)
			if n := p.Repairs(); n != 0 {
				t.Errorf("%d repairs", n)
			}
			c.mend(f, &bad)
			p.Resync()
			rs := spec.Ruleset{Index: 4, Services: []spec.Service{bad, good}}
			require.NoError(t, p.Apply(rs))
			f.assertKernelHas(rs)
			f.mustServe(good.Address)
			if !strings.Contains(f.traces(), bad.Address.String()) {
				t.Errorf("the address is not there: %s", f.traces())
			}
		})
	}
}

// mustServe connects the client to port 80 of an address.
func (f *planeFixture) mustServe(a netip.Addr) {
	f.T.Helper()
	f.Client.Do(func() {
		c, err := net.DialTimeout("tcp", netip.AddrPortFrom(a, 80).String(), 5*time.Second)
		if err != nil {
			f.T.Error(err)
			return
		}
		require.NoError(f.T, c.Close())
	})
}

// An address leaves its old interface even if the new one does not exist, and even if the record of
// its place is lost.
func TestAnAddressLeavesForAnInterfaceThatIsNotThere(t *testing.T) {
	t.Parallel()
	f := newPlaneFixture(t)
	p := f.plane()
	s := ownAll()
	leased(t, p, 1, s)
	f.flushRuleset()
	s.Interface = "eth9"
	p.Resync()
	require.ErrorIs(t, p.Apply(spec.Ruleset{Index: 2, Services: []spec.Service{s}}), spec.ErrNoInterface)
	testenv.NotContains(t, f.traces(), s.Address.String())
}

// Other programs may make and remove interfaces while the agent lists them. No service is given up
// for that.
func TestChangingInterfacesAreNoReasonToGiveUp(t *testing.T) {
	t.Parallel()
	f := newPlaneFixture(t)
	p := f.plane()
	leased(t, p, 1, ownAll(), other())
	stop, stopped := make(chan struct{}), make(chan struct{})
	f.Node.Do(func() {
		h, err := netlink.NewHandle()
		require.NoError(t, err)
		pair := func(name string) netlink.Link {
			return &netlink.Veth{Name: name, PeerName: name + "p"}
		}
		for i := range 40 { // a list in several parts
			require.NoError(t, h.LinkAdd(pair(fmt.Sprintf("many%d", i))))
		}
		go func() {
			defer close(stopped)
			defer h.Close()
			for {
				select {
				case <-stop:
					return
				default:
				}
				for i := range 3 {
					link := pair(fmt.Sprintf("x%d", i))
					_ = h.LinkAdd(link)
					_ = h.LinkSetUp(link)
					_ = h.LinkDel(link)
				}
			}
		}()
	})
	for i := range uint64(200) {
		p.Resync()
		if err := p.Apply(spec.Ruleset{Index: i + 2, Services: []spec.Service{ownAll(), other()}}); err != nil {
			t.Errorf("map %d: %v", i+2, err)
			break
		}
	}
	close(stop)
	<-stopped
}
