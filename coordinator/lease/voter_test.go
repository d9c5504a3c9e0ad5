package lease

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/protocol"
	"earshot/internal/devtools/testenv"
)

// voterFixture is a Voter with a store whose term the test sets.
type voterFixture struct {
	*testing.T
	*Voter
	term uint64
}

func newVoterFixture(t *testing.T) *voterFixture {
	f := &voterFixture{T: t, term: coordtest.Term}
	f.Voter = NewVoter("a", f, time.Now())
	return f
}

func (f *voterFixture) ServerID() string { return "id-a" }

func (f *voterFixture) Term() uint64 { return f.term }

// moveTo has the node's Raft enter a term.
func (f *voterFixture) moveTo(term uint64) { f.term = term }

// probe returns how long ago the voter says that it last answered an earlier
// term; -1: it does not say.
func (f *voterFixture) probe(term uint64, leader string) time.Duration {
	f.Helper()
	a, err := f.Answer(protocol.Probe{Term: term, Nonce: 9, Leader: leader, Before: true})
	if err != nil || a.Nonce != 9 || a.Term != term {
		f.Fatalf("probe of term %d: %+v, %v", term, a, err)
	}
	if a.Before == nil {
		return -1
	}
	return *a.Before
}

func (f *voterFixture) refuses(why string, term uint64) {
	f.Helper()
	_, err := f.Answer(protocol.Probe{Term: term})
	assert.ErrorIs(f, err, protocol.ErrNotLeader, "%s: a probe of term %d", why, term)
}

func TestVoterRefusesATermBelowItsOwn(t *testing.T) {
	f := newVoterFixture(t)
	f.refuses("its own term is above", coordtest.Term-1)
	f.probe(coordtest.Term, "b")
	f.probe(coordtest.Term+1, "c")
	f.refuses("it has answered a later one", coordtest.Term)
}

// It may have voted for another leader long since, and will know once its Raft
// has read the disk.
func TestVoterWithoutATermRefusesP2(t *testing.T) {
	f := newVoterFixture(t)
	f.moveTo(0)
	_, err := f.Answer(protocol.Probe{Term: coordtest.Term})
	assert.ErrorIs(t, err, protocol.ErrNotReady, "its Raft does not run")
}

// At the address of a voter there may be another disk by now (P9).
func TestVoterRefusesWhatIsMeantForAnotherP2(t *testing.T) {
	f := newVoterFixture(t)
	for id, want := range map[string]error{f.ServerID(): nil, "id-of-a-disk-before": protocol.ErrNotMember, "": nil} {
		_, err := f.Answer(protocol.Probe{Term: coordtest.Term, Voter: id})
		assert.ErrorIs(t, err, want, "meant for %q", id)
	}
}

// What a voter says of earlier terms is what no answer can follow.
func TestVoterSaysWhenItLastAnsweredAnEarlierTermP6(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newVoterFixture(t)
		f.Voter = NewVoter("a", f, time.Now().Add(-time.Second))
		assert.Equal(t, time.Second, f.probe(coordtest.Term, "b"), "what a process before this one answered is not known")
		time.Sleep(time.Second)
		assert.Equal(t, 2*time.Second, f.probe(coordtest.Term, "b"), "the same leader")
		time.Sleep(time.Second)
		testenv.Equal(t, -1, f.probe(coordtest.Term+1, "c"), "it is not of the term yet")
		f.moveTo(coordtest.Term + 1)
		assert.Equal(t, time.Second, f.probe(coordtest.Term+1, "c"), "it is of the term")
		time.Sleep(time.Second)
		assert.Equal(t, 2*time.Second, f.probe(coordtest.Term+1, "c"), "again")
	})
}

func TestFormerLeaderOfATerm(t *testing.T) {
	f := newVoterFixture(t)
	assertFormerLeader := func(term uint64, assertFormerLeader string) {
		t.Helper()
		if got := f.FormerLeader(term); got != assertFormerLeader {
			t.Errorf("before term %d led %q, want %q", term, got, assertFormerLeader)
		}
	}
	assertFormerLeader(coordtest.Term, "")
	f.probe(coordtest.Term, "b")
	assertFormerLeader(coordtest.Term+2, "b")
	f.probe(coordtest.Term+2, "a")
	assertFormerLeader(coordtest.Term+2, "b")
	assertFormerLeader(coordtest.Term+3, "a")
}

func TestHeardOtherLeaderIgnoresOwnProbes(t *testing.T) {
	f := newVoterFixture(t)
	f.probe(coordtest.Term, "a")
	assert.False(t, f.HeardOtherLeader(), "it has heard itself alone")
	f.probe(coordtest.Term+1, "b")
	assert.True(t, f.HeardOtherLeader(), "it has heard another")
}

// A node that joins gets heartbeats before it knows the nodes' names. The next leader needs the name
// of the former one, to declare it dead in time.
func TestALeadersNameIsLearnedLater(t *testing.T) {
	f := newVoterFixture(t)
	for _, leader := range []string{"", "b", ""} {
		f.probe(coordtest.Term, leader)
	}
	if got := f.FormerLeader(coordtest.Term + 1); got != "b" {
		t.Errorf("the former leader is %q, want b", got)
	}
}

func TestAVoterThatLeadsRemembersTheLeaderBeforeP6(t *testing.T) {
	f := newVoterFixture(t)
	f.probe(f.term, "b")
	f.moveTo(f.term + 1)
	answer, err := f.Answer(protocol.Probe{Term: f.term, Leader: "a"})
	assert.NoError(t, err)
	assert.Nil(t, answer.Before, "tells its last answer unasked")
	assert.True(t, f.HeardOtherLeader(), "has heard another leader")
}
