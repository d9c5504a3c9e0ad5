package nft

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"earshot/hashmode"
	"earshot/nft/frames"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// The rules of a claim are no map. A later process does not go by them, and ends their lease (rule
// S11). The process that made them goes back to its map, and to no older one (rule P11).
func TestClaimRulesAreNotAdoptedAsAMapS11(t *testing.T) {
	t.Parallel()
	f := newPlaneFixture(t)
	p := f.plane()
	leased(t, p, 5, ownAll())
	require.NoError(t, p.Apply(spec.Ruleset{Index: 6, Claim: true, Services: []spec.Service{ownAll()}}))
	if index, _, err := p.MapIndex(); index != 0 || err != nil {
		t.Errorf("the kernel has map %d, %v", index, err)
	}
	if err := p.Apply(spec.Ruleset{Index: 4, Services: []spec.Service{ownAll()}}); !errors.Is(err, spec.ErrOlder) {
		t.Errorf("an older map after a claim: %v", err)
	}
	assert.NotZero(t, f.left(p), "the lease has ended")
	f.plane() // a later process
	if left := f.left(p); left > 0 {
		t.Errorf("a later process leaves the claim a lease of %v", left)
	}
	require.NoError(t, p.Apply(spec.Ruleset{Index: 5, Services: []spec.Service{ownAll()}}))
	leaseLong(t, p)
	f.plane()
	assert.NotZero(t, f.left(p), "a later process has ended the lease of a map")
}

// Beacons arrive by the clients' network. They pass no rule, and need no lease. A kernel answers for a
// virtual IP only with a lease.
func TestTwoNodesWatchEachOther(t *testing.T) {
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		f := newPlaneFixture(t)
		p := f.plane()
		s := nfttest.Web(v6, all16(), hashmode.Set{}, hashmode.Set{})
		require.NoError(t, p.Apply(spec.Ruleset{Index: 1, Services: []spec.Service{s}}))
		here, peer := p.Network(), frames.NewTester(frames.NewTaps(f.Client.Conn()), nil)
		go func() { _ = here.Run(t.Context(), []string{"eth1"}) }()
		go peer.Run(t.Context(), []string{"c1"})
		at, err := spec.Addresses([]spec.Service{s})
		require.NoError(t, err)
		there := slices.Clone(at)
		there[0].Interface = "c1"

		nfttest.Eventually(t, "a beacon from the peer", func() bool {
			_ = peer.SendBeacon(there, []byte("hello"))
			return slices.ContainsFunc(here.Beacons(), func(b []byte) bool { return string(b[:5]) == "hello" })
		})
		nfttest.Eventually(t, "a beacon to the peer", func() bool {
			_ = here.SendBeacon(at, []byte("world"))
			return slices.ContainsFunc(peer.Beacons(), func(b []byte) bool { return string(b[:5]) == "world" })
		})
		for range 5 {
			require.NoError(t, peer.AskKernel(there))
			time.Sleep(20 * time.Millisecond)
			require.False(t, peer.KernelAnswered(), "a kernel without a lease has answered")
		}
		leaseLong(t, p)
		nfttest.Eventually(t, "an answer", func() bool {
			_ = peer.AskKernel(there)
			return peer.KernelAnswered()
		})

		// The kernel takes a frame for an interface without a carrier, and drops it, if the interface has
		// a queue as network cards do.
		f.Node.Do(func() {
			link, err := netlink.LinkByName("eth1")
			require.NoError(t, err)
			attrs := netlink.QdiscAttrs{LinkIndex: link.Attrs().Index, Handle: netlink.MakeHandle(1, 0), Parent: netlink.HANDLE_ROOT}
			require.NoError(t, netlink.QdiscReplace(&netlink.GenericQdisc{QdiscAttrs: attrs, QdiscType: "pfifo"}))
		})
		require.NoError(t, here.SendBeacon(at, nil))
		f.Client.Do(func() {
			link, err := netlink.LinkByName("c1")
			require.NoError(t, err)
			require.NoError(t, netlink.LinkSetDown(link))
		})
		nfttest.Eventually(t, "an error when the cable is out", func() bool { return here.SendBeacon(at, nil) != nil })
	})
}
