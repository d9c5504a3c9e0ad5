package frames

import (
	"net"
	"net/netip"
	"slices"
	"testing"

	"github.com/mdlayher/arp"
	"github.com/mdlayher/ethernet"
	"github.com/mdlayher/ndp"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"earshot/nft/frames/rawsock"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// Any host on the segment can send any frame. None may end the agent, or pass for a greeting without an address.
func FuzzFrame(f *testing.F) {
	mac := net.HardwareAddr{2, 0, 0, 0, 0, 7}
	addresses := []netip.Addr{nfttest.SharedIP(false), nfttest.SharedIP(true)}
	for i, kind := range []uint16{unix.ETH_P_IP, unix.ETH_P_IPV6} {
		a := addresses[i]
		f.Add(append(ethernetHeader(kind), rawsock.IPPacket(spec.TestProtocol, a, a, testFrame{kind: toCluster, node: "n1"}.body())...))
		for _, k := range []testKind{beacon, greeting, relayTest} {
			message := slices.Concat(testFrame{kind: k}.body()[:beaconHeader], []byte("n2 0f0f0f0f0f0f0f0f0f0f0f0f0f0f0f0f\n"))
			f.Add(append(ethernetHeader(kind), rawsock.IPPacket(spec.TestProtocol, a, a, message)...))
		}
	}
	reply, err := arp.NewPacket(arp.OperationReply, mac, addresses[0], ethernet.Broadcast, addresses[0])
	require.NoError(f, err)
	payload, err := reply.MarshalBinary()
	require.NoError(f, err)
	f.Add(append(ethernetHeader(unix.ETH_P_ARP), payload...))
	payload, err = ndp.MarshalMessage(&ndp.NeighborAdvertisement{
		TargetAddress: addresses[1], Options: []ndp.Option{&ndp.LinkLayerAddress{Direction: ndp.Target, Addr: mac}},
	})
	require.NoError(f, err)
	f.Add(append(ethernetHeader(unix.ETH_P_IPV6), rawsock.IPPacket(unix.IPPROTO_ICMPV6, addresses[1], addresses[1], payload)...))

	f.Fuzz(func(t *testing.T, frame []byte) {
		frame = slices.Clip(frame) // a parser that reads past the end must fail
		tester := NewTester(&Taps{}, nil)
		tester.hear("eth1", frame)
		for _, g := range tester.Greetings() {
			if !g.Address.IsValid() {
				t.Errorf("a greeting for no address: %+v", g)
			}
		}
		_, _ = parseTest(frame)
		for _, a := range addresses {
			prober{Addr: a, MAC: spec.DefaultMAC(a)}.otherMAC(frame)
		}
	})
}
