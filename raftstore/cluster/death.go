package cluster

import (
	"fmt"
	"slices"
)

// NodeDead says that a node is dead, and where its buckets go. It is one entry, so that no leader
// can know only half of it (rule P14).
type NodeDead struct {
	Node string `json:"node"`
	// Term and Epoch say when the leader decided. In any other term (P7) or epoch (P15), the command does nothing.
	Term  uint64 `json:"term"`
	Epoch uint64 `json:"epoch"`
	Moves []Move `json:"moves"`
}

func (s *State) nodeDead(index, term uint64, c NodeDead) (bool, error) {
	n, err := s.planned("death of "+c.Node, c.Node, c.Term, term, c.Epoch)
	if err != nil {
		return false, err
	}
	n.Failed, n.Changed, n.RestartLease, n.RestartProcess = true, index, 0, 0
	s.Nodes[c.Node] = s.withFailure(n, "")
	if err := s.move(index, c.Moves); err != nil {
		return false, err
	}
	for name, v := range s.Services {
		if drains := v.Map.Where(v.Map.Buckets(), func(slot Slot) bool { return slices.Contains(slot.FormerOwners, c.Node) }); !drains.Empty() {
			s.editSlots(name, drains, func(slot Slot) Slot { return v.afterDeath(slot, c.Node) })
		}
	}
	return true, nil
}

// planned returns the node of a command that a leader has planned, unless its term or epoch is
// over.
func (s *State) planned(what, node string, decided, term, epoch uint64) (Node, error) {
	if err := sameTerm(what, decided, term); err != nil {
		return Node{}, err
	}
	if err := s.sameEpoch(what, epoch); err != nil {
		return Node{}, err
	}
	return s.node(node)
}

// NodeBack says that a failed node was heard again, and has applied the map that took its buckets.
type NodeBack struct {
	Node string `json:"node"`
	Term uint64 `json:"term"` // see NodeDead
}

func (s *State) nodeBack(index, term uint64, c NodeBack) (bool, error) {
	if err := sameTerm("return of "+c.Node, c.Term, term); err != nil {
		return false, err
	}
	n, err := s.node(c.Node)
	if err != nil || !n.Failed {
		return false, err
	}
	n.Failed, n.Changed = false, index
	s.Nodes[c.Node] = s.onProbation(n)
	return true, nil
}

// Forget removes a failed node for good, and says where the buckets go that it still has.
type Forget struct {
	Node string `json:"node"`
	// Term and Epoch: see NodeDead.
	Term  uint64 `json:"term"`
	Epoch uint64 `json:"epoch"`
	Moves []Move `json:"moves"`
}

// forget leaves a bucket without an owner if no other node can have it, as before the first plan.
func (s *State) forget(index, term uint64, c Forget) (bool, error) {
	n, err := s.planned("forget "+c.Node, c.Node, c.Term, term, c.Epoch)
	if err != nil {
		return false, err
	}
	if !n.Failed {
		return false, fmt.Errorf("forget %s: %w", c.Node, ErrAlive)
	}
	if err := s.move(index, c.Moves); err != nil {
		return false, err
	}
	named := func(slot Slot) bool {
		return slot.Names(c.Node) || slot.Pin == c.Node || slot.Home == c.Node
	}
	s.editAllSlots(named, func(slot Slot) Slot {
		slot = slot.without(c.Node)
		if slot.Owner == c.Node {
			slot.Owner, slot.MovedAt = "", index
		}
		if slot.Home == c.Node {
			slot.Home = ""
		}
		if slot.Pin == c.Node {
			slot.Pin = ""
		}
		return slot
	})
	delete(s.Nodes, c.Node)
	return true, nil
}
