package cluster

import (
	"fmt"
	"slices"
)

// A Pair is the last two nodes of a larger cluster, of which one has the only vote. They follow the rules of two
// nodes until a third one is back (rule S23).
type Pair struct {
	// Nodes has two names, or none.
	Nodes []string `json:"nodes,omitempty"`
	// Since is the index at which they last changed.
	Since uint64 `json:"since,omitempty"`
	// Unaware are nodes of an earlier pair that may not know of its end.
	Unaware []string `json:"unaware,omitempty"`
}

// On reports whether there is a pair.
func (p Pair) On() bool { return len(p.Nodes) > 0 }

// Excludes reports whether there is a pair without this node.
func (p Pair) Excludes(node string) bool { return p.On() && !slices.Contains(p.Nodes, node) }

// SetPair begins a pair, or notes that nodes know that their pair has ended.
type SetPair struct {
	Epoch uint64   `json:"epoch"` // see NodeDead
	Nodes []string `json:"nodes,omitempty"`
	Aware []string `json:"aware,omitempty"`
}

func (s *State) setPair(index uint64, c SetPair) (bool, error) {
	if err := s.sameEpoch("pair", c.Epoch); err != nil {
		return false, err
	}
	if len(c.Nodes) > 0 {
		if !slices.Equal(c.Nodes, s.LastTwo()) {
			return false, fmt.Errorf("pair: %w: %v are not the last two nodes", ErrCommand, c.Nodes)
		}
		s.Pair.Nodes, s.Pair.Since = c.Nodes, index
	}
	s.keepUnaware(func(node string) bool { return !slices.Contains(c.Aware, node) })
	return true, nil
}

func (s *State) keepUnaware(keep func(node string) bool) {
	var kept []string
	for _, node := range s.Pair.Unaware {
		if keep(node) && !slices.Contains(kept, node) {
			kept = append(kept, node)
		}
	}
	s.Pair.Unaware = kept
}

// LastTwo returns the nodes that could begin a pair, or none.
func (s *State) LastTwo() []string {
	living := slices.DeleteFunc(s.NodeNames(), func(name string) bool { return s.Nodes[name].Failed })
	if s.Pair.On() || len(s.Nodes) <= 2 || len(living) != 2 || s.Nodes[living[0]].Witness || s.Nodes[living[1]].Witness {
		return nil
	}
	return living
}

// settlePair ends a pair with the entry that has a third node alive, or removes one of the two.
func (s *State) settlePair(index uint64) {
	if s.Pair.Since == 0 {
		return
	}
	member := func(name string) bool { n, is := s.Nodes[name]; return is && !n.Witness }
	third := func(name string) bool { return s.Pair.Excludes(name) && !s.Nodes[name].Failed }
	switch p := s.Pair; {
	case !p.On():
	case !member(p.Nodes[0]) || !member(p.Nodes[1]) || slices.ContainsFunc(s.NodeNames(), third):
		s.Pair = Pair{Since: index, Unaware: slices.Concat(p.Unaware, p.Nodes)}
	case len(s.Nodes) == 2: // the same rules go on
		s.Pair.Nodes = nil
	}
	s.keepUnaware(member)
}
