package cluster

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
)

// idle is three with a service whose buckets move when they are idle.
func idle(t *testing.T) *State {
	d := web(8)
	d.MoveWhen = MoveWhenIdle
	s := replay(t, join("a"), join("b"), join("c"), Command{Define: &Define{Definition: d, Seed: 7}})
	return mustApply(t, s, assign(s, "0-7", "a"))
}

func handOver(s *State, node, buckets, to string) Command {
	return Command{HandOver: &HandOver{Node: node, Epoch: s.Epoch, Moves: []Move{{Service: "web", Buckets: buckets, To: to}}}}
}

func ownersIn(s *State) (owners string) {
	for _, slot := range s.Services["web"].Map.All() {
		owners += slot.Owner
	}
	return owners
}

func TestOnlyTheOwnerHandsOver(t *testing.T) {
	s := idle(t)
	stale := handOver(s, "a", "4", "c")
	s = mustApply(t, s, handOver(s, "a", "0-3", "b"))
	assert.Equal(t, "bbbbaaaa", ownersIn(s), "owners")
	_, err := s.Apply(s.Index+1, 1, stale)
	assert.ErrorIs(t, err, ErrMapChanged, "a plan of an earlier state")
	_, err = s.Apply(s.Index+1, 1, handOver(s, "a", "3-4", "c"))
	assert.ErrorIs(t, err, ErrCommand, "another node's bucket")
	s = three(t)
	_, err = s.Apply(s.Index+1, 1, handOver(s, "a", "0", "c"))
	assert.ErrorIs(t, err, ErrCommand, "a service whose buckets move at once")
}

func TestANodeThatIsOutTakesBackWhatHasNotMovedAgain(t *testing.T) {
	s := mustApply(t, idle(t), Command{SetOut: &SetOut{Node: "a", Out: true}})
	s = mustApply(t, s, handOver(s, "a", "0-3", "b"))
	back := Command{TakeBack: &TakeBack{Node: "a", Service: "web", Buckets: "0-1", Since: s.Index}}
	s = mustApply(t, s, handOver(s, "b", "0", "c"))
	after := mustApply(t, s, back)
	if got, slot := ownersIn(after), after.Services["web"].Map.At(1); got != "cabbaaaa" || !slices.Equal(slot.FormerOwners, []string{"b"}) {
		t.Errorf("owners are %s, bucket 1 is %+v", got, slot)
	}
	ill := mustApply(t, s, Command{SetReadiness: &SetReadiness{Node: "a", NotReady: map[string]string{"web": "no"}}})
	assert.Equal(t, "cbbbaaaa", ownersIn(mustApply(t, ill, back)), "a node that cannot serve took buckets back")
}

func TestAPinWaitsForAnIdleBucket(t *testing.T) {
	pin := Command{Pin: &Pin{Service: "web", Buckets: "7", Node: "b"}}
	if slot := mustApply(t, idle(t), pin).Services["web"].Map.At(7); slot.Owner != "a" || slot.Pin != "b" {
		t.Errorf("the slot is %+v", slot)
	}
	now := mustApply(t, idle(t), Command{SetOut: &SetOut{Node: "a", Out: true, Cut: true}})
	assert.Equal(t, "b", mustApply(t, now, pin).Services["web"].Map.At(7).Owner, "the owner after out --now")
}

func TestGoldenSnapshot6(t *testing.T) {
	s := idle(t)
	goldenSnapshot(t, "snapshot-6.json", mustApply(t, s, handOver(s, "a", "0-3", "b")))
}
