package frames

import (
	"bytes"
	"errors"
	"net/netip"

	"github.com/mdlayher/ethernet"
	"github.com/mdlayher/packet"

	"earshot/nft/frames/rawsock"
	"earshot/nft/spec"
)

// A relayed frame goes from one node's MAC to another's, has a client's source address, and may be as
// large as the MTU. A network can lose it for each of these reasons, so a relay test has all three.
// Of two MTUs the smaller one counts: they differ while somebody raises them node by node.

// relayTest is the kind of such a frame.
const relayTest testKind = 6

const (
	// usualMTU is assumed for a peer that has not reported its MTU.
	usualMTU  = 1500
	maxPacket = 0xffff
)

// foreignAddress returns an address of no node. It is reserved for benchmarks (RFC 2544, RFC 5180).
func foreignAddress(vip netip.Addr) netip.Addr {
	if vip.Is6() {
		return netip.AddrFrom16([16]byte{0x20, 0x01, 0, 2, 14: 0x74, 15: 0x40})
	}
	return netip.AddrFrom4([4]byte{198, 18, 74, 40})
}

// SendRelayTest sends a message of at most 400 bytes to each peer of an address, the way a client's
// largest packet is relayed. It returns an error if no frame has left.
func (t *Tester) SendRelayTest(to spec.Address, message []byte) error {
	return t.beacons.sendUpTo(maxPacket, network{to.Interface, to.Addr.Is6()}, to, relayTest, message)
}

// SendShortRelayTest is SendRelayTest without the padding. It shows whether relay tests are lost because of their size.
func (t *Tester) SendShortRelayTest(to spec.Address, message []byte) error {
	return t.beacons.send(network{to.Interface, to.Addr.Is6()}, to, relayTest, message)
}

// RelayTests returns the messages of the relay tests that have come since the last call. Zeros follow
// each message.
func (t *Tester) RelayTests() [][]byte {
	b := &t.beacons
	t.taps.drain()
	b.mu.Lock()
	defer b.mu.Unlock()
	all := b.tests
	b.tests = nil
	return all
}

func (b *beacons) hearRelayTest(frame []byte) {
	message, ok := parseMessage(frame, relayTest)
	if !ok {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.learn(frame, message)
	if len(b.tests) == maxBeacons {
		b.tests = b.tests[1:]
	}
	b.tests = append(b.tests, bytes.Clone(message[:min(len(message), rawsock.LogCopied)]))
}

// sendToPeers sends a frame to each MAC. It returns an error if all of them fail.
func sendToPeers(out *packet.Conn, f ethernet.Frame, peers []spec.NodeMAC, payload func(spec.NodeMAC) []byte) error {
	var failed []error
	for _, peer := range peers {
		f.Destination, f.Payload = peer[:], payload(peer)
		if err := send(out, f); err != nil {
			failed = append(failed, err)
		}
	}
	if len(failed) < len(peers) {
		return nil
	}
	return errors.Join(failed...)
}
