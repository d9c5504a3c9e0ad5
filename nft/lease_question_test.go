package nft

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/nft/frames"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// Behind a switch that answers ARP itself, a node's kernel never sees that question. Here it has no address to
// answer for. It shows its lease all the same, and only while it has one.
func TestAKernelReturnsTheLeaseQuestionS20(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		r := newRelayFixture(t, nfttest.Unicast(v6))
		s := nfttest.Unicast(v6)
		third := spec.NodeMAC{2, 0, 0, 0, 0, 1}
		s.Relay.Peers, s.Relay.Sole = []spec.NodeMAC{third, spec.NodeMAC(r.ClientMAC)}, nil
		r.apply(s)
		require.NoError(t, r.p.addresses.Keep(nil))
		s.Interface, s.Relay = "c1", spec.Relay{Unicast: true, Self: spec.NodeMAC(r.ClientMAC), Peers: []spec.NodeMAC{s.Relay.Self, third}}
		about, err := spec.Addresses([]spec.Service{s})
		require.NoError(t, err)
		peer := frames.NewTester(frames.NewTaps(r.Client.Conn()), nil)
		go peer.Run(t.Context(), []string{"c1"})
		var returned []byte
		ask := func() bool {
			require.NoError(t, peer.AskKernel(about))
			sent := r.exchange()
			if i := slices.IndexFunc(sent, func(f []byte) bool { return f[ttlAt(f)] == spec.CopiedTTL }); i >= 0 {
				returned = sent[i]
			}
			return peer.KernelAnswered()
		}
		nfttest.Eventually(t, "the answer", func() bool { return ask() && returned != nil })
		if !slices.Equal(returned[:6], r.ClientMAC) {
			t.Errorf("it went to %x, which has not asked", returned[:6])
		}
		for _, f := range r.exchange(slices.Concat(r.NodeMAC, r.ClientMAC, returned[12:])) {
			if f[ttlAt(f)] == spec.CopiedTTL {
				t.Error("two nodes with leases would send it to and fro")
			}
		}
		require.NoError(t, r.p.EndLease())
		r.exchange()
		peer.KernelAnswered()
		for range 3 {
			require.False(t, ask(), "a kernel without a lease has answered")
		}
	})
}
