package transport

import (
	"bufio"
	"errors"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/raft"
)

// The first byte of a call, as in hashicorp/raft v1.8.0.
const (
	callAppendEntries  byte = 0
	callRequestVote    byte = 1
	callTimeoutNow     byte = 3
	callRequestPreVote byte = 4
)

// callBuffer is in bytes. It holds a heartbeat, and every reply.
const callBuffer = 1024

// rpcClient is raft.NetworkTransport with its own way to make calls, except for snapshots. The
// messages are the same. There are two reasons for it:
//
//   - The library keeps a buffer of 256 KiB with each connection, and a leader has two
//     connections to each node. With 32 nodes that is 16.3 MiB of live heap, and 0.5 MiB here.
//   - After a node has restarted, the library fails one call for each old connection, and the
//     node's vote is lost with it. This client tries a new connection at once.
type rpcClient struct {
	*raft.NetworkTransport
	stream  rpcStream
	timeout time.Duration // for a call

	mu   sync.Mutex
	idle map[raft.ServerAddress][]*rpcConn
}

// rpcStream makes connections.
type rpcStream interface {
	Dial(raft.ServerAddress, time.Duration) (net.Conn, error)
	preferredKey() string
	closeAll()
}

func newRPCClient(network *raft.NetworkTransport, stream rpcStream, timeout time.Duration) *rpcClient {
	return &rpcClient{NetworkTransport: network, stream: stream, timeout: timeout, idle: map[raft.ServerAddress][]*rpcConn{}}
}

// AppendEntries implements raft.Transport.
func (c *rpcClient) AppendEntries(_ raft.ServerID, at raft.ServerAddress, q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse) error {
	return c.call(at, callAppendEntries, q, a)
}

// RequestVote implements raft.Transport.
func (c *rpcClient) RequestVote(_ raft.ServerID, at raft.ServerAddress, q *raft.RequestVoteRequest, a *raft.RequestVoteResponse) error {
	return c.call(at, callRequestVote, q, a)
}

// RequestPreVote implements raft.WithPreVote.
func (c *rpcClient) RequestPreVote(_ raft.ServerID, at raft.ServerAddress, q *raft.RequestPreVoteRequest, a *raft.RequestPreVoteResponse) error {
	return c.call(at, callRequestPreVote, q, a)
}

// TimeoutNow implements raft.Transport.
func (c *rpcClient) TimeoutNow(_ raft.ServerID, at raft.ServerAddress, q *raft.TimeoutNowRequest, a *raft.TimeoutNowResponse) error {
	return c.call(at, callTimeoutNow, q, a)
}

// CloseStreams implements Network. It closes all connections for good.
func (c *rpcClient) CloseStreams() {
	c.stream.closeAll()
	c.NetworkTransport.CloseStreams()
}

// call makes a call over an idle connection or a new one. If an idle one fails, the node may have
// restarted: then all idle ones are useless. Raft's calls can be repeated.
func (c *rpcClient) call(at raft.ServerAddress, kind byte, request, response any) error {
	for {
		conn := c.takeIdle(at)
		isNew := conn == nil
		if isNew {
			key := c.stream.preferredKey()
			raw, err := c.stream.Dial(at, c.timeout)
			if err != nil {
				return err
			}
			conn = newRPCConn(raw, key)
		}
		hasReplacement := len(conn.replacement) > 0
		refusal, err := conn.call(c.timeout, kind, request, response)
		if err == nil {
			c.keep(at, c.rekey(at, conn, hasReplacement))
			return refusal
		}
		conn.Close()
		if isNew || errors.Is(err, os.ErrDeadlineExceeded) {
			return err
		}
		for conn := c.takeIdle(at); conn != nil; conn = c.takeIdle(at) {
			conn.Close()
		}
		if kind == callAppendEntries { // a new connection needs a new approval: see Contacts
			return err
		}
	}
}

// takeIdle returns an idle connection to a node, or nil. Connections of an old key go first, because only a call
// replaces them.
func (c *rpcClient) takeIdle(at raft.ServerAddress) *rpcConn {
	c.mu.Lock()
	defer c.mu.Unlock()
	idle := c.idle[at]
	if len(idle) == 0 {
		return nil
	}
	i := slices.IndexFunc(idle, c.needsRekey)
	if i < 0 {
		i = len(idle) - 1
	}
	conn := idle[i]
	c.idle[at] = slices.Delete(idle, i, i+1)
	return conn
}

// keep keeps a connection for the next call, or closes it.
func (c *rpcClient) keep(at raft.ServerAddress, conn *rpcConn) {
	c.mu.Lock()
	room := !c.IsShutdown() && len(c.idle[at]) < idlePerNode
	if room {
		c.idle[at] = append(c.idle[at], conn)
	}
	c.mu.Unlock()
	if !room {
		conn.Close()
	}
}

// rpcConn makes calls over a connection, one after the other.
type rpcConn struct {
	net.Conn
	out     *bufio.Writer
	encoder *codec.Encoder
	in      *bufio.Reader
	decoder *codec.Decoder

	key         string        // the preferred key when it was made
	replacement chan net.Conn // see rekey
}

func newRPCConn(conn net.Conn, key string) *rpcConn {
	c := &rpcConn{Conn: conn, key: key, out: bufio.NewWriterSize(conn, callBuffer), in: bufio.NewReaderSize(conn, callBuffer)}
	format := &codec.MsgpackHandle{}
	format.TimeNotBuiltin = true // as raft.NetworkTransport writes the time of an entry
	c.encoder = codec.NewEncoder(c.out, format)
	c.decoder = codec.NewDecoder(c.in, &codec.MsgpackHandle{})
	return c
}

var errExtraData = errors.New("the node sent more than an answer")

// call makes a call. It returns in refusal what the node has against it. After an err the
// connection must be closed.
func (c *rpcConn) call(timeout time.Duration, kind byte, request, response any) (refusal, err error) {
	if err := c.SetDeadline(time.Now().Add(timeout)); err != nil {
		return nil, err
	}
	_ = c.out.WriteByte(kind) // Flush returns its error
	if err := c.encoder.Encode(request); err != nil {
		return nil, err
	}
	if err := c.out.Flush(); err != nil {
		return nil, err
	}
	var reason string
	if err := c.decoder.Decode(&reason); err != nil {
		return nil, err
	}
	if err := c.decoder.Decode(response); err != nil {
		return nil, err
	}
	if c.in.Buffered() > 0 {
		return nil, errExtraData
	}
	if reason != "" {
		return errors.New(reason), nil
	}
	return nil, nil
}
