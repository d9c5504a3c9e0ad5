package transport

import (
	"io"
	"slices"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/internal/devtools/testenv"
)

// A rekeyTest has a client with several connections of the old key, and a server that accepts both keys.
type rekeyTest struct {
	*testing.T
	old, next      Key
	client, server *Port
	rpc            *rpcClient
	calls          <-chan raft.RPC
}

func newRekeyTest(t *testing.T) rekeyTest {
	r := rekeyTest{T: t, old: GenerateKey(), next: GenerateKey()}
	r.client = portWith(t, r.old, r.next)
	r.server = portWith(t, r.old, r.next).run(t)
	peer := raft.NewNetworkTransport(&raftStream{protocolListener: r.server.openRaft(), port: r.server}, 1, patient, io.Discard)
	t.Cleanup(func() { peer.Close() })
	r.calls = peer.Consumer()
	r.rpc = newRPCClient(libraryTransport(t), &raftStream{port: r.client}, patient)
	t.Cleanup(r.rpc.CloseStreams)
	r.callAtOnce(idlePerNode)
	return r
}

// callAtOnce makes calls that overlap, so each takes another connection. A call of this kind is not repeated.
func (r rekeyTest) callAtOnce(count int) {
	done := make(chan error, count)
	for range count {
		go func() {
			done <- r.rpc.AppendEntries("", raft.ServerAddress("s1@"+r.server.Addr()), &raft.AppendEntriesRequest{}, &raft.AppendEntriesResponse{})
		}()
	}
	var open []raft.RPC
	for range count {
		select {
		case call := <-r.calls:
			open = append(open, call)
		case err := <-done:
			require.FailNow(r, "a call has failed", "%v", err)
		}
	}
	for _, call := range open {
		call.Respond(&raft.AppendEntriesResponse{}, nil)
	}
	for range count {
		require.NoError(r, <-done)
	}
}

func (r rekeyTest) connectionsOf(key Key) int {
	return r.client.keys.Load().find(protocolKey + key.ID()).conns.len()
}

func TestRaftsConnectionsMoveToTheNewKeyBeforeTheOldOneEnds(t *testing.T) {
	r := newRekeyTest(t)
	setKeys(t, r.client, r.next, r.old)
	testenv.Eventually(t, "the old connections to be replaced", func() bool {
		r.callAtOnce(1)
		return r.connectionsOf(r.old) == 0
	})
	assert.Equal(t, idlePerNode, r.connectionsOf(r.next))
	setKeys(t, r.server, r.next)
	r.callAtOnce(idlePerNode)
}

// A firewall may pass only open connections.
func TestAConnectionStaysIfItCannotBeReplaced(t *testing.T) {
	r := newRekeyTest(t)
	require.NoError(t, r.server.listener.Close())
	setKeys(t, r.client, r.next, r.old)
	testenv.Eventually(t, "the attempts to end", func() bool {
		r.callAtOnce(1)
		return !slices.ContainsFunc(r.rpc.idle[raft.ServerAddress("s1@"+r.server.Addr())], r.rpc.needsRekey)
	})
	assert.Equal(t, idlePerNode, r.connectionsOf(r.old))
}
