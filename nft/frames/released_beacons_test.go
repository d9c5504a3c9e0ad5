package frames

import (
	"bytes"
	"net"
	"net/netip"
	"sync"
	"testing"
	"time"

	"github.com/mdlayher/packet"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"earshot/internal/devtools/beacontest"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// sampleNode returns a running Tester with this MAC, and a socket at the other end of its link.
func sampleNode(t *testing.T, s beacontest.Frame, mac net.HardwareAddr) (*Tester, *packet.Conn) {
	w := &nfttest.Testbed{T: t, Node: nfttest.New(t), Client: nfttest.New(t)}
	nfttest.Veth(w.Node, "eth1", w.Client, "c1")
	w.Node.Do(func() {
		link, err := netlink.LinkByName("eth1")
		require.NoError(t, err)
		require.NoError(t, netlink.LinkSetHardwareAddr(link, mac))
		require.NoError(t, netlink.LinkSetMTU(link, s.MTU))
	})
	w.Node.Address("eth1", netip.PrefixFrom(s.From, s.From.BitLen()-8).String())
	wire, _ := w.RawOn(w.Client, "c1")
	tester := NewTester(NewTaps(w.Node.Conn()), nil)
	var running sync.WaitGroup
	running.Go(func() { tester.Run(t.Context(), []string{"eth1"}) })
	t.Cleanup(running.Wait)
	return tester, wire
}

func sendSample(t *testing.T, tester *Tester, s beacontest.Frame) error {
	service := spec.Service{Name: "web", Address: s.To, Interface: "eth1", MAC: spec.DefaultMAC(s.To)}
	if s.Unicast {
		service.Relay = spec.Relay{Unicast: true, Self: spec.NodeMAC(beacontest.MAC1), Peers: []spec.NodeMAC{spec.NodeMAC(beacontest.MAC2)}}
	}
	to, err := spec.Addresses([]spec.Service{service})
	require.NoError(t, err)
	message := beacontest.Bytes(t, s.Message)
	switch s.Kind {
	case beacontest.FullBeacon:
		return tester.SendFullBeacon(to[0], message)
	case beacontest.RelayTest:
		return tester.SendRelayTest(to[0], message)
	case beacontest.ShortRelayTest:
		return tester.SendShortRelayTest(to[0], message)
	case beacontest.Greeting:
		return tester.SendGreeting(to[0].Services, spec.Greeting{Node: "n1", ServerID: beacontest.Server1, Nonce: s.Nonce, Rank: s.Rank})
	case beacontest.LeaseQuestion:
		return tester.AskKernel(to)
	}
	return tester.SendBeacon(to, message)
}

// nextOwnFrame skips ARP and the like. It returns nil if no frame comes.
func nextOwnFrame(t *testing.T, wire *packet.Conn) []byte {
	require.NoError(t, wire.SetReadDeadline(time.Now().Add(50*time.Millisecond)))
	frame := make([]byte, 2000)
	for {
		n, _, err := wire.ReadFrom(frame)
		if err != nil {
			return nil
		}
		if bytes.Contains(frame[:n], []byte("earshot")) {
			return frame[:n]
		}
	}
}

func TestReleasedBeaconsAreWhatLeavesTheInterface(t *testing.T) {
	for name, s := range beacontest.Frames() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			tester, wire := sampleNode(t, s, beacontest.MAC1)
			var frame []byte
			nfttest.Eventually(t, "a frame", func() bool {
				_ = sendSample(t, tester, s) // it fails until the tester listens
				frame = nextOwnFrame(t, wire)
				return frame != nil
			})
			beacontest.CheckWritten(t, name, frame)
		})
	}
}

func TestReleasedBeaconsAreHeard(t *testing.T) {
	for name, s := range beacontest.Frames() {
		if s.Kind == beacontest.LeaseQuestion { // the kernel's rules read it
			continue
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			tester, wire := sampleNode(t, s, beacontest.MAC2)
			frame := beacontest.Bytes(t, name)
			heard := map[beacontest.Kind][][]byte{}
			var greetings []spec.Greeting
			nfttest.Eventually(t, "the frame is heard", func() bool {
				_, _ = wire.WriteTo(frame, &packet.Addr{HardwareAddr: frame[:6]}) // the link may not be up yet
				beacons, tests := tester.Beacons(), tester.RelayTests()
				heard[beacontest.Beacon], heard[beacontest.FullBeacon] = beacons, beacons
				heard[beacontest.RelayTest], heard[beacontest.ShortRelayTest] = tests, tests
				greetings = tester.Greetings()
				return len(beacons)+len(tests)+len(greetings) > 0
			})
			if s.Kind == beacontest.Greeting {
				assertGreeting(t, s, greetings)
				return
			}
			messages := heard[s.Kind]
			if len(messages) == 0 || !bytes.HasPrefix(messages[0], beacontest.Bytes(t, s.Message)) {
				t.Errorf("heard %x", heard)
			}
			reported, _ := tester.beacons.factsOf(spec.NodeMAC(beacontest.MAC1), s.To)
			if reported.mtu != s.MTU {
				t.Errorf("the sender's facts are %+v", reported)
			}
		})
	}
}

func assertGreeting(t *testing.T, s beacontest.Frame, heard []spec.Greeting) {
	want := spec.Greeting{
		Node: "n1", ServerID: beacontest.Server1, Address: s.To, Interface: "eth1", MAC: beacontest.MAC1.String(), Nonce: s.Nonce, Rank: s.Rank,
	}
	assert.Equal(t, []spec.Greeting{want}, heard)
}
