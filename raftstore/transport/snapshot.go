package transport

import (
	"bytes"
	"fmt"
	"io"

	"github.com/hashicorp/raft"
)

// InstallSnapshot implements raft.Transport.
func (t *Transport) InstallSnapshot(id raft.ServerID, at raft.ServerAddress, q *raft.InstallSnapshotRequest, a *raft.InstallSnapshotResponse, data io.Reader) error {
	source := &snapshotReader{Reader: data}
	again := func() bool { return !source.begun && t.stillLeads(id, at, q.Term) }
	return t.insist(again, func() error {
		if t.muted.Load() {
			return raft.ErrTransportShutdown
		}
		err := t.approve(string(id), string(t.moved.find(id, at)))
		if err != nil {
			return err
		}
		return t.Network.InstallSnapshot(id, t.target(id, at), q, a, source)
	})
}

// snapshotReader knows whether a part of the snapshot was read: then it cannot be sent again.
type snapshotReader struct {
	io.Reader
	begun bool
}

// Read implements io.Reader.
func (r *snapshotReader) Read(p []byte) (int, error) {
	r.begun = true
	return r.Reader.Read(p)
}

// receiveSnapshot reads a snapshot whole before Raft gets it. Raft itself would read from the
// connection in its main goroutine. If the leader vanishes in the middle, this node could not vote
// until the connection ends, and the other nodes may need its vote.
func (t *Transport) receiveSnapshot(call raft.RPC, q *raft.InstallSnapshotRequest) {
	data, err := io.ReadAll(call.Reader)
	if err == nil && int64(len(data)) < q.Size {
		err = io.ErrUnexpectedEOF
	}
	if err != nil {
		call.Respond(&raft.InstallSnapshotResponse{}, fmt.Errorf("read snapshot: %w", err))
		return
	}
	if t.hasSnapshot(q) {
		call.Respond(&raft.InstallSnapshotResponse{Term: q.Term, Success: true}, nil)
		return
	}
	call.Reader = bytes.NewReader(data)
	t.enqueue(call)
}
