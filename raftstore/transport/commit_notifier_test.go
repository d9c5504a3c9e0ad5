package transport

import (
	"errors"
	"slices"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

// notified is a commitNotifier and one follower, which takes what it is sent unless it is down.
type notified struct {
	*testing.T
	notifier commitNotifier
	down     bool
	during   func(*raft.AppendEntriesRequest) // something that happens during a call
	told     []raft.AppendEntriesRequest      // in calls without entries
}

func newNotified(t *testing.T) *notified {
	n := &notified{T: t}
	n.notifier.sender = n
	return n
}

func (n *notified) sendEntries(_ raft.ServerID, _ raft.ServerAddress, q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse) error {
	if n.during != nil {
		n.during(q)
	}
	if n.down {
		return errors.New("no answer")
	}
	a.Success = true
	if len(q.Entries) == 0 {
		n.told = append(n.told, *q)
	}
	return nil
}

// bring gives the follower an entry of the term, and says what is committed.
func (n *notified) bring(term, index, committed uint64) {
	n.Helper()
	q := raft.AppendEntriesRequest{
		Term: term, PrevLogEntry: index - 1, PrevLogTerm: term, LeaderCommitIndex: committed,
		Entries: []*raft.Log{{Index: index, Term: term}},
	}
	require.NoError(n, n.notifier.sendEntries("f", "at", &q, &raft.AppendEntriesResponse{}))
	n.notifier.messages.Wait()
}

func (n *notified) commit(term, index uint64) {
	n.notifier.committed(term, index)
	n.notifier.messages.Wait()
}

// wantTold demands the commits that the follower was told of in calls of their own, each of which
// names the entry that it has.
func (n *notified) wantTold(why string, entry uint64, want ...uint64) {
	n.Helper()
	var got []uint64
	for _, q := range n.told {
		got = append(got, q.LeaderCommitIndex)
		if q.PrevLogEntry != entry {
			n.Errorf("%s: the call names entry %d, and the follower has %d", why, q.PrevLogEntry, entry)
		}
	}
	if !slices.Equal(got, want) {
		n.Errorf("%s: told of commits %v, want %v", why, got, want)
	}
	n.told = nil
}

func TestACommitIsToldOnce(t *testing.T) {
	n := newNotified(t)
	n.bring(2, 5, 4)
	n.wantTold("it was told with the entry", 5)
	n.commit(2, 5)
	n.wantTold("the entry is committed", 5, 5)
	n.commit(2, 5)
	n.commit(2, 3)
	n.wantTold("it knows", 5)
}

// What the follower has after the entries that it took from this leader may be another's.
func TestACommitIsNotToldBeyondTheFollowersLog(t *testing.T) {
	n := newNotified(t)
	n.bring(2, 5, 4)
	n.commit(2, 7)
	n.wantTold("it has no more than 5", 5, 5)
	n.bring(2, 7, 5)
	n.wantTold("it took 7 when that was committed already", 7, 7)
}

// A leader that is elected again has other entries at the indices that a follower, cut off
// meanwhile, took from it before.
func TestACommitIsNotToldInAnotherTerm(t *testing.T) {
	n := newNotified(t)
	n.bring(2, 5, 4)
	n.commit(4, 5)
	n.wantTold("its entry 5 is of term 2", 5)
	n.commit(2, 5)
	n.wantTold("term 2 is over", 5)
	n.bring(4, 5, 4)
	n.wantTold("it has the right one now", 5, 5)
}

// The same holds if the answer from the earlier term comes only now.
func TestACommitIsNotToldAfterAnAnswerFromAnotherTerm(t *testing.T) {
	n := newNotified(t)
	n.during = func(q *raft.AppendEntriesRequest) {
		if q.Term == 2 && len(q.Entries) > 0 {
			n.notifier.committed(4, 5)
		}
	}
	n.bring(2, 5, 4)
	n.wantTold("its entry 5 is of term 2", 5)
}

func TestAFollowerThatIsDownIsLeftToRaft(t *testing.T) {
	n := newNotified(t)
	n.bring(2, 5, 4)
	n.down = true
	n.commit(2, 5)
	n.down = false
	n.commit(2, 6)
	n.wantTold("it did not answer", 5)
	n.bring(2, 6, 4)
	n.wantTold("it has taken something again", 6, 6)
}

// refusing is a follower whose log differs, or whose answer breaks off.
type refusing struct{ err error }

func (r refusing) sendEntries(
	_ raft.ServerID, _ raft.ServerAddress, _ *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse,
) error {
	a.Success = r.err != nil
	return r.err
}

func TestOnlyAConfirmedEntryOfThisTermIsCopiedI5(t *testing.T) {
	n := newNotified(t)
	want := func(why string, index uint64, copied bool) {
		t.Helper()
		if n.notifier.copied(index) != copied {
			t.Errorf("%s: entry %d is copied: %v", why, index, !copied)
		}
	}
	send := func(previous uint64) {
		q := raft.AppendEntriesRequest{Term: 2, PrevLogEntry: previous, LeaderCommitIndex: 6}
		_ = n.notifier.sendEntries("f", "at", &q, &raft.AppendEntriesResponse{}) // some must fail
	}
	n.bring(2, 5, 4)
	n.commit(2, 6)
	want("the follower has it", 5, true)
	want("it was not sent", 6, false)
	for _, sender := range []refusing{{}, {errors.New("broken off")}} {
		n.notifier.sender = sender
		send(6)
		want("it was not taken", 6, false)
	}
	n.notifier.sender = n
	send(6)
	want("a call without entries confirms it", 6, true)
	n.commit(4, 5)
	want("the follower's is of an earlier term", 5, false)
}

func TestTheCommitOfATermOnlyRises(t *testing.T) {
	n := newNotified(t)
	for _, index := range []uint64{5, 7, 6} {
		n.commit(2, index)
	}
	n.bring(2, 7, 4)
	n.wantTold("the highest counts", 7, 7)
}
