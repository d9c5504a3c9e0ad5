package frames

import (
	"cmp"
	"encoding/binary"
	"net/netip"
	"time"

	"earshot/nft/spec"
)

// peerFacts are what a beacon or a relay test reports of its sender's interface and rules. They stand in the place of
// the nonce, where agents of 0.3.0 and before send zeros and read nothing.
type peerFacts struct {
	// returnsProbes: the sender's kernel sends a lease probe back if it has one peer. returnsToAll: it also does with
	// more peers.
	returnsProbes, returnsToAll bool
	// marksNeedLease: the sender's kernel replies to an ARP request with the agent's mark only with a lease, also
	// during a grace.
	marksNeedLease bool
	mtu            int // 0 if the sender does not report it
	heard          time.Time
}

func (f peerFacts) nonce() uint64 {
	nonce := uint64(f.mtu)
	if f.returnsProbes {
		nonce |= 1 << 32
	}
	if f.marksNeedLease {
		nonce |= 1 << 33
	}
	if f.returnsToAll {
		nonce |= 1 << 34
	}
	return nonce
}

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
	from := senderOf(frame)
	reported := peerFacts{
		returnsProbes: nonce>>32&1 != 0, marksNeedLease: nonce>>33&1 != 0, returnsToAll: nonce>>34&1 != 0,
		mtu: int(uint16(nonce)), heard: time.Now(),
	}
	b.peers[from] = reported
}

func (b *beacons) factsOf(peer spec.NodeMAC, at netip.Addr) (_ peerFacts, heard bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	f, heard := b.peers[sender{peer, at}]
	return f, heard
}

// allReturnProbes reports whether all peers send lease probes back, as far as their beacons show. A peer that was never
// heard counts as doing so. It may be dead, and a switch's cache must not reply in its place.
func (b *beacons) allReturnProbes(peers []spec.NodeMAC, at netip.Addr) bool {
	for _, peer := range peers {
		reported, heard := b.factsOf(peer, at)
		returns := reported.returnsToAll || reported.returnsProbes && len(peers) == 1
		if heard && !returns {
			return false
		}
	}
	return true
}

// marksNeedLease returns the field of that name for the peer that was heard last.
func (b *beacons) marksNeedLease(at netip.Addr) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	var last peerFacts
	for from, f := range b.peers {
		if from.at == at && f.heard.After(last.heard) {
			last = f
		}
	}
	return last.marksNeedLease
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
