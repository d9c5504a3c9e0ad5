package raftstore

import (
	"bytes"
	"io"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/internal/devtools/testenv"
	"earshot/raftstore/transport"
)

// hangingReader says when it is read, and gives nothing until it is closed.
type hangingReader struct{ read, closed chan struct{} }

func (r hangingReader) Read([]byte) (int, error) {
	close(r.read)
	<-r.closed
	return 0, io.ErrUnexpectedEOF
}

// A leader vanishes while it sends a snapshot, as after a power failure: the connection stays. The
// two nodes that are left need each other's vote.
func TestALeaderThatVanishesWithinASnapshot(t *testing.T) {
	t.Parallel()
	nodes, leader := newCluster(t, 3)
	behind := follower(nodes, leader)
	port, err := transport.Listen(transport.Options{
		Listen: "127.0.0.1:0", Key: leader.options.Key, Name: "n9", ServerID: "id-9", Lease: leader.options.Lease, Log: logger("n9"),
	}, leader)
	require.NoError(t, err)
	defer port.Close()
	sender := port.NewTransport(hclog.NewNullLogger())
	defer sender.Stop(nil)
	rest := hangingReader{make(chan struct{}), make(chan struct{})}
	half := io.MultiReader(bytes.NewReader(make([]byte, 1<<20)), rest)
	sent := make(chan error, 1)
	go func() {
		sent <- sender.InstallSnapshot(raft.ServerID(behind.ServerID()), raft.ServerAddress(behind.addr()), &raft.InstallSnapshotRequest{
			ProtocolVersion: protocolVersion, ID: []byte(leader.ServerID()), Addr: []byte(leader.addr()),
			Term: leader.Term(), SnapshotVersion: snapshotVersion, Size: 2 << 20,
			Configuration: raft.EncodeConfiguration(onlyServer(behind.ServerID(), behind.addr())),
		}, &raft.InstallSnapshotResponse{}, half)
	}()
	<-rest.read
	leader.stop()
	testenv.Eventually(t, "another leader", func() bool {
		for _, n := range nodes {
			if n != leader && n.Leadership().Self {
				return true
			}
		}
		return false
	})
	close(rest.closed)
	assert.Error(t, <-sent, "half a snapshot was installed")
}
