package nft

import (
	"bytes"
	"errors"
	"log/slog"
	"net"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"earshot/hashmode"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// taken reports whether eth1 takes frames to a unicast MAC.
func (f *planeFixture) taken(mac net.HardwareAddr) (found bool) {
	f.Node.Do(func() {
		link, err := netlink.LinkByName("eth1")
		require.NoError(f.T, err)
		all, err := netlink.NeighListExecute(netlink.Ndmsg{Family: unix.AF_BRIDGE, Index: uint32(link.Attrs().Index)})
		require.NoError(f.T, err)
		for _, n := range all {
			found = found || bytes.Equal(n.HardwareAddr, mac)
		}
	})
	return found
}

// Frames to the stealth MAC come in. Frames to other unicast MACs do not.
func TestStealth(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		f := newPlaneFixture(t)
		f.Serve()
		f.ClusterMAC = spec.StealthMAC
		s := stealthy(nfttest.Web(v6, hashmode.Range(0, 7), hashmode.Set{}, hashmode.Set{}))
		p := f.plane()
		leased(t, p, 1, s)
		o := f.Observer()
		mine, foreign := nfttest.ClientOf(v6, s.Hash, 3, 0), nfttest.ClientOf(v6, s.Hash, 9, 0)
		f.Handshake(o, mine)
		assert.Zero(t, o.Passed(nfttest.TCPTo80(foreign, nfttest.SYN)), "a foreign frame passed")
		before, _ := o.Counters()
		f.sendTo(net.HardwareAddr{2, 0, 0, 0, 0, 9}, nfttest.UDPTo(mine, 80))
		o.Passed(nfttest.TCPTo80(foreign, nfttest.SYN))
		if after, _ := o.Counters(); after != before {
			t.Error("a frame to another host was taken")
		}
	})
}

// When a service changes its kind of MAC, the old MAC goes. Flush finds both kinds, with our tables
// and without.
func TestStealthComesAndGoes(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		f := newPlaneFixture(t)
		empty := f.traces()
		p := f.plane()
		s := nfttest.Web(v6, all16(), hashmode.Set{}, hashmode.Set{})
		for i, mode := range []spec.Service{s, stealthy(s), s, stealthy(s)} {
			require.NoError(t, p.Apply(spec.Ruleset{Index: uint64(i), Services: []spec.Service{mode}}))
			multicast := strings.Contains(f.traces(), strings.ReplaceAll(s.MAC.String(), ":", ""))
			if want := spec.Stealth(mode.MAC); f.taken(spec.StealthMAC(s.Address)) != want || multicast == want {
				t.Fatalf("step %d: stealth MAC %v, multicast MAC %v", i, f.taken(spec.StealthMAC(s.Address)), multicast)
			}
		}
		f.flushRuleset()
		f.Node.Do(func() {
			_, err := Flush(slog.New(slog.DiscardHandler))
			require.NoError(t, err)
		})
		if f.taken(spec.StealthMAC(s.Address)) || f.traces() != empty {
			t.Errorf("left behind: %s (was %s)", f.traces(), empty)
		}
	})
}

// An interface that takes only one MAC is named in the error. The other services are served.
func TestStealthNeedsTheInterface(t *testing.T) {
	t.Parallel()
	f := newPlaneFixture(t)
	f.Node.Do(func() {
		parent, err := netlink.LinkByName("eth1")
		require.NoError(t, err)
		require.NoError(t, netlink.LinkAdd(&netlink.Macvlan{Name: "mv1", ParentIndex: parent.Attrs().Index, Mode: netlink.MACVLAN_MODE_BRIDGE}))
	})
	s := stealthy(other())
	s.Interface = "mv1"
	err := f.plane().Apply(spec.Ruleset{Index: 1, Services: []spec.Service{s, ownAll()}})
	var unsupported *spec.UnsupportedError
	if !errors.As(err, &unsupported) || !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("error %v", err)
	}
	if traces := f.traces(); !strings.Contains(traces, nfttest.SharedIP(false).String()) || strings.Contains(traces, s.Address.String()) {
		t.Errorf("traces %s", traces)
	}
}
