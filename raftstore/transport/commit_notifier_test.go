package transport

import (
	"errors"
	"slices"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// notifierFixture is a commitNotifier and one follower, which takes what it is sent unless it is down.
type notifierFixture struct {
	*testing.T
	notifier commitNotifier
	down     bool
	during   func(*raft.AppendEntriesRequest) // something that happens during a call
	told     []raft.AppendEntriesRequest      // in calls without entries
}

func newNotifierFixture(t *testing.T) *notifierFixture {
	f := &notifierFixture{T: t}
	f.notifier.sender = f
	return f
}

func (f *notifierFixture) sendEntries(_ raft.ServerID, _ raft.ServerAddress, q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse) error {
	if f.during != nil {
		f.during(q)
	}
	if f.down {
		return errors.New("no answer")
	}
	a.Success = true
	if len(q.Entries) == 0 {
		f.told = append(f.told, *q)
	}
	return nil
}

// bring gives the follower an entry of the term, and says what is committed.
func (f *notifierFixture) bring(term, index, committed uint64) {
	f.Helper()
	q := raft.AppendEntriesRequest{
		Term: term, PrevLogEntry: index - 1, PrevLogTerm: term, LeaderCommitIndex: committed,
		Entries: []*raft.Log{{Index: index, Term: term}},
	}
	require.NoError(f, f.notifier.sendEntries("f", "at", &q, &raft.AppendEntriesResponse{}))
	f.notifier.messages.Wait()
}

func (f *notifierFixture) commit(term, index uint64) {
	f.notifier.committed(term, index)
	f.notifier.messages.Wait()
}

// assertTold demands the commits that the follower was told of in calls of their own, each of which
// names the entry that it has.
func (f *notifierFixture) assertTold(why string, entry uint64, want ...uint64) {
	f.Helper()
	var got []uint64
	for _, q := range f.told {
		got = append(got, q.LeaderCommitIndex)
		if q.PrevLogEntry != entry {
			f.Errorf("%s: the call names entry %d, and the follower has %d", why, q.PrevLogEntry, entry)
		}
	}
	if !slices.Equal(got, want) {
		f.Errorf("%s: told of commits %v, want %v", why, got, want)
	}
	f.told = nil
}

func TestACommitIsToldOnce(t *testing.T) {
	f := newNotifierFixture(t)
	f.bring(2, 5, 4)
	f.assertTold("it was told with the entry", 5)
	f.commit(2, 5)
	f.assertTold("the entry is committed", 5, 5)
	f.commit(2, 5)
	f.commit(2, 3)
	f.assertTold("it knows", 5)
}

// What the follower has after the entries that it took from this leader may be another's.
func TestACommitIsNotToldBeyondTheFollowersLog(t *testing.T) {
	f := newNotifierFixture(t)
	f.bring(2, 5, 4)
	f.commit(2, 7)
	f.assertTold("it has no more than 5", 5, 5)
	f.bring(2, 7, 5)
	f.assertTold("it took 7 when that was committed already", 7, 7)
}

// A leader that is elected again has other entries at the indices that a follower, cut off
// meanwhile, took from it before.
func TestACommitIsNotToldInAnotherTerm(t *testing.T) {
	f := newNotifierFixture(t)
	f.bring(2, 5, 4)
	f.commit(4, 5)
	f.assertTold("its entry 5 is of term 2", 5)
	f.commit(2, 5)
	f.assertTold("term 2 is over", 5)
	f.bring(4, 5, 4)
	f.assertTold("it has the right one now", 5, 5)
}

// The same holds if the answer from the earlier term comes only now.
func TestACommitIsNotToldAfterAnAnswerFromAnotherTerm(t *testing.T) {
	f := newNotifierFixture(t)
	f.during = func(q *raft.AppendEntriesRequest) {
		if q.Term == 2 && len(q.Entries) > 0 {
			f.notifier.committed(4, 5)
		}
	}
	f.bring(2, 5, 4)
	f.assertTold("its entry 5 is of term 2", 5)
}

func TestAFollowerThatIsDownIsLeftToRaft(t *testing.T) {
	f := newNotifierFixture(t)
	f.bring(2, 5, 4)
	f.down = true
	f.commit(2, 5)
	f.down = false
	f.commit(2, 6)
	f.assertTold("it did not answer", 5)
	f.bring(2, 6, 4)
	f.assertTold("it has taken something again", 6, 6)
}

// refusingFollower is a follower whose log differs, or whose answer breaks off.
type refusingFollower struct{ err error }

func (f refusingFollower) sendEntries(
	_ raft.ServerID, _ raft.ServerAddress, _ *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse,
) error {
	a.Success = f.err != nil
	return f.err
}

func TestOnlyAConfirmedEntryOfThisTermIsCopiedI5(t *testing.T) {
	f := newNotifierFixture(t)
	assertCopied := func(why string, index uint64, copied bool) {
		t.Helper()
		assert.Equal(t, copied, f.notifier.copied(index), "%s: entry %d", why, index)
	}
	send := func(previous uint64) {
		q := raft.AppendEntriesRequest{Term: 2, PrevLogEntry: previous, LeaderCommitIndex: 6}
		_ = f.notifier.sendEntries("f", "at", &q, &raft.AppendEntriesResponse{}) // some must fail
	}
	f.bring(2, 5, 4)
	f.commit(2, 6)
	assertCopied("the follower has it", 5, true)
	assertCopied("it was not sent", 6, false)
	for _, sender := range []refusingFollower{{}, {errors.New("broken off")}} {
		f.notifier.sender = sender
		send(6)
		assertCopied("it was not taken", 6, false)
	}
	f.notifier.sender = f
	send(6)
	assertCopied("a call without entries confirms it", 6, true)
	f.commit(4, 5)
	assertCopied("the follower's is of an earlier term", 5, false)
}

func TestTheCommitOfATermOnlyRises(t *testing.T) {
	f := newNotifierFixture(t)
	for _, index := range []uint64{5, 7, 6} {
		f.commit(2, index)
	}
	f.bring(2, 7, 4)
	f.assertTold("the highest counts", 7, 7)
}
