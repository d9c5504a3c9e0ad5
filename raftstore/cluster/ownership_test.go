package cluster

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/hashmode"
)

func TestWhichServicesAClaimTakesO5S23(t *testing.T) {
	two := replay(t, join("a"), join("b"))
	for _, c := range []struct {
		active, quorumLoss               string
		claimableOfTwo, claimableOfThree bool
	}{
		{active: ActiveAll, quorumLoss: QuorumLossFence, claimableOfTwo: false, claimableOfThree: false},
		{active: ActiveOne, quorumLoss: QuorumLossFence, claimableOfTwo: false, claimableOfThree: false},
		{active: ActiveAll, quorumLoss: QuorumLossSurvive, claimableOfTwo: true, claimableOfThree: true},
		{active: ActiveOne, quorumLoss: QuorumLossSurvive, claimableOfTwo: true, claimableOfThree: false},
	} {
		v := Service{Active: c.active, QuorumLoss: c.quorumLoss}
		assert.Equal(t, c.claimableOfTwo, two.Claimable(v), c.active+", "+c.quorumLoss+", two nodes")
		assert.Equal(t, c.claimableOfThree, three(t).Claimable(v), c.active+", "+c.quorumLoss+", three nodes")
	}
}

func TestClaimEnteredNeedsADeadPeerS12(t *testing.T) {
	s := replay(t, join("a"), join("b"))
	assert.False(t, s.ClaimEntered("a"), "the peer lives")
	s = died(t, s, "b")
	assert.True(t, s.ClaimEntered("a"), "the peer is dead")
	assert.False(t, died(t, s, "a").ClaimEntered("a"), "both are dead")
	s = mustApply(t, s, Command{RestartLease: &RestartLease{Node: "a", For: time.Second, Process: 1}})
	assert.False(t, s.ClaimEntered("a"), "the claimant restarts")
}

// Leases and promises name a node's last change, so nothing else may move it.
func TestOnlyDeathReturnAndANewDiskChangeANodeP3P9(t *testing.T) {
	s := died(t, three(t), "c")
	assert.Equal(t, s.Nodes["c"], mustApply(t, s, join("c")).Nodes["c"], "a dead node joins again")
	back := Command{NodeBack: &NodeBack{Node: "b", Term: 1}}
	assert.Equal(t, s.Nodes["b"], mustApply(t, s, back).Nodes["b"], "a living node returns")
	assertRefused(t, s, Command{Join: &Join{Name: "c"}}, ErrCommand)
	assertRefused(t, s, Command{Join: &Join{ServerID: "new"}}, ErrCommand)
	s = mustApply(t, s, Command{Join: &Join{Name: "c", ServerID: "new", Term: 1}})
	assert.Equal(t, s.Index, s.Nodes["c"].Changed, "a new disk")
}

// withSlot is three with a grace, and with this slot in bucket 0.
func withSlot(t *testing.T, slot Slot) *State {
	s := three(t)
	editService(s, "web", func(v *Service) { v.Grace = time.Second })
	s.editSlots("web", hashmode.Range(0, 0), func(Slot) Slot { return slot })
	return s
}

func TestADeadNodeLeavesOnlyItsOwnPlacesP14(t *testing.T) {
	for _, c := range []struct{ before, after Slot }{
		{Slot{Owner: "a", Pin: "c", Home: "b"}, Slot{Owner: "a", Home: "b"}},
		{Slot{Owner: "a", Pin: "b", Home: "c"}, Slot{Owner: "a", Pin: "b"}},
		{Slot{Owner: "a", FormerOwners: []string{"b", "c"}}, Slot{Owner: "a", FormerOwners: []string{"b"}}},
	} {
		s := died(t, withSlot(t, c.before), "c")
		assert.Nil(t, s.Services["web"].Map.At(1).Fenced, "fenced in another bucket")
		forget := Forget{Node: "c", Term: 1, Epoch: s.Epoch}
		assert.Equal(t, c.after, mustApply(t, s, Command{Forget: &forget}).Services["web"].Map.At(0), "forgotten")
		forget.Moves = []Move{{Service: "web", Buckets: "0", To: "c"}}
		assertRefused(t, s, Command{Forget: &forget}, ErrNotServing)
	}
}

func TestABucketRemembersItsHomeUntilItReturnsG5(t *testing.T) {
	s := withSlot(t, Slot{Owner: "a", Home: "b"})
	assert.Equal(t, "b", mustApply(t, s, assign(s, "0", "c")).Services["web"].Map.At(0).Home, "at a third node")
	assert.Equal(t, "", mustApply(t, s, assign(s, "0", "b")).Services["web"].Map.At(0).Home, "at home")
	failChecks(s, "web", "abc")
	assert.Equal(t, "", mustApply(t, s, assign(s, "1", "a")).Services["web"].Map.At(1).Home, "it has not left")
}

func TestTheEndOfADrainVoidsOlderPlansP15(t *testing.T) {
	s := withSlot(t, Slot{Owner: "a", FormerOwners: []string{"b"}})
	end := EndDrain{Node: "b", Service: "web", Buckets: "0-7", Seen: s.Index}
	assertRefused(t, mustApply(t, s, Command{EndDrain: &end}), assign(s, "0", "c"), ErrMapChanged)
	end.Service = "mail"
	assertRefused(t, s, Command{EndDrain: &end}, ErrUnknownService)
}
