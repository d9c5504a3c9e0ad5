package cluster

import (
	"fmt"
	"maps"
	"slices"

	"earshot/hashmode"
)

// Move gives buckets of a service to a node.
type Move struct {
	Service string `json:"service"`
	Buckets string `json:"buckets"` // as hashmode.Set writes them
	To      string `json:"to"`
}

// String is the move in words, for logs.
func (m Move) String() string { return fmt.Sprintf("%s %s to %s", m.Service, m.Buckets, m.To) }

// Assign carries out a plan that was made from the state of that epoch (rule P15).
type Assign struct {
	Epoch uint64 `json:"epoch"`
	Moves []Move `json:"moves"`
	// Shares has, by service, the nodes' shares after moves because of the load.
	Shares map[string]map[string]Share `json:"shares,omitempty"`
}

func (s *State) assign(index uint64, c Assign) (bool, error) {
	if err := s.sameEpoch("assign", c.Epoch); err != nil {
		return false, err
	}
	if err := s.move(index, c.Moves); err != nil {
		return false, err
	}
	for name, shares := range c.Shares {
		if err := s.keepShares(name, shares); err != nil {
			return false, fmt.Errorf("assign shares of %s: %w", name, err)
		}
	}
	return len(c.Moves) > 0, nil
}

func (s *State) keepShares(service string, shares map[string]Share) error {
	v, err := s.service(service)
	if err != nil {
		return err
	}
	for node, share := range shares {
		if _, err := s.node(node); err != nil {
			return err
		}
		if share.Buckets < 0 || share.Weight < 0 || share.Weight > MaxWeight {
			return fmt.Errorf("%w: %+v for %s", ErrCommand, share, node)
		}
	}
	v.Shares = maps.Clone(shares)
	s.Services[service] = v
	return nil
}

// move carries out moves, whatever their reason.
func (s *State) move(index uint64, moves []Move) error {
	buckets := make([]hashmode.Set, len(moves))
	for i, m := range moves {
		var err error
		buckets[i], err = s.checkMove(m)
		if err != nil {
			return err
		}
	}
	done := map[string]hashmode.Set{}
	for i, m := range slices.Backward(moves) { // the last move of a bucket counts
		v := s.Services[m.Service]
		s.editSlots(m.Service, buckets[i].Minus(done[m.Service]), func(slot Slot) Slot {
			if slot.Owner == m.To {
				return slot
			}
			slot.Home = s.homeOf(v, slot)
			after := slot.moved(m.To, index)
			if s.Nodes[slot.Owner].Failed { // it has kept its buckets while no other node could have them
				after = v.afterDeath(after, slot.Owner)
			}
			return after
		})
		done[m.Service] = done[m.Service].Union(buckets[i])
	}
	return nil
}

// checkMove checks a move, and returns its buckets.
func (s *State) checkMove(m Move) (hashmode.Set, error) {
	if _, err := s.service(m.Service); err != nil {
		return hashmode.Set{}, err
	}
	n, err := s.node(m.To)
	switch {
	case err != nil:
		return hashmode.Set{}, err
	case n.Witness:
		return hashmode.Set{}, fmt.Errorf("%s: %w", n.Name, ErrWitness)
	case !s.Eligible(m.Service)[m.To] || n.Restarting():
		return hashmode.Set{}, fmt.Errorf("%s %w: %s", n.Name, ErrNotServing, n.whyNotServing(m.Service))
	}
	return s.buckets(m.Service, m.Buckets)
}

// Pin moves buckets by hand and keeps them with the node. With an empty Node, the plan can move
// them again.
type Pin struct {
	Service string `json:"service"`
	Buckets string `json:"buckets"`
	Node    string `json:"node"`
	// Force lets a second primary have the clients.
	Force bool `json:"force,omitempty"`
}

func (s *State) pin(index uint64, c Pin) (bool, error) {
	buckets, err := s.buckets(c.Service, c.Buckets)
	if err != nil {
		return false, err
	}
	c.Service = s.Lead(c.Service).Name
	if err := s.choosePrimary(index, c); err != nil {
		return false, err
	}
	if c.Node != "" {
		if _, err := s.checkMove(Move{Service: c.Service, Buckets: c.Buckets, To: c.Node}); err != nil {
			return false, err
		}
		// With move_when: idle, a bucket follows its pin only when it is idle.
		now := s.Services[c.Service].Map.Where(buckets, func(slot Slot) bool { return !s.MovesWhenIdle(c.Service, slot.Owner) })
		if !now.Empty() {
			if err := s.move(index, []Move{{Service: c.Service, Buckets: now.String(), To: c.Node}}); err != nil {
				return false, err
			}
		}
	}
	s.editSlots(c.Service, buckets, func(slot Slot) Slot {
		slot.Pin = c.Node
		return slot
	})
	return true, nil
}

// EndDrain says that a former owner has no flows left in the buckets.
type EndDrain struct {
	Node    string `json:"node"`
	Service string `json:"service"`
	Buckets string `json:"buckets"`
	// Seen is the index of the state in which the node looked.
	Seen uint64 `json:"seen"`
	// Died is set if the owner ends the grace of a silent node: the index of its death. After the node's return, the
	// command does nothing (rule G3).
	Died uint64 `json:"died,omitempty"`
}

func (s *State) endDrain(c EndDrain) (bool, error) {
	buckets, err := s.buckets(c.Service, c.Buckets)
	if err != nil || c.Died > 0 && s.Nodes[c.Node].Changed != c.Died {
		return false, err
	}
	changed := false
	s.editSlots(c.Service, buckets, func(slot Slot) Slot {
		if slot.MovedAt > c.Seen { // the move may have given the node new flows
			return slot
		}
		after := slot.without(c.Node)
		changed = changed || !after.equal(slot)
		return after
	})
	return changed, nil
}
