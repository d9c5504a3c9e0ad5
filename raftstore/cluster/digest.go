package cluster

import (
	"encoding/json"
	"hash/fnv"
)

// A Digest identifies a state. Nodes that have applied the same log up to the same index have equal ones. The zero
// value stands for none.
type Digest struct {
	Index uint64 `json:"index"`
	Sum   uint64 `json:"sum"`
}

// Sum is a checksum of the state without its index. A program of another version finds the same one,
// because it writes the same JSON.
func (s *State) Sum() uint64 {
	c := *s
	c.Index = 0
	sum := fnv.New64a()
	_ = json.NewEncoder(sum).Encode(c) // a state can always be written
	return sum.Sum64()
}
