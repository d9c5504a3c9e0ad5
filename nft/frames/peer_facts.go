package frames

import (
	"cmp"
	"encoding/binary"
	"net/netip"
	"time"

	"earshot/nft/spec"
)

// peerFacts are what a beacon or a relay test reports of its sender's interface. They stand in the place of
// the nonce.
type peerFacts struct {
	mtu   int // 0 if the sender does not report it
	heard time.Time
}

// abilities are flags beside the MTU. 0.8.0 goes by them: this node's kernel returns lease probes to any peer, and
// replies to a marked ARP request only with a lease.
const abilities = 7 << 32

func (f peerFacts) nonce() uint64 { return abilities | uint64(f.mtu) }

// A sender is a node in the network of a virtual IP. The VLANs of a card have the same MAC.
type sender struct {
	mac spec.NodeMAC
	at  netip.Addr
}

// senderOf reads a frame that parseMessage has accepted.
func senderOf(frame []byte) sender {
	s := sender{mac: spec.NodeMAC(frame[6:]), at: netip.AddrFrom4([4]byte(frame[14+16:]))}
	if frame[12] == 0x86 {
		s.at = netip.AddrFrom16([16]byte(frame[14+24:]))
	}
	return s
}

// learn keeps the facts of a frame with this message. The caller holds the lock.
func (b *beacons) learn(frame, message []byte) {
	if len(b.peers) >= maxBeacons {
		clear(b.peers) // living nodes report them again
	}
	nonce := binary.BigEndian.Uint64(frame[len(frame)-len(message)-1-8:])
	b.peers[senderOf(frame)] = peerFacts{mtu: int(uint16(nonce)), heard: time.Now()}
}

func (b *beacons) factsOf(peer spec.NodeMAC, at netip.Addr) (_ peerFacts, heard bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	f, heard := b.peers[sender{peer, at}]
	return f, heard
}

// heardPeer reports whether a beacon has come for an address.
func (b *beacons) heardPeer(at netip.Addr) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	for from := range b.peers {
		if from.at == at {
			return true
		}
	}
	return false
}

// mtuLasts is how long a node's MTU counts after its last beacon.
const mtuLasts = time.Minute

// smallestMTU is the smallest MTU of the peers in the network of an address. It is usualMTU while no peer has reported
// one.
func (b *beacons) smallestMTU(at netip.Addr) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	smallest := 0
	for from, f := range b.peers {
		current := from.at == at && f.mtu > 0 && time.Since(f.heard) < mtuLasts
		if current && (smallest == 0 || f.mtu < smallest) {
			smallest = f.mtu
		}
	}
	return cmp.Or(smallest, usualMTU)
}
