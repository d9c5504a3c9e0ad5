package beacon

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"net/netip"
	"slices"
	"time"
)

// A Beacon is what a node says on the clients' network.
type Beacon struct {
	Server  string     // the sender's server id
	Address netip.Addr // the virtual IP that the beacon is sent to
	Mark
	Route bool // the sender has a default route
	Size  Size

	// The optional parts follow in this order, each with a signature of its own.

	promises  string        // the message of package promise
	stalled   time.Duration // for how long nothing has reached the sender's connections
	reminders string        // for nodes whose beacons the sender ignores as old (V1)
	standing  string        // what package survivor says of a node without an ordinary lease
}

// A Mark orders the beacons of a server, so that a recording proves nothing.
type Mark struct {
	Process uint64
	Number  uint32
}

// Newer reports whether m comes after another mark of the same server.
func (m Mark) Newer(than Mark) bool {
	return m.Process > than.Process || m.Process == than.Process && m.Number > than.Number
}

// Size is what a beacon says about full-size beacons, which test the MTU (N7).
type Size struct {
	Full bool  // this beacon is padded to the MTU
	Gets bool  // the sender gets the full beacons of some peer
	Sent uint8 // how many full beacons the sender has sent, modulo FullModulus
}

// FullModulus is where Size.Sent wraps: it has five bits.
const FullModulus = 32

// The bits of the flags byte. Size.Sent has the rest.
const (
	flagRoute = 1 << iota
	flagFull
	flagGetsFull
	sentShift = iota
)

func (b Beacon) flags() byte {
	flags := b.Size.Sent << sentShift
	if b.Route {
		flags |= flagRoute
	}
	if b.Size.Full {
		flags |= flagFull
	}
	if b.Size.Gets {
		flags |= flagGetsFull
	}
	return flags
}

const (
	// survivorSize is the length of the survivor's message, with which each frame begins. The oldest agents read only
	// that part, and ignore it if it is all zeros.
	survivorSize = 42

	beaconVersion = 1
	fixedSize     = 1 + 1 + 1 + 8 + 4 + 16 // version, flags, length of the id, mark, address
	signatureSize = 16
)

// encode returns the message of a frame. survivor may be nil.
func (b Beacon) encode(key, survivor []byte) []byte {
	m := make([]byte, survivorSize, survivorSize+fixedSize+len(b.Server)+signatureSize)
	copy(m, survivor)
	address := b.Address.As16()
	m = append(m, beaconVersion, b.flags(), byte(len(b.Server)))
	m = binary.BigEndian.AppendUint64(m, b.Process)
	m = binary.BigEndian.AppendUint32(m, b.Number)
	m = append(append(m, address[:]...), b.Server...)
	m = append(m, sign(m[survivorSize:], key)...)
	var stalled []byte
	if b.stalled > 0 {
		stalled = binary.BigEndian.AppendUint64(nil, uint64(b.stalled))
	}
	parts := [][]byte{[]byte(b.promises), stalled, []byte(b.reminders), []byte(b.standing)}
	for len(parts) > 0 && len(parts[len(parts)-1]) == 0 {
		parts = parts[:len(parts)-1]
	}
	for _, part := range parts {
		m = appendPart(m, part, key)
	}
	return m
}

// appendPart adds a length, a part, and a signature of the beacon so far. An empty part has only its length.
func appendPart(m, part, key []byte) []byte {
	m = append(m, byte(len(part)))
	if len(part) == 0 {
		return m
	}
	m = append(m, part...)
	return append(m, sign(m[survivorSize:], key)...)
}

// decode reads a message. What follows the signature is padding, or for a later version.
func decode(message, key []byte) (b Beacon, ok bool) {
	if len(message) < survivorSize+fixedSize {
		return b, false
	}
	m := message[survivorSize:]
	signed := fixedSize + int(m[2])
	if m[0] < beaconVersion || len(m) < signed+signatureSize || !hmac.Equal(sign(m[:signed], key), m[signed:signed+signatureSize]) {
		return b, false
	}
	promises, next := partAt(m, signed+signatureSize, key)
	flags := m[1]
	b = Beacon{
		Server: string(m[fixedSize:signed]), Address: netip.AddrFrom16([16]byte(m[15:fixedSize])).Unmap(),
		Mark: Mark{binary.BigEndian.Uint64(m[3:]), binary.BigEndian.Uint32(m[11:])}, Route: flags&flagRoute != 0,
		Size:     Size{Full: flags&flagFull != 0, Gets: flags&flagGetsFull != 0, Sent: flags >> sentShift},
		promises: string(promises),
	}
	stalled, next := partAt(m, next, key)
	if len(stalled) >= 8 {
		b.stalled = time.Duration(binary.BigEndian.Uint64(stalled))
	}
	reminders, next := partAt(m, next, key)
	b.reminders = string(reminders)
	standing, _ := partAt(m, next, key)
	b.standing = string(standing)
	return b, true
}

// partAt reads what appendPart has added, and returns where the next part begins.
func partAt(m []byte, at int, key []byte) (part []byte, next int) {
	if len(m) <= at || m[at] == 0 {
		return nil, at + 1
	}
	end := at + 1 + int(m[at])
	if len(m) < end+signatureSize || !hmac.Equal(sign(m[:end], key), m[end:end+signatureSize]) {
		return nil, len(m)
	}
	return m[at+1 : end], end + signatureSize
}

func sign(m, key []byte) []byte {
	h := hmac.New(sha256.New, key)
	h.Write([]byte("segment")) // the survivor signs with the same key
	h.Write(m)
	return h.Sum(nil)[:signatureSize]
}

// shortKey signs short relay tests. The key tells them from full ones.
func shortKey(key []byte) []byte { return append(slices.Clip(key), "short"...) }
