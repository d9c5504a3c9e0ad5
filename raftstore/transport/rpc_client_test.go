package transport

import (
	"errors"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// countingStream counts the connections that it makes.
type countingStream struct {
	made atomic.Int32
}

func (s *countingStream) Dial(at raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	s.made.Add(1)
	return net.DialTimeout("tcp", string(at), timeout)
}

func (s *countingStream) preferredKey() string { return "" }

func (s *countingStream) closeAll() {}

// libraryTransport is a peer that knows nothing of rpcClient.
func libraryTransport(t *testing.T) *raft.NetworkTransport {
	t.Helper()
	network, err := raft.NewTCPTransport("127.0.0.1:0", nil, idlePerNode, patient, io.Discard)
	require.NoError(t, err)
	t.Cleanup(func() {
		network.Close()
		network.CloseStreams()
	})
	return network
}

func newTestClient(t *testing.T) (*rpcClient, *countingStream) {
	s := &countingStream{}
	c := newRPCClient(libraryTransport(t), s, patient)
	t.Cleanup(c.CloseStreams)
	return c, s
}

// The library's receiver reads each call as it was meant, and its answer
// comes back, over one connection.
func TestRPCClientSpeaksTheLibrarysProtocol(t *testing.T) {
	c, s := newTestClient(t)
	peer := libraryTransport(t)
	at := peer.LocalAddr()
	header := raft.RPCHeader{ProtocolVersion: 3, ID: []byte("s1"), Addr: []byte("192.0.2.1:7440")}
	entry := &raft.Log{
		Index: 8, Term: 4, Type: raft.LogCommand, Data: []byte(strings.Repeat("buckets ", 50_000)), Extensions: []byte{1},
		AppendedAt: time.Date(2026, 1, 2, 3, 4, 5, 6, time.UTC),
	}
	for _, call := range []struct {
		question, answer, got any
		say                   func(q, a any) error
	}{
		{
			question: &raft.AppendEntriesRequest{RPCHeader: header, Term: 4, PrevLogEntry: 7, PrevLogTerm: 3, LeaderCommitIndex: 6, Entries: []*raft.Log{entry}},
			answer:   &raft.AppendEntriesResponse{RPCHeader: header, Term: 4, LastLog: 8, Success: true}, got: &raft.AppendEntriesResponse{},
			say: func(q, a any) error {
				return c.AppendEntries("", at, q.(*raft.AppendEntriesRequest), a.(*raft.AppendEntriesResponse))
			},
		},
		{
			question: &raft.RequestVoteRequest{RPCHeader: header, Term: 5, LastLogIndex: 8, LastLogTerm: 4, LeadershipTransfer: true},
			answer:   &raft.RequestVoteResponse{RPCHeader: header, Term: 5, Granted: true}, got: &raft.RequestVoteResponse{},
			say: func(q, a any) error {
				return c.RequestVote("", at, q.(*raft.RequestVoteRequest), a.(*raft.RequestVoteResponse))
			},
		},
		{
			question: &raft.RequestPreVoteRequest{RPCHeader: header, Term: 5, LastLogIndex: 8, LastLogTerm: 4},
			answer:   &raft.RequestPreVoteResponse{RPCHeader: header, Term: 5, Granted: true}, got: &raft.RequestPreVoteResponse{},
			say: func(q, a any) error {
				return c.RequestPreVote("", at, q.(*raft.RequestPreVoteRequest), a.(*raft.RequestPreVoteResponse))
			},
		},
		{
			question: &raft.TimeoutNowRequest{RPCHeader: header}, answer: &raft.TimeoutNowResponse{RPCHeader: header}, got: &raft.TimeoutNowResponse{},
			say: func(q, a any) error {
				return c.TimeoutNow("", at, q.(*raft.TimeoutNowRequest), a.(*raft.TimeoutNowResponse))
			},
		},
	} {
		heard := make(chan any, 1)
		go func() {
			rpc := <-peer.Consumer()
			heard <- rpc.Command
			rpc.Respond(call.answer, nil)
		}()
		require.NoError(t, call.say(call.question, call.got), "%T", call.question)
		question := <-heard
		if q, ok := question.(*raft.AppendEntriesRequest); ok {
			q.Entries[0].AppendedAt = q.Entries[0].AppendedAt.UTC()
		}
		assert.Equal(t, call.question, question, "as the library has read it")
		assert.Equal(t, call.answer, call.got, "the answer to %T", call.question)
	}
	assert.EqualValues(t, 1, s.made.Load(), "connections for calls one after the other")
}

// A peer that refuses a call can be asked again over the same connection.
func TestARefusalLeavesTheConnection(t *testing.T) {
	c, s := newTestClient(t)
	peer := libraryTransport(t)
	go func() {
		for range 2 {
			rpc := <-peer.Consumer()
			rpc.Respond(&raft.TimeoutNowResponse{}, errors.New("not now"))
		}
	}()
	for range 2 {
		if err := c.TimeoutNow("", peer.LocalAddr(), &raft.TimeoutNowRequest{}, &raft.TimeoutNowResponse{}); err == nil || err.Error() != "not now" {
			t.Errorf("a refusal comes as %v", err)
		}
	}
	if n := s.made.Load(); n != 1 {
		t.Errorf("%d connections", n)
	}
}

// Neither a broken connection nor one with leftovers on it serves another
// call.
func TestABadConnectionIsNotUsedAgain(t *testing.T) {
	for what, answer := range map[string][]byte{
		"nothing":           nil,
		"half an answer":    {0xa0, 0x81},
		"more than answers": {0xa0, 0x80, 0xc0}, // an empty reason, an empty answer, nil
	} {
		c, s := newTestClient(t)
		l, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		defer l.Close()
		go func() {
			for {
				conn, err := l.Accept()
				if err != nil {
					return
				}
				_, _ = conn.Read(make([]byte, 512))
				_, _ = conn.Write(answer)
				conn.Close()
			}
		}()
		for range 2 {
			at := raft.ServerAddress(l.Addr().String())
			assert.Error(t, c.TimeoutNow("", at, &raft.TimeoutNowRequest{}, &raft.TimeoutNowResponse{}), "%s: taken for an answer", what)
		}
		assert.EqualValues(t, 2, s.made.Load(), "%s: connections for two calls", what)
	}
}

// Calls that are under way at once have a connection each, of which no more
// than idlePerNode are kept.
func TestIdleConnectionsAreFew(t *testing.T) {
	c, s := newTestClient(t)
	peer := libraryTransport(t)
	at := peer.LocalAddr()
	const calls = idlePerNode + 2
	done := make(chan error, calls)
	for range calls {
		go func() {
			done <- c.TimeoutNow("", at, &raft.TimeoutNowRequest{}, &raft.TimeoutNowResponse{})
		}()
	}
	var under []raft.RPC
	for range calls {
		under = append(under, <-peer.Consumer())
	}
	for _, rpc := range under {
		rpc.Respond(&raft.TimeoutNowResponse{}, nil)
	}
	for range calls {
		assert.NoError(t, <-done)
	}
	if made, kept := s.made.Load(), len(c.idle[at]); made != calls || kept != idlePerNode {
		t.Errorf("%d connections for %d calls, %d of them kept", made, calls, kept)
	}
}

// A peer that has started again answers the first call, however many
// connections to its former process are left.
func TestAPeerThatHasStartedAgainIsAskedAtOnce(t *testing.T) {
	c, s := newTestClient(t)
	peer := libraryTransport(t)
	at := peer.LocalAddr()
	ask := func() error {
		return c.RequestVote("", at, &raft.RequestVoteRequest{Term: 5}, &raft.RequestVoteResponse{})
	}
	asked := make(chan error)
	for range idlePerNode {
		go func() { asked <- ask() }()
	}
	var calls []raft.RPC
	for range idlePerNode { // all at a time, each over its own connection
		calls = append(calls, <-peer.Consumer())
	}
	for _, call := range calls {
		call.Respond(&raft.RequestVoteResponse{Granted: true}, nil)
	}
	for range idlePerNode {
		require.NoError(t, <-asked)
	}
	peer.Close()
	peer.CloseStreams()
	again, err := raft.NewTCPTransport(string(at), nil, idlePerNode, patient, io.Discard)
	require.NoError(t, err)
	t.Cleanup(func() {
		again.Close()
		again.CloseStreams()
	})
	go func() {
		call := <-again.Consumer()
		call.Respond(&raft.RequestVoteResponse{Granted: true}, nil)
	}()
	assert.NoError(t, ask(), "the first call failed")
	if n := s.made.Load(); n != idlePerNode+1 {
		t.Errorf("%d connections, want %d", n, idlePerNode+1)
	}
}
