package transport

import (
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestEntriesThatASnapshotHasAreLeftOutP41(t *testing.T) {
	type outcome struct{ previous, entries, commit uint64 }
	q := &raft.AppendEntriesRequest{PrevLogEntry: 5, PrevLogTerm: 2, Entries: []*raft.Log{{Index: 6}, {Index: 7}}, LeaderCommitIndex: 9}
	for index, want := range map[uint64]outcome{
		0:  {previous: 5, entries: 2, commit: 9},
		4:  {previous: 5, entries: 2, commit: 9},
		5:  {previous: 0, entries: 2, commit: 7},
		6:  {previous: 0, entries: 1, commit: 7},
		7:  {previous: 0, entries: 0, commit: 7},
		12: {previous: 0, entries: 0, commit: 9},
	} {
		rest := afterSnapshot(q, index)
		got := outcome{rest.PrevLogEntry, uint64(len(rest.Entries)), rest.LeaderCommitIndex}
		assert.Equal(t, want, got, "snapshot %d", index)
	}
}

func TestWithoutASnapshotACallStaysAsItIsP41(t *testing.T) {
	q := &raft.AppendEntriesRequest{Entries: []*raft.Log{{Index: 1}}, LeaderCommitIndex: 9}
	got := afterSnapshot(q, 0)
	if got != q {
		t.Errorf("%+v, want %+v", got, q)
	}
}

func TestRaftGetsNoSnapshotOlderThanItsOwnP41(t *testing.T) {
	for name, c := range map[string]struct {
		term, index uint64
		change      func(*Transport)
		passes      bool
	}{
		"an older one":          {term: 1, index: 8, change: func(*Transport) {}, passes: false},
		"the same one":          {term: 1, index: 9, change: func(*Transport) {}, passes: true},
		"a deposed leader's":    {term: 0, index: 8, change: func(*Transport) {}, passes: true}, // Raft tells it the term
		"Raft does not run yet": {term: 1, index: 8, change: func(tr *Transport) { tr.raft.Store(nil) }, passes: true},
		"its own is not known":  {term: 1, index: 8, change: func(tr *Transport) { tr.SetRestored(nil) }, passes: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := newRaft(t)
			err := r.BootstrapCluster(raft.Configuration{Servers: []raft.Server{{ID: "a", Address: "a"}}}).Error() // in term 1
			require.NoError(t, err)
			tr := NewTransport(nil, time.Second)
			tr.raft.Store(r)
			tr.SetRestored(func() uint64 { return 9 })
			c.change(tr)
			q := &raft.InstallSnapshotRequest{Term: c.term, LastLogIndex: c.index, Size: 5}
			passed, answer := offerSnapshot(tr, q, strings.NewReader("state"))
			a, answered := answer.Response.(*raft.InstallSnapshotResponse)
			confirmed := answered && a.Success
			assert.Equal(t, c.passes, passed, "%s: whether it is passed on", name)
			assert.Equal(t, !c.passes, confirmed, "%s: whether it is confirmed", name)
		})
	}
}

func TestRaftGetsOnlyWholeSnapshotsI5(t *testing.T) {
	for want, data := range map[error]io.Reader{
		io.ErrUnexpectedEOF: strings.NewReader("stat"),
		io.ErrClosedPipe:    iotest.ErrReader(io.ErrClosedPipe),
	} {
		passed, answer := offerSnapshot(NewTransport(nil, time.Second), &raft.InstallSnapshotRequest{Size: 5}, data)
		assert.False(t, passed, "it is passed on")
		assert.ErrorIs(t, answer.Error, want)
	}
	tr := NewTransport(nil, time.Second)
	passed, answer := offerSnapshot(tr, &raft.InstallSnapshotRequest{Size: 5}, strings.NewReader("state"))
	require.True(t, passed, "a whole one is not passed on: %v", answer.Error)
	assert.NoError(t, iotest.TestReader((<-tr.queue).Reader, []byte("state")))
}

// offerSnapshot reports whether Raft gets it, and what the transport answers by itself.
func offerSnapshot(tr *Transport, q *raft.InstallSnapshotRequest, data io.Reader) (passed bool, _ raft.RPCResponse) {
	tr.queue = make(chan raft.RPC, 1)
	answers := make(chan raft.RPCResponse, 1)
	tr.receiveSnapshot(raft.RPC{Command: q, Reader: data, RespChan: answers}, q)
	close(answers)
	return len(tr.queue) > 0, <-answers
}
