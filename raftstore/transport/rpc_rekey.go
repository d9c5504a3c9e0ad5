package transport

import (
	"net"

	"github.com/hashicorp/raft"
)

// The end of a key rotation closes all connections of the old key. On a busy machine, a follower would begin an election
// before the leader has a new one. So each connection is replaced in the background, as soon as the new key is in use.

// needsRekey reports a connection that was made with another preferred key, or waits for its replacement.
func (c *rpcClient) needsRekey(conn *rpcConn) bool {
	return conn.key != c.stream.preferredKey() || conn.replacement != nil
}

// rekey returns the connection to keep after a call. isReady says that the replacement was there before that call. Then
// the node cannot have restarted in between, and needs no new approval (see Contacts).
func (c *rpcClient) rekey(at raft.ServerAddress, conn *rpcConn, isReady bool) *rpcConn {
	if conn.replacement == nil && c.needsRekey(conn) {
		conn.key = c.stream.preferredKey() // so there is only one attempt
		conn.replacement = c.dialInBackground(at)
	}
	if !isReady {
		return conn
	}
	raw := <-conn.replacement
	conn.replacement = nil
	if raw == nil {
		return conn
	}
	conn.Close()
	return newRPCConn(raw, conn.key)
}

// dialInBackground returns a channel that gets a connection, or nil.
func (c *rpcClient) dialInBackground(at raft.ServerAddress) chan net.Conn {
	result := make(chan net.Conn, 1)
	go func() {
		raw, _ := c.stream.Dial(at, c.timeout) // the old connection stays after an error
		result <- raw
	}()
	return result
}

// Close also closes the replacement.
func (c *rpcConn) Close() error {
	if c.replacement != nil {
		go func() {
			if raw := <-c.replacement; raw != nil {
				raw.Close()
			}
		}()
	}
	return c.Conn.Close()
}
