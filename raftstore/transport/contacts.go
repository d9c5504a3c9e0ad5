package transport

import (
	"time"

	"github.com/hashicorp/raft"
)

// Contacts learns how the calls to other servers go, so that it knows when a server needs a new approval. No method may
// block.
type Contacts interface {
	// Voted: the server has voted for this node.
	Voted(id string, term uint64)
	// Broke: a call has failed, so the next one may reach the server over a new connection.
	Broke(id string)
	// Silent: a heartbeat has had no reply for a quarter of a lease.
	Silent()
}

// SetContacts must be called before Start.
func (t *Transport) SetContacts(c Contacts) { t.contacts = c }

// watchedAppend makes one call, and reports its outcome to the contacts.
func (t *Transport) watchedAppend(id raft.ServerID, at raft.ServerAddress, q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse) error {
	if t.contacts == nil {
		return t.Network.AppendEntries(id, at, q, a)
	}
	if isHeartbeat(q) {
		silence := time.AfterFunc(t.pace.lease/4, t.contacts.Silent)
		defer silence.Stop()
	}
	began := time.Now()
	err := t.Network.AppendEntries(id, at, q, a)
	// Heartbeats need no disk. A slow disk must not make them wait for a new approval.
	slowDisk := !isHeartbeat(q) && time.Since(began) >= t.queueLimit
	if err != nil && !slowDisk {
		t.contacts.Broke(string(id))
	}
	return err
}
