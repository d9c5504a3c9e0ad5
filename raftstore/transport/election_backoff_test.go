package transport

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// timeoutRecorder records the election timeouts that were set.
type timeoutRecorder []time.Duration

func (r *timeoutRecorder) setElectionTimeout(d time.Duration) { *r = append(*r, d) }

// Elections that fail are given more time, until there is a leader. Each counts
// once, whoever asks for votes.
func TestElectionsThatFailGetMoreTime(t *testing.T) {
	var times timeoutRecorder
	e := electionBackoff{first: time.Second, timer: &times}
	for term := range uint64(8) {
		for range 2 {
			e.begin(&raft.RequestVoteRequest{Term: 1 + term})
		}
	}
	e.end()
	e.end()
	e.begin(&raft.RequestVoteRequest{Term: 3})
	e.begin(&raft.RequestVoteRequest{Term: 9})
	for i, d := range []time.Duration{1, 2, 4, 8, 16, 16, 16, 16, 1, 1} {
		if d *= time.Second; i >= len(times) || times[i] != d {
			t.Fatalf("election timeouts %v", times)
		}
	}
	if len(times) != 10 {
		t.Errorf("election timeouts %v", times)
	}
}

// Nobody else stands in the middle of an election that takes long.
func TestALongElectionIsNotDisturbed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := electionBackoff{first: time.Second, timer: &timeoutRecorder{}}
		refused := func() (ids []string) {
			for _, id := range []string{"a", "b"} {
				q := &raft.RequestPreVoteRequest{ID: []byte(id), Term: 9}
				answers := make(chan raft.RPCResponse, 1)
				if e.refuse(raft.RPC{Command: q, RespChan: answers}) {
					if a := (<-answers).Response.(*raft.RequestPreVoteResponse); a.Granted || a.Term != 9 {
						t.Errorf("answered %+v", a)
					}
					ids = append(ids, id)
				}
			}
			return ids
		}
		for term := range uint64(3) {
			if got := refused(); got != nil {
				t.Errorf("after %d elections %q are refused", term, got)
			}
			e.begin(&raft.RequestVoteRequest{ID: []byte("b"), Term: 1 + term})
		}
		e.begin(&raft.RequestVoteRequest{ID: []byte("a"), Term: 3})
		if got := refused(); !slices.Equal(got, []string{"b"}) {
			t.Errorf("while a is being elected %q are refused", got)
		}
		e.begin(&raft.RequestVoteRequest{ID: []byte("b"), Term: 3})
		if got := refused(); !slices.Equal(got, []string{"b"}) {
			t.Errorf("while a and b are rivals %q are refused", got)
		}
		time.Sleep(e.timeout())
		if got := refused(); got != nil {
			t.Errorf("after its time %q are refused", got)
		}
	})
}
