package frames

import (
	"encoding/binary"
	"hash/crc32"
	"net"
	"net/netip"
	"time"

	"github.com/mdlayher/arp"
	"github.com/mdlayher/ethernet"
	"github.com/mdlayher/ndp"
	"golang.org/x/sys/unix"

	"earshot/nft/conn"
	"earshot/nft/frames/rawsock"
)

// A peerReplyTest takes the place of a missing gateway in the test of the cluster MAC. A peer has the virtual IP
// itself, and so replies to no request from that address. Instead, each node sends one peer the ARP or NDP reply that a
// client would get, between two replies about its own address. If only the two outer replies arrive, the network drops
// replies with the cluster MAC.
type peerReplyTest struct {
	prober
	own  netip.Addr
	kind ethernet.EtherType
	tag  uint16 // in the place of the agent's mark: it identifies the replies of this address and this exchange
}

// A neighbour is the sender of a test frame.
type neighbour struct {
	mac  net.HardwareAddr
	addr netip.Addr
}

func neighbourOf(frame []byte) neighbour {
	mac := [6]byte(frame[6:])
	if frame[12] == 0x86 {
		return neighbour{mac[:], netip.AddrFrom16([16]byte(frame[14+8:]))}
	}
	return neighbour{mac[:], netip.AddrFrom4([4]byte(frame[14+12:]))}
}

func (s segment) newPeerReplyTest(ns *conn.Namespace, nonce uint64) (peerReplyTest, error) {
	sum := crc32.ChecksumIEEE(binary.BigEndian.AppendUint64(s.Addr.AsSlice(), nonce))
	in := peerReplyTest{kind: ethernet.EtherType(protocolAbout(s.Addr)), tag: uint16(sum) | 0x8000} // neither padding nor that mark
	fields := append(rawsock.ToMAC(s.ifi.HardwareAddr), rawsock.Uint16(12, uint32(in.kind)), rawsock.Uint16(uint32(14+markAt(in.kind)), uint32(in.tag)))
	if s.Addr.Is6() {
		fields = append(fields, rawsock.Byte(14+6, unix.IPPROTO_ICMPV6))
	}
	var err error
	in.prober, err = newEarlyProber(ns, s.Interface, s.Addr, rawsock.AllOf(fields...))
	in.Address = s.Address
	in.own = in.source(ns)
	return in, err
}

// tell sends the replies to a peer. It stops at an error, so that the peer gets no result.
func (in peerReplyTest) tell(peer neighbour) {
	if !in.own.IsValid() {
		return
	}
	self, cluster := neighbour{in.ifi.HardwareAddr, in.own}, neighbour{in.MAC, in.Addr}
	for _, about := range []neighbour{self, cluster, cluster, self} {
		payload, err := replyAbout(about, peer)
		if err != nil {
			return
		}
		payload = withMark(in.kind, payload)
		binary.BigEndian.PutUint16(payload[markAt(in.kind):], in.tag)
		err = in.send(peer.mac, in.kind, payload)
		if err != nil {
			return
		}
		<-time.After(askAgain)
	}
}

func replyAbout(host, to neighbour) ([]byte, error) {
	if host.addr.Is6() {
		message, err := ndp.MarshalMessageChecksum(&ndp.NeighborAdvertisement{
			TargetAddress: host.addr, Options: []ndp.Option{&ndp.LinkLayerAddress{Direction: ndp.Target, Addr: host.mac}},
		}, host.addr, to.addr)
		return rawsock.IPPacket(unix.IPPROTO_ICMPV6, host.addr, to.addr, message), err
	}
	message, err := arp.NewPacket(arp.OperationReply, host.mac, host.addr, to.mac, to.addr)
	if err != nil {
		return nil, err
	}
	return message.MarshalBinary()
}

// judge reads the peers' replies. Both results are false if no peer has sent all of its own.
func (in peerReplyTest) judge(until time.Time) (passes, dropped bool) {
	aboutItself := map[[6]byte]int{}
	for len(aboutItself) < maxNodes {
		frame, _ := in.next(until) // an error ends the test as the deadline does
		if frame == nil {
			break
		}
		if in.claim(frame) != nil {
			return true, false
		}
		sender := [6]byte(frame[6:])
		aboutItself[sender]++
		dropped = dropped || aboutItself[sender] > 1
	}
	return false, dropped
}
