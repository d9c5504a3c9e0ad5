package transport

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/internal/devtools/testenv"
)

// newRaft starts a Raft of one server that belongs to no cluster, and so stays a follower.
func newRaft(t *testing.T) *raft.Raft {
	t.Helper()
	c := raft.DefaultConfig()
	c.LocalID, c.Logger = "a", hclog.NewNullLogger()
	c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLeaseTimeout = 250*time.Millisecond, 250*time.Millisecond, 250*time.Millisecond
	disk := raft.NewInmemStore()
	_, network := raft.NewInmemTransport("a")
	r, err := raft.NewRaft(c, &raft.MockFSM{}, disk, disk, raft.NewInmemSnapshotStore(), network)
	require.NoError(t, err)
	t.Cleanup(func() { _ = r.Shutdown().Error() })
	return r
}

// A heartbeat of a newer term must wait for Raft's main goroutine. If it did not, a candidate
// whose last vote is still on its way would become a second leader of that term, and a former
// leader would write entries of a term that is another's.
func TestHeartbeatOfANewerTermSkipsTheFastPath(t *testing.T) {
	r := newRaft(t)
	require.NoError(t, r.BootstrapCluster(raft.Configuration{Servers: []raft.Server{{ID: "a", Address: "a"}}}).Error())
	testenv.Eventually(t, "a leader", func() bool { return r.State() == raft.Leader })
	passed := false
	tr := NewTransport(nil, time.Second)
	tr.queue, tr.heartbeat = make(chan raft.RPC, 1), func(raft.RPC) { passed = true }
	beat := func(term uint64) bool {
		passed = false
		tr.receiveHeartbeat(raft.RPC{Command: &raft.AppendEntriesRequest{Term: term}, RespChan: make(chan raft.RPCResponse, 1)})
		if !passed {
			<-tr.queue
		}
		return passed
	}
	assert.False(t, beat(r.CurrentTerm()), "passed by while Raft was not known yet")
	tr.Attach(r)
	if beat(r.CurrentTerm()) || beat(r.CurrentTerm()+1) {
		t.Error("passed by a leader")
	}
	// Without its quorum it cannot lead again.
	r.AddVoter("ghost", "ghost", 0, 0)
	testenv.Eventually(t, "a follower or candidate", func() bool { return r.State() != raft.Leader })
	testenv.Eventually(t, "a heartbeat that passes by a follower", func() bool { return r.State() == raft.Follower && beat(r.CurrentTerm()) })
	assert.False(t, beat(r.CurrentTerm()+1), "a newer term passed by")
}

// While a heartbeat is passing by, the main goroutine cannot change its role. It waits in a way
// that testing/synctest knows, because the heartbeat may be waiting for the disk.
func TestRolesWaitForHeartbeats(t *testing.T) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		synctest.Test(t, func(t *testing.T) {
			tr := NewTransport(nil, time.Second)
			tr.Attach(newRaft(t))
			tr.heartbeat = func(raft.RPC) {
				tr.RoleChanged(raft.Follower) // of the heartbeat itself
				time.Sleep(time.Second)
			}
			began := time.Now()
			go tr.receiveHeartbeat(raft.RPC{Command: &raft.AppendEntriesRequest{}, RespChan: make(chan raft.RPCResponse, 1)})
			synctest.Wait()
			tr.RoleChanged(raft.Candidate)
			if took := time.Since(began); took != time.Second {
				t.Errorf("the role changed after %v, in the middle of a heartbeat of 1s", took)
			}
		})
	}()
	select {
	case <-done:
	case <-time.After(20 * time.Second):
		t.Fatal("a goroutine that waits at the gate keeps the bubble's time from passing")
	}
}

func TestInsistRetriesUntilSuccessOrClose(t *testing.T) {
	tr := &Transport{closed: make(chan struct{}), retryPause: time.Millisecond}
	errDown := errors.New("down")
	calls := 0
	down := func() error {
		if calls++; calls < 4 {
			return errDown
		}
		return nil
	}
	if err := tr.insist(func() bool { return true }, down); err != nil || calls != 4 {
		t.Errorf("after %d calls: %v", calls, err)
	}
	calls = 0
	if err := tr.insist(func() bool { return calls < 2 }, down); !errors.Is(err, errDown) || calls != 2 {
		t.Errorf("with no use any more, after %d calls: %v", calls, err)
	}
	close(tr.closed)
	calls = 0
	tr.retryPause = patient
	if err := tr.insist(func() bool { return true }, down); !errors.Is(err, errDown) || calls != 1 {
		t.Errorf("at the end, after %d calls: %v", calls, err)
	}
}

// P9: what is meant for a server reaches no other one at its address.
func TestWipedVoterGetsNoCallsForItsOldIDP9(t *testing.T) {
	var log logBuffer
	p := testPort(t, GenerateKey(), &log).run(t)
	tr := p.NewTransport(hclog.NewNullLogger())
	tr.Start(nil)
	defer tr.Stop(nil)
	go func() {
		call := <-tr.Consumer()
		call.Respond(&raft.RequestVoteResponse{}, nil)
	}()
	call := func(id raft.ServerID) error {
		return tr.RequestVote(id, raft.ServerAddress(p.Addr()), &raft.RequestVoteRequest{}, &raft.RequestVoteResponse{})
	}
	assert.NoError(t, call("s1"), "a call of the server")
	if err := call("another"); err == nil || errors.Is(err, ErrWrongKey) {
		t.Errorf("a call for another server: %v", err)
	}
	testenv.Eventually(t, "the end of the handshakes", func() bool { return p.handshaking() == 0 })
	p.ask(t)
	if strings.Contains(log.String(), "refused") {
		t.Errorf("such a call is no trouble: %s", log.String())
	}
}
