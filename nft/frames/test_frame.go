package frames

import (
	"encoding/binary"
	"errors"
	"net"
	"net/netip"

	"github.com/mdlayher/ethernet"

	"earshot/nft/frames/rawsock"
	"earshot/nft/spec"
)

// A testFrame shows whether the network brings the frame of a client to every node. It is an IP packet to the virtual
// IP, from the node's own MAC, of a protocol for experiments (RFC 3692) to which no host replies. Our rules drop it
// after the sockets of Exchange have seen it.
type testFrame struct {
	kind  testKind
	nonce uint64 // of the exchange
	node  string // that sends it
	// number counts the frames of the kind toNode.
	number byte
}

// A testKind says where a test frame goes.
type testKind uint8

const (
	toCluster   testKind = 1 + iota // to the cluster MAC, as frames of clients do
	toBroadcast                     // to all hosts
	toGroup                         // to the cluster MAC and the IP address of its multicast group
)

// fromForeign is toBroadcast from an address of no node. Ports that drop it drop relayed frames, too.
const fromForeign testKind = 8

// toNode is fromForeign to one node's own MAC.
const toNode testKind = 9

// testKinds are the kinds of frames to send. The first one must arrive; the others show why it does
// not. Some switches with IGMP snooping go by the IP address, and so deliver only toGroup.
func testKinds(mac net.HardwareAddr) []testKind {
	if spec.Stealth(mac) || !spec.GroupOf(mac).IsValid() {
		return []testKind{toCluster, toBroadcast, fromForeign}
	}
	return []testKind{toCluster, toBroadcast, toGroup, fromForeign}
}

// addTo counts one frame.
func (k testKind) addTo(c spec.TestCounts) spec.TestCounts {
	switch k {
	case toCluster:
		c.Cluster++
	case toBroadcast:
		c.Broadcast++
	case toGroup:
		c.Group++
	case fromForeign:
		c.Foreign++
	}
	return c
}

// frame returns the Ethernet frame, from a MAC and an IP address of the node.
func (f testFrame) frame(mac net.HardwareAddr, from netip.Addr, a spec.Address) ethernet.Frame {
	frame := ethernet.Frame{Source: mac, Destination: a.MAC, EtherType: ethernet.EtherTypeIPv4}
	if a.Addr.Is6() {
		frame.EtherType = ethernet.EtherTypeIPv6
	}
	to := a.Addr
	switch f.kind {
	case toBroadcast:
		frame.Destination = ethernet.Broadcast
	case fromForeign, toNode:
		frame.Destination = ethernet.Broadcast
		from = foreignAddress(a.Addr)
	case toGroup:
		to = spec.GroupOf(a.MAC)
	}
	frame.Payload = rawsock.IPPacket(spec.TestProtocol, from, to, f.body())
	return frame
}

// magic is the first part of the message, with its version.
const magic = "earshot1"

// body returns the IP payload: two ports, the magic, nonce, kind, node and number.
func (f testFrame) body() []byte {
	b := binary.BigEndian.AppendUint16(nil, spec.TestPort)
	b = binary.BigEndian.AppendUint16(b, spec.TestPort)
	b = append(b, magic...)
	b = binary.BigEndian.AppendUint64(b, f.nonce)
	b = append(b, byte(f.kind), byte(len(f.node)))
	b = append(b, f.node...)
	if f.kind == toNode {
		b = append(b, f.number)
	}
	return b
}

var errNotTest = errors.New("not a test frame")

// parseTest reads a test frame that passed testFilter.
func parseTest(frame []byte) (testFrame, error) {
	header := 14 + 20
	if len(frame) > 12 && frame[12] == 0x86 {
		header = 14 + 40
	}
	return parseBody(frame[min(header, len(frame)):])
}

// parseBody reads an IP payload. Short frames have padding behind it.
func parseBody(b []byte) (testFrame, error) {
	const fixed = 4 + len(magic) + 8 + 2
	if len(b) < fixed || string(b[4:4+len(magic)]) != magic {
		return testFrame{}, errNotTest
	}
	b = b[4+len(magic):]
	f := testFrame{kind: testKind(b[8]), nonce: binary.BigEndian.Uint64(b)}
	length := int(b[9])
	known := f.kind >= toCluster && f.kind <= toGroup || f.kind == fromForeign || f.kind == toNode && len(b) > 10+length
	if len(b) < 10+length || !known {
		return testFrame{}, errNotTest
	}
	f.node = string(b[10 : 10+length])
	if f.kind == toNode {
		f.number = b[10+length]
	}
	return f, nil
}
