package cluster

import (
	"errors"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestP14ADeathMovesAndEndsDrainsInOneEntry(t *testing.T) {
	s := three(t)
	s = mustApply(t, s, assign(s, "0-3", "b")) // from a
	s = mustApply(t, s, Command{NodeDead: &NodeDead{Node: "a", Term: 1, Epoch: s.Epoch, Moves: []Move{{Service: "web", Buckets: "4-7", To: "c"}}}})
	if !s.Nodes["a"].Failed || s.Nodes["a"].Changed != s.Index {
		t.Errorf("a is %+v", s.Nodes["a"])
	}
	for b, slot := range s.Services["web"].Map.All() {
		want := "b"
		if b > 3 {
			want = "c"
		}
		if slot.Owner != want || len(slot.FormerOwners) > 0 {
			t.Errorf("bucket %d: %+v, want owner %s and no former owner", b, slot, want)
		}
	}
}

// When the last node dies, no other node can have its buckets. The node that gets them later must
// not wait for the dead one to release them.
func TestP14ADeadOwnerIsNotWaitedFor(t *testing.T) {
	s := three(t)
	s = mustApply(t, s, Command{NodeDead: &NodeDead{Node: "a", Term: 1, Epoch: s.Epoch}})
	s = mustApply(t, s, assign(s, "0-7", "b"))
	if slot := s.Services["web"].Map.At(0); slot.Owner != "b" || len(slot.FormerOwners) > 0 {
		t.Errorf("bucket of a node that is dead: %+v", slot)
	}
}

func TestP14ADeathThatCannotMoveChangesNothing(t *testing.T) {
	s := three(t)
	_, err := s.Apply(s.Index+1, 1, Command{NodeDead: &NodeDead{Node: "a", Term: 1, Epoch: s.Epoch, Moves: []Move{{Service: "web", Buckets: "0-7", To: "a"}}}})
	assert.ErrorIs(t, err, ErrNotServing, "buckets of the dead given to the dead")
}

func TestP7ADecisionOfAnotherTermDoesNothing(t *testing.T) {
	s := three(t)
	for _, c := range []Command{
		{NodeDead: &NodeDead{Node: "a", Term: 2, Epoch: s.Epoch}},
		{NodeBack: &NodeBack{Node: "a", Term: 2}},
	} {
		for _, term := range []uint64{1, 3} {
			next, err := s.Apply(s.Index+1, term, c)
			if !errors.Is(err, errTerm) || next.Epoch != s.Epoch {
				t.Errorf("decided in term 2, applied in term %d: %v", term, err)
			}
		}
	}
}

// P14: one entry removes a node from the nodes, the owners and the former owners.
func TestForgetTakesANodeOutOfEverything(t *testing.T) {
	s := three(t)
	s = mustApply(t, s, Command{Pin: &Pin{Service: "web", Buckets: "0-7", Node: "b"}})
	s = mustApply(t, s, Command{Pin: &Pin{Service: "web", Buckets: "7", Node: "c"}}) // from b
	term := uint64(3)
	apply := func(c Forget) (*State, error) {
		return s.Apply(s.Index+1, term, Command{Forget: &c})
	}
	_, err := apply(Forget{Node: "b", Term: term, Epoch: s.Epoch})
	assert.ErrorIs(t, err, ErrAlive, "a living node")
	s, _ = s.Apply(s.Index+1, term, Command{NodeDead: &NodeDead{Node: "b", Term: term, Epoch: s.Epoch}})
	for _, c := range []struct {
		forget Forget
		want   error
	}{
		{Forget{Node: "b", Term: term + 1, Epoch: s.Epoch}, errTerm},
		{Forget{Node: "b", Term: term, Epoch: s.Epoch - 1}, ErrMapChanged},
		{Forget{Node: "x", Term: term, Epoch: s.Epoch}, ErrUnknownNode},
	} {
		if after, err := apply(c.forget); !errors.Is(err, c.want) || len(after.Nodes) != 3 {
			t.Errorf("%+v: %v, nodes %v", c.forget, err, after.NodeNames())
		}
	}
	after, err := apply(Forget{Node: "b", Term: term, Epoch: s.Epoch, Moves: []Move{{Service: "web", Buckets: "0-3", To: "a"}}})
	require.NoError(t, err)
	require.Len(t, after.Nodes, 2)
	for b, slot := range after.Services["web"].Map.All() {
		want := map[bool]string{true: "a", false: ""}[b < 4]
		if b == 7 {
			want = "c"
		}
		if slot.Owner != want || slot.Pin == "b" || slices.Contains(slot.FormerOwners, "b") || b < 7 && slot.MovedAt != after.Index {
			t.Errorf("bucket %d: %+v, want owner %q", b, slot, want)
		}
	}
}
