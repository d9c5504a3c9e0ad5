package cluster

import (
	"fmt"
	"slices"
)

// MovesWhenIdle reports whether a node hands over its buckets of a service by itself, when they have
// no flows (rule P32). The leader's plan leaves them alone. A node that cannot serve, or that drops
// its flows, loses its buckets at once as in any other service.
func (s *State) MovesWhenIdle(service, owner string) bool {
	if s.Services[service].MoveWhen != MoveWhenIdle {
		return false
	}
	n, known := s.Nodes[owner]
	_, notReady := n.NotReady[service]
	return known && !n.Failed && !n.Cut && !notReady
}

// HandOver moves buckets that their owner found idle, or whose drain time is over. The owner planned
// the moves from the state of that epoch (rule P15).
type HandOver struct {
	Node  string `json:"node"`
	Epoch uint64 `json:"epoch"`
	Moves []Move `json:"moves"`
}

func (s *State) handOver(index uint64, c HandOver) (bool, error) {
	if err := s.sameEpoch("hand over", c.Epoch); err != nil {
		return false, err
	}
	for _, m := range c.Moves {
		buckets, err := s.buckets(m.Service, m.Buckets)
		if err != nil {
			return false, err
		}
		foreign := s.Services[m.Service].Map.Where(buckets, func(slot Slot) bool { return slot.Owner != c.Node })
		if !foreign.Empty() || !s.MovesWhenIdle(m.Service, c.Node) {
			return false, fmt.Errorf("hand over %v: %w: %s does not decide about these buckets", m, ErrCommand, c.Node)
		}
	}
	return len(c.Moves) > 0, s.move(index, c.Moves)
}

// TakeBack undoes a HandOver for buckets in which a client connected at the last moment. It works for
// a node that is out, too.
type TakeBack struct {
	Node    string `json:"node"`
	Service string `json:"service"`
	Buckets string `json:"buckets"`
	// Since is the index of the HandOver. Buckets that have moved again stay where they are.
	Since uint64 `json:"since"`
}

func (s *State) takeBack(index uint64, c TakeBack) (bool, error) {
	buckets, err := s.buckets(c.Service, c.Buckets)
	if err != nil {
		return false, err
	}
	back := s.Services[c.Service].Map.Where(buckets, func(slot Slot) bool { return c.AppliesTo(s, slot) })
	if back.Empty() {
		return false, nil
	}
	s.editSlots(c.Service, back, func(slot Slot) Slot { return slot.moved(c.Node, index) })
	return true, nil
}

// AppliesTo reports whether the command would take one of its buckets back in a state.
func (c TakeBack) AppliesTo(s *State, slot Slot) bool {
	decides := s.MovesWhenIdle(c.Service, c.Node) && !s.Nodes[c.Node].Restarting()
	handedOver := slot.MovedAt == c.Since && slices.Contains(slot.FormerOwners, c.Node)
	owner := s.Nodes[slot.Owner] // it has to release the bucket
	return decides && handedOver && !owner.Failed && !owner.Restarting()
}
