package survivor

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"errors"
)

// A beacon is what one of two nodes says of itself on the clients' network, several times in a lease. This file has
// only that message. Package beacon puts it into a frame, beside the messages of other parts.
type beacon struct {
	process uint64   // the number of the agent's process
	number  uint32   // counts the beacons of the process
	heard   beaconID // the newest beacon of the peer that the sender has read
	flags
}

// A beaconID names one beacon.
type beaconID struct {
	process uint64
	number  uint32
}

// newer reports whether the beacon was sent later than another of the same node.
func (m beaconID) newer(than beaconID) bool {
	return m.process > than.process || m.process == than.process && m.number > than.number
}

// flags are the facts in a beacon.
type flags struct {
	serves bool // the node serves clients by a lease that is no claim
	claims bool // it claims, or holds a role from a claim
	leads  bool // it leads
	fit    bool // it could take over all clients (S21)
	// unfit: it claims, has no TCP from its peer, and fails a check or its clients (S21).
	unfit bool
	// cleanLink: it could take over, and its gateway replies although the peer's beacons are lost (S22).
	cleanLink bool
	// clientContact says whether it has reached clients while the two nodes were apart (S18).
	clientContact clientContact
}

const (
	beaconVersion    = 1
	beaconSize       = 1 + 1 + 8 + 4 + 8 + 4
	signatureSize    = 16
	clientContactBit = 3 // the lower of two bits
	fitBit           = 5
	cleanLinkBit     = 6
	unfitBit         = 7
)

var errBeacon = errors.New("not a beacon of the other node")

// encode returns the message, signed by its sender. A later version may only add to it.
func (b beacon) encode(key []byte, sender string) []byte {
	m := []byte{beaconVersion, byte(b.clientContact) << clientContactBit}
	bits := []bool{b.serves, b.claims, b.leads, fitBit: b.fit, cleanLinkBit: b.cleanLink, unfitBit: b.unfit}
	for i, is := range bits {
		if is {
			m[1] |= 1 << i
		}
	}
	m = binary.BigEndian.AppendUint64(m, b.process)
	m = binary.BigEndian.AppendUint32(m, b.number)
	m = binary.BigEndian.AppendUint64(m, b.heard.process)
	m = binary.BigEndian.AppendUint32(m, b.heard.number)
	return append(m, sign(m, key, sender)...)
}

// decode reads a message of the given sender. Frames have padding behind the message, so its length is unknown. A later
// version must therefore put its additions, with their length, behind the signature.
func decode(m, key []byte, sender string) (b beacon, err error) {
	if len(m) < beaconSize+signatureSize || m[0] < beaconVersion {
		return b, errBeacon
	}
	if !hmac.Equal(sign(m[:beaconSize], key, sender), m[beaconSize:beaconSize+signatureSize]) {
		return b, errBeacon
	}
	order := binary.BigEndian
	b.serves, b.claims, b.leads = m[1]&1 != 0, m[1]&2 != 0, m[1]&4 != 0
	b.clientContact, b.fit = clientContact(m[1]>>clientContactBit&3), m[1]>>fitBit&1 != 0
	b.cleanLink = m[1]>>cleanLinkBit&1 != 0
	b.unfit = m[1]>>unfitBit&1 != 0
	b.process, b.number = order.Uint64(m[2:]), order.Uint32(m[10:])
	b.heard = beaconID{order.Uint64(m[14:]), order.Uint32(m[22:])}
	return b, nil
}

// sign returns the signature of the part that every version reads.
func sign(m, key []byte, sender string) []byte {
	h := hmac.New(sha256.New, key)
	h.Write(m)
	h.Write([]byte(sender))
	return h.Sum(nil)[:signatureSize]
}
