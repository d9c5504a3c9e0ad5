package nft

import (
	"fmt"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/google/nftables"
	"github.com/stretchr/testify/require"

	"earshot/hashmode"
	"earshot/nft/nfttest"
	specpkg "earshot/nft/spec"
	"earshot/nft/sysctl"
)

// A service without ports hashes by the ports of every protocol that has some, and other protocols
// by the source address.
func TestEveryProtocol(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		f := newPlaneFixture(t)
		p := f.plane()
		s := nfttest.Web(v6, hashmode.Range(0, 7), hashmode.Set{}, hashmode.Set{})
		s.Ports, s.Hash.Mode = nil, hashmode.SourceIPSourcePortDestPort
		leased(t, p, 1, s)
		o := f.Observer()
		all, err := specpkg.Addresses([]specpkg.Service{s})
		require.NoError(t, err)
		for _, protocol := range []uint8{6, 17, 33, 132, 136, nfttest.ESP, nfttest.AH, nfttest.GRE, 253} {
			for i := range 40 {
				client := netip.AddrPortFrom(nfttest.Remote(v6, uint32(i)), uint16(3000+i))
				packet := nfttest.Packet{From: client, To: nfttest.ToShared(client, 80), Protocol: protocol, Flags: nfttest.SYN, Payload: make([]byte, 40), Options: i%2 == 1}
				if protocol == nfttest.AH { // with a TCP segment inside
					packet.Payload[0], packet.Payload[1] = nfttest.TCP, 4
				}
				_, spec := all[0].Decider(protocol, 80)
				want := s.Own.Has(spec.Bucket(client, 80))
				if got := o.Passed(packet) == 1; got != want {
					t.Errorf("protocol %d from %s, options %v: passed is %v, want %v", protocol, client, packet.Options, got, want)
				}
			}
		}
	})
}

// Flows of all protocols count in the bucket that decides about them.
func TestFlowsOfOtherProtocols(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		f := newPlaneFixture(t)
		p := f.plane()
		s := nfttest.Web(v6, all16(), hashmode.Set{}, hashmode.Set{})
		s.Ports = nil
		leased(t, p, 1, s)
		o := f.Observer()
		want := map[hashmode.Bucket]specpkg.FlowCount{}
		for i, protocol := range []specpkg.Protocol{specpkg.SCTP, nfttest.GRE} {
			client := netip.AddrPortFrom(nfttest.Remote(v6, uint32(7+i)), uint16(3000+i))
			all, err := specpkg.Addresses([]specpkg.Service{s})
			require.NoError(t, err)
			_, spec := all[0].Decider(uint8(protocol), 80)
			want[spec.Bucket(client, 80)] = specpkg.FlowCount{Other: 1}
			packet := nfttest.Packet{From: client, To: nfttest.ToShared(client, 80), Protocol: uint8(protocol), Payload: make([]byte, 40)}
			if protocol == specpkg.SCTP {
				copy(packet.Payload, []byte{1, 0, 0, 20, 0, 0, 0, 7}) // a chunk that opens an association
				packet.Payload = packet.Payload[:20]
			}
			require.Equal(t, 1, o.Passed(packet), "%s did not pass", protocol)
		}
		nfttest.Eventually(t, fmt.Sprint("flows ", want), func() bool {
			got, err := p.Flows([]specpkg.Service{s})
			require.NoError(t, err)
			return fmt.Sprint(got[s.Name]) == fmt.Sprint(want)
		})
	})
}

// The setting that drops unicast packets in multicast frames does no harm, because the rules make
// the frame one to this host before.
func TestUnicastInMulticastFrames(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		f := newPlaneFixture(t)
		f.Serve()
		f.Node.Do(func() {
			require.NoError(t, sysctl.Write("net/"+ipVersion(nfttest.SharedIP(v6))+"/conf/eth1/drop_unicast_in_l2_multicast", 1))
		})
		s := nfttest.Web(v6, all16(), hashmode.Set{}, hashmode.Set{})
		leased(t, f.plane(), 1, s)
		f.Handshake(f.Observer(), nfttest.ClientOf(v6, s.Hash, 3, 0))
	})
}

// A service of each family on one interface, one with a stealth MAC.
func TestBothFamilies(t *testing.T) {
	f := newPlaneFixture(t)
	f.Serve()
	p := f.plane()
	four, six := ownAll(), stealthy(nfttest.Web(true, all16(), hashmode.Set{}, hashmode.Set{}))
	f.ClusterMAC = func(a netip.Addr) net.HardwareAddr {
		if a.Is6() {
			return six.MAC
		}
		return four.MAC
	}
	leased(t, p, 1, four, six)
	o := f.Observer()
	client4, client6 := nfttest.ClientOf(false, four.Hash, 3, 0), nfttest.ClientOf(true, six.Hash, 3, 0)
	f.Handshake(o, client4)
	f.Handshake(o, client6)
	require.NoError(t, p.Lease(time.Now().Add(100*time.Millisecond)))
	nfttest.Eventually(t, "expiry", func() bool { return f.left(p) == 0 })
	if o.Passed(nfttest.TCPTo80(client4, nfttest.SYN))+o.Passed(nfttest.TCPTo80(client6, nfttest.SYN)) != 0 {
		t.Error("passed without a lease")
	}
}

// The first fragment has ports, but passes like the others. If ingress dropped it, they would fill
// the memory for reassembly. This must hold with few ports, where the chain of the interface drops
// foreign frames, and with many.
func TestForeignFragmentsStayTogetherP20(t *testing.T) {
	t.Parallel()
	for _, ports := range []uint16{1, 9} {
		nfttest.EachIP(t, func(t *testing.T, v6 bool) {
			f := newPlaneFixture(t)
			s := nfttest.Web(v6, hashmode.Range(0, 7), hashmode.Set{}, hashmode.Set{})
			s.Ports = nil
			for n := range ports {
				s.Ports = append(s.Ports, specpkg.Port{Protocol: specpkg.UDP, Number: 80 + n})
			}
			leased(t, f.plane(), 1, s)
			o := f.Observer()
			p := nfttest.UDPTo(nfttest.ClientOf(v6, s.Hash, 9, 0), 80)
			if o.Passed(p) != 0 || f.droppedIn("foreign bucket", nftables.TableFamilyNetdev) != 1 {
				t.Error("a foreign packet was not dropped at ingress")
			}
			p.Fragments, p.ID = 24, 78
			if o.Passed(p) != 0 || f.droppedIn("foreign bucket", nftables.TableFamilyNetdev) != 1 || f.droppedIn("foreign bucket", nftables.TableFamilyINet) != 1 {
				t.Error("foreign fragments were not dropped when whole again")
			}
		})
	}
}
