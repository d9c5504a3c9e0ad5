package survivor

import "encoding/binary"

// A standing is what a node says in each beacon while it has no ordinary lease. So a beacon without a standing shows
// that its sender serves, or is of a release without `last_node` (L1).
type standing struct {
	claims  bool // it has announced a claim as the last node
	begun   bool // the claim has a lease
	reached bool // the claim has served clients
	// hasQuorum: it hears a leader, or could have a lease.
	hasQuorum bool
	ability   ability
	index     uint64 // of its newest state
}

// An ability says which services with `last_node` a node could take over.
type ability uint8

const (
	unable ability = iota
	servesSome
	servesAll
)

const standingSize = 1 + 1 + 8

// encode returns the standing's part of a beacon. The beacon around it names the sender, and is signed. A later version
// may only add to the part.
func (s standing) encode() []byte {
	m := []byte{0, byte(s.ability)}
	for i, is := range []bool{s.claims, s.reached, s.hasQuorum, s.begun} {
		if is {
			m[0] |= 1 << i
		}
	}
	return binary.BigEndian.AppendUint64(m, s.index)
}

func decodeStanding(m []byte) (s standing, ok bool) {
	if len(m) < standingSize {
		return s, false
	}
	return standing{
		claims: m[0]&1 != 0, reached: m[0]&2 != 0, hasQuorum: m[0]&4 != 0, begun: m[0]&8 != 0,
		ability: ability(m[1]), index: binary.BigEndian.Uint64(m[2:]),
	}, true
}
