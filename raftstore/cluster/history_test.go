package cluster

import (
	"fmt"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"earshot/hashmode"
)

// commandGenerator draws commands, valid and invalid ones, and applies them one by one.
type commandGenerator struct {
	t    *rapid.T
	term uint64
}

func (g *commandGenerator) node() string {
	return rapid.SampledFrom([]string{"a", "b", "c", "d", ""}).Draw(g.t, "node")
}

func (g *commandGenerator) buckets() string {
	return rapid.SampledFrom([]string{"0-7", "0", "1-3", "2,5", "7", "0-99", "x"}).Draw(g.t, "buckets")
}

func (g *commandGenerator) moves() []Move {
	var moves []Move
	for range rapid.IntRange(0, 2).Draw(g.t, "moves") {
		moves = append(moves, Move{Service: "web", Buckets: g.buckets(), To: g.node()})
	}
	return moves
}

// near is the number itself in most cases, and else the next one.
func (g *commandGenerator) near(n uint64, what string) uint64 {
	return n + uint64(rapid.SampledFrom([]int{0, 0, 0, 0, 1}).Draw(g.t, what))
}

// change changes, removes or adds web.
func (g *commandGenerator) change(s *State) Command {
	is := web(rapid.SampledFrom([]int{8, 8, 5, 16, 0}).Draw(g.t, "size"))
	is.Hash = rapid.SampledFrom(hashmode.Modes()).Draw(g.t, "hash")
	is.Ports = rapid.SampledFrom([][]string{nil, {"tcp/80"}, {"tcp/80", "udp/53"}}).Draw(g.t, "ports")
	change := ServiceChange{Service: "web", Definition: &is, Seed: 3}
	if have, ok := s.Services["web"]; ok || rapid.IntRange(0, 9).Draw(g.t, "wrong") == 0 {
		change.Was = &have.Definition
		if rapid.IntRange(0, 5).Draw(g.t, "remove") == 0 {
			change.Definition = nil
		}
	}
	return Command{ChangeServices: &ChangeServices{Changes: []ServiceChange{change}}}
}

func (g *commandGenerator) command(s *State) Command {
	switch rapid.IntRange(0, 15).Draw(g.t, "kind") {
	case 0:
		return Command{NoOp: &NoOp{}}
	case 1:
		return Command{Join: &Join{Name: g.node(), ServerID: "id-" + g.node(), Listen: g.node(), Weight: 1}}
	case 2:
		return Command{Define: &Define{Definition: web(8), Seed: uint32(s.Index) + 1}}
	case 3:
		return Command{SetOut: &SetOut{Node: g.node(), Out: rapid.Bool().Draw(g.t, "out"), Cut: rapid.Bool().Draw(g.t, "cut")}}
	case 4:
		return Command{Pin: &Pin{Service: "web", Buckets: g.buckets(), Node: g.node()}}
	case 5:
		return Command{EndDrain: &EndDrain{Node: g.node(), Service: "web", Buckets: g.buckets(), Seen: g.near(s.Index, "seen") / 2}}
	case 6:
		return Command{NodeDead: &NodeDead{Node: g.node(), Term: g.near(g.term, "term"), Epoch: g.near(s.Epoch, "epoch"), Moves: g.moves()}}
	case 7:
		return Command{NodeBack: &NodeBack{Node: g.node(), Term: g.near(g.term, "term")}}
	case 8:
		return Command{RestartLease: &RestartLease{Node: g.node(), For: time.Duration(s.Index%3) * time.Second}}
	case 14:
		return g.change(s)
	case 9:
		return Command{Forget: &Forget{Node: g.node(), Term: g.near(g.term, "term"), Epoch: g.near(s.Epoch, "epoch"), Moves: g.moves()}}
	case 10:
		return Command{Formed: &Formed{Term: g.near(g.term, "term")}}
	case 11:
		n := g.node()
		return Command{EndProbation: &EndProbation{Node: n, Term: g.near(g.term, "term"), Since: s.Nodes[n].Changed, Trust: rapid.Bool().Draw(g.t, "trust"), Forgive: []string{""}}}
	case 12:
		n := g.node()
		return Command{NodeSettings: &NodeSettings{Node: n, ServerID: s.Nodes[n].ServerID, Weight: int(s.Index % 5), Prefer: map[string]string{"web": g.buckets()}}}
	case 13:
		return Command{SetReadiness: &SetReadiness{Node: g.node(), NotReady: map[string]string{"web": "no carrier"}}}
	}
	return Command{Assign: &Assign{Epoch: g.near(s.Epoch, "epoch"), Moves: g.moves()}}
}

// over runs f on each step of random histories.
func over(t *testing.T, f func(t *rapid.T, before *State, c Command, after *State, err error)) {
	rapid.Check(t, func(t *rapid.T) {
		g := &commandGenerator{t: t, term: 1}
		s := NewState()
		for _, c := range []Command{join("a"), join("b"), {Define: &Define{Definition: web(8), Seed: 7}}} {
			s, _ = s.Apply(s.Index+1, g.term, c)
		}
		for range rapid.IntRange(1, 40).Draw(t, "length") {
			g.term += uint64(rapid.SampledFrom([]int{0, 0, 0, 1}).Draw(t, "elections"))
			c := g.command(s)
			next, err := s.Apply(s.Index+1, g.term, c)
			f(t, s, c, next, err)
			s = next
		}
	})
}

// copied is a deep copy, made through the stored form.
func copied(t *rapid.T, s *State) *State {
	data, err := s.Encode()
	require.NoError(t, err)
	c, err := DecodeState(data)
	require.NoError(t, err)
	return c
}

func TestEncodedStatesAreEqual(t *testing.T) {
	over(t, func(t *rapid.T, _ *State, _ Command, after *State, _ error) {
		require.Equal(t, after, copied(t, after), "the state after encoding and decoding")
	})
}

func TestApplyIsDeterministicAndLeavesItsInputs(t *testing.T) {
	var last, lastCopy *State
	over(t, func(t *rapid.T, before *State, c Command, after *State, err error) {
		if last == before && !reflect.DeepEqual(last, lastCopy) {
			t.Fatalf("%+v wrote to the state that it was given:\n%+v\n%+v", c, lastCopy, last)
		}
		data, encodeErr := c.Encode()
		require.NoError(t, encodeErr)
		// A second node: its state from a snapshot, its command from the wire, and the terms of
		// deaths as they are.
		wire, decodeErr := DecodeCommand(data)
		require.NoError(t, decodeErr)
		for term := uint64(1); term < 50; term++ {
			first, firstErr := before.Apply(after.Index, term, c)
			second, secondErr := copied(t, before).Apply(after.Index, term, wire)
			if !reflect.DeepEqual(first, second) || fmt.Sprint(firstErr) != fmt.Sprint(secondErr) {
				t.Fatalf("two nodes apply %+v to %+v (%v) and %+v (%v)", c, first, firstErr, second, secondErr)
			}
			if c.NodeDead == nil && c.NodeBack == nil && c.Formed == nil && c.EndProbation == nil {
				break
			}
		}
		last, lastCopy = after, copied(t, after)
	})
}

func TestStatesAreSound(t *testing.T) {
	over(t, func(t *rapid.T, before *State, c Command, after *State, err error) {
		if after.Index != before.Index+1 || after.Epoch < before.Epoch || after.Epoch > before.Epoch+1 {
			t.Fatalf("index %d→%d, epoch %d→%d", before.Index, after.Index, before.Epoch, after.Epoch)
		}
		same := reflect.DeepEqual(before.Nodes, after.Nodes) && reflect.DeepEqual(before.Services, after.Services) && before.Formed == after.Formed
		if same != (after.Epoch == before.Epoch) && c.Pin == nil && c.Assign == nil && c.NodeDead == nil {
			t.Fatalf("%+v: the same: %v, epoch %d→%d", c, same, before.Epoch, after.Epoch)
		}
		if after.Epoch == before.Epoch && after.Sum() != before.Sum() {
			t.Fatalf("%+v: a change within epoch %d", c, after.Epoch)
		}
		if err != nil && !same {
			t.Fatalf("refused (%v), and changed all the same", err)
		}
		// Plans and the leader judge by the command which releases can still read the snapshots. All read format 4.
		require.LessOrEqual(t, after.Format(), max(4, before.Format(), c.Format()), "after a command of format %d", c.Format())
		if c.ChangeServices != nil {
			soundChange(t, before, after)
			return
		}
		for b, slot := range after.Services["web"].Map.All() {
			old := before.Services["web"].Map.At(b)
			if !slices.IsSorted(slot.FormerOwners) || len(slices.Compact(slices.Clone(slot.FormerOwners))) != len(slot.FormerOwners) {
				t.Fatalf("bucket %d: from is no sorted set: %v", b, slot.FormerOwners)
			}
			for _, n := range append([]string{slot.Owner, slot.Pin}, slot.FormerOwners...) {
				if _, known := after.Nodes[n]; !known && n != "" {
					t.Fatalf("bucket %d: %s is no node: %+v", b, n, slot)
				}
			}
			require.NotContains(t, slot.FormerOwners, slot.Owner, "bucket %d: its owner is in from: %+v", b, slot)
			if old.Owner != slot.Owner && slot.MovedAt != after.Index {
				t.Fatalf("bucket %d: moved without a trace: %+v → %+v", b, old, slot)
			}
			if c.Forget == nil && old.Owner != slot.Owner && !after.Nodes[old.Owner].Failed && old.Owner != "" && !slices.Contains(slot.FormerOwners, old.Owner) {
				t.Fatalf("bucket %d: its old owner is forgotten (P12): %+v → %+v", b, old, slot)
			}
			for _, n := range old.FormerOwners {
				gone := !slices.Contains(slot.FormerOwners, n) && slot.Owner != n
				if gone && c.EndDrain == nil && c.NodeDead == nil && c.Forget == nil {
					t.Fatalf("bucket %d: %s left from by %+v", b, n, c)
				}
			}
		}
	})
}

// soundChange demands that, where packets change their buckets, every node that may have flows is a
// former owner (rules P12, P13).
func soundChange(t *rapid.T, before, after *State) {
	was, is := before.Services["web"], after.Services["web"]
	require.Equal(t, is.Buckets, is.Map.Len(), "one slot for each bucket")
	if was.Map.Len() == 0 || is.Map.Len() == 0 {
		return
	}
	same := was.Spec() == is.Spec() && (slices.Equal(was.Ports, is.Ports) || is.Hash == hashmode.SourceIP)
	if same != reflect.DeepEqual(was.Map, is.Map) {
		t.Fatalf("%v with %v → %v with %v: %+v → %+v", was.Spec(), was.Ports, is.Spec(), is.Ports, was.Map, is.Map)
	}
	if same {
		return
	}
	for b, slot := range is.Map.All() {
		require.Equal(t, after.Index, slot.MovedAt, "bucket %d: no former owner is waited for: %+v", b, slot)
		for _, old := range was.Map.All() {
			for _, n := range append([]string{old.Owner}, old.FormerOwners...) {
				if n != "" && n != slot.Owner && !after.Nodes[n].Failed && !slices.Contains(slot.FormerOwners, n) {
					t.Fatalf("bucket %d: %s may have flows there: %+v", b, n, slot)
				}
			}
		}
	}
}
