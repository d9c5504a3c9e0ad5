package segment

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"net/netip"
	"time"
)

// beacon is what a node says on the clients' segment.
type beacon struct {
	server  string     // the sender's server id
	address netip.Addr // the virtual IP that it is sent to
	mark
	route bool // the sender has a default route
	size  size
	// promises is the message of package promise, or empty. It follows with a signature of its own.
	promises string
	// stalled is for how long nothing has reached the sender's connections. It follows in the same way, unless it is 0.
	stalled time.Duration
	// reminders are for nodes whose beacons the sender ignores as old. They follow in the same way.
	reminders string
	// standing is what package survivor tells of a node without an ordinary lease. It follows in the same way.
	standing string
}

// mark orders the beacons of a server, so that a recording proves nothing.
type mark struct {
	process uint64
	number  uint32
}

func (m mark) newer(than mark) bool {
	return m.process > than.process || m.process == than.process && m.number > than.number
}

const (
	// survivorSize is the length of the survivor's message, with which each frame begins. One frame
	// serves both. Released agents read that part alone, and ignore it if it is all zeros.
	survivorSize = 42

	beaconVersion = 1
	fixedSize     = 1 + 1 + 1 + 8 + 4 + 16 // version, flags, length of the id, mark, address
	signatureSize = 16
)

// encode returns the message of a frame. survivor may be nil.
func (b beacon) encode(key, survivor []byte) []byte {
	m := make([]byte, survivorSize, survivorSize+fixedSize+len(b.server)+signatureSize)
	copy(m, survivor)
	flags := b.size.flags()
	if b.route {
		flags |= 1
	}
	address := b.address.As16()
	m = append(m, beaconVersion, flags, byte(len(b.server)))
	m = binary.BigEndian.AppendUint64(m, b.process)
	m = binary.BigEndian.AppendUint32(m, b.number)
	m = append(append(m, address[:]...), b.server...)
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
func decode(message, key []byte) (b beacon, ok bool) {
	if len(message) < survivorSize+fixedSize {
		return b, false
	}
	m := message[survivorSize:]
	signed := fixedSize + int(m[2])
	if m[0] < beaconVersion || len(m) < signed+signatureSize || !hmac.Equal(sign(m[:signed], key), m[signed:signed+signatureSize]) {
		return b, false
	}
	promises, next := partAt(m, signed+signatureSize, key)
	b = beacon{
		server: string(m[fixedSize:signed]), address: netip.AddrFrom16([16]byte(m[15:fixedSize])).Unmap(),
		mark: mark{binary.BigEndian.Uint64(m[3:]), binary.BigEndian.Uint32(m[11:])}, route: m[1]&1 != 0, size: sizeOf(m[1]),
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
