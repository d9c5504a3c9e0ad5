package cluster

import (
	"slices"
	"testing"
)

// fenced is a state in which a has died with a grace, and b has its buckets.
func fenced(t *testing.T) *State {
	d := web(8)
	d.Grace = DefaultGrace
	s := replay(t, join("a"), join("b"), join("c"), Command{Define: &Define{Definition: d, Seed: 7}})
	s = mustApply(t, s, assign(s, "0-7", "a"))
	return mustApply(t, s, Command{NodeDead: &NodeDead{Node: "a", Term: 1, Epoch: s.Epoch, Moves: assign(s, "0-7", "b").Assign.Moves}})
}

func TestTheEndOfAGraceNamesItsDeathG3(t *testing.T) {
	dead := fenced(t)
	end := Command{EndDrain: &EndDrain{Node: "a", Service: "web", Buckets: "0-7", Seen: dead.Index, Died: dead.Index}}
	back := mustApply(t, dead, Command{NodeBack: &NodeBack{Node: "a", Term: 1}})
	for s, stays := range map[*State]bool{dead: false, back: true} {
		if slot := mustApply(t, s, end).Services["web"].Map.At(0); slot.Names("a") != stays {
			t.Errorf("back %v: %+v", stays, slot)
		}
	}
}

func TestANodeStaysFencedThroughMovesAndAnotherHashG1(t *testing.T) {
	s := fenced(t)
	s = mustApply(t, s, assign(s, "0-3", "c"))
	was := s.Services["web"].Definition
	next := was
	next.Buckets = 16
	s = mustApply(t, s, Command{ChangeServices: &ChangeServices{Changes: []ServiceChange{{Service: "web", Was: &was, Definition: &next}}}})
	for b, slot := range s.Services["web"].Map.All() {
		if !slices.Equal(slot.Fenced, []string{"a"}) || slices.Contains(slot.FormerOwners, "a") {
			t.Errorf("bucket %d: %+v", b, slot)
		}
	}
}
