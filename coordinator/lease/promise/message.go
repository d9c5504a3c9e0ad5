package promise

import (
	"encoding/binary"
	"time"
)

// A message travels in a beacon, which names and signs its sender.
type message struct {
	header
	promised []uint64 // the requests that the sender has given its promise to
}

// header is encoded as it is declared. A later version may only add behind the promises.
type header struct {
	// Request is a random number that asks for promises, or 0 for none. The next three fields are its terms: the index
	// of the node's last death or return, the sum of the voters, and the length of the lease.
	Request, Changed, Voters uint64
	Lease                    time.Duration
	// Index, Term and Epoch describe the applied state. Pair is cluster.Pair.Since of the newest state.
	Index, Term, Epoch, Pair uint64
	// Serves: the sender has a lease. Faulty: clients of its buckets fail.
	Serves, Faulty bool
	Count          uint8 // of the promises
}

// maxPromises fit into a beacon.
const maxPromises = 23

// encode returns one beacon's message, or more in a large cluster.
func (m message) encode() (parts [][]byte) {
	for rest := m.promised; len(parts) == 0 || len(rest) > 0; rest = rest[m.Count:] {
		m.Count = uint8(min(len(rest), maxPromises))
		part, _ := binary.Append(nil, binary.BigEndian, m.header) // both have a fixed size
		part, _ = binary.Append(part, binary.BigEndian, rest[:m.Count])
		parts = append(parts, part)
	}
	return parts
}

func decode(data []byte) (m message, ok bool) {
	n, err := binary.Decode(data, binary.BigEndian, &m.header)
	if err != nil {
		return m, false
	}
	m.promised = make([]uint64, m.Count)
	_, err = binary.Decode(data[n:], binary.BigEndian, m.promised)
	return m, err == nil
}
