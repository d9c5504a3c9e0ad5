package lease

import (
	"fmt"
	"sync"
	"time"

	"earshot/coordinator/protocol"
)

// VoterStore is what the Voter reads of the node's store.
type VoterStore interface {
	ServerID() string
	// Term is the newest term that the store knows of; 0 while Raft does not run.
	Term() uint64
}

// A Voter confirms to a leader that it still leads. A leader grants a lease only after a majority has done so (P2). The
// Voter remembers when it last confirmed an earlier leader, so that the next leader knows when the old leases end (P6).
type Voter struct {
	node  string // the name of this node
	store VoterStore

	mu         sync.Mutex
	newest     confirmation // of the newest term
	before     confirmation // of the term before that
	heardOther bool         // a leader other than this node has asked
}

// A confirmation is the last reply to the leader of one term.
type confirmation struct {
	term   uint64
	leader string
	at     time.Time
}

// NewVoter returns the Voter of a process that began at the given time. It does not know which leader the previous
// process has confirmed, so it takes that time for its last confirmation.
func NewVoter(node string, store VoterStore, began time.Time) *Voter {
	return &Voter{node: node, store: store, newest: confirmation{at: began}, before: confirmation{at: began}}
}

// FormerLeader returns the node that led before the term, as far as this node has heard, or "".
func (v *Voter) FormerLeader(term uint64) string {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.newest.term < term {
		return v.newest.leader
	}
	return v.before.leader
}

// HeardOtherLeader reports whether another node has led since this process began.
func (v *Voter) HeardOtherLeader() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.heardOther
}

// Answer confirms the leader that has sent the probe. It refuses a probe that is meant for another server or is of an
// old term, and all probes while Raft does not run. It reads the term under the lock under which it notes the
// confirmation. So it never confirms an earlier term after it has reported when it last did.
func (v *Voter) Answer(p protocol.Probe) (protocol.ProbeAnswer, error) {
	if id := v.store.ServerID(); p.Voter != "" && p.Voter != id {
		return protocol.ProbeAnswer{}, fmt.Errorf("probe of %s: %w: this is %s", p.Voter, protocol.ErrNotMember, id)
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	term := v.store.Term()
	if term == 0 {
		return protocol.ProbeAnswer{}, fmt.Errorf("probe of term %d: %w", p.Term, protocol.ErrNotReady)
	}
	if highest := max(term, v.newest.term); highest > p.Term {
		return protocol.ProbeAnswer{}, fmt.Errorf("probe of term %d: %w: the term is %d", p.Term, protocol.ErrNotLeader, highest)
	}
	now := time.Now()
	if p.Term > v.newest.term {
		v.before, v.newest = v.newest, confirmation{term: p.Term, leader: p.Leader}
	}
	if v.newest.leader == "" {
		v.newest.leader = p.Leader // a node that has just joined learns the names later
	}
	v.newest.at = now
	v.heardOther = v.heardOther || p.Leader != v.node
	a := protocol.ProbeAnswer{Term: p.Term, Nonce: p.Nonce}
	// Until the term is on this node's disk, a restart could forget it, and the node would confirm older terms again.
	if p.Before && term == p.Term {
		age := now.Sub(v.before.at)
		a.Before = &age
	}
	return a, nil
}
