package leader

import (
	"errors"
	"sync"

	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// stateTable compares the other nodes' states with the leader's. All nodes apply the same log. So states differ only
// after damage to a disk, or by a fault of the program. But then two nodes may serve one client, or none.
type stateTable struct {
	mu    sync.Mutex
	sums  map[string]uint64 // each node's newest checksum
	wrong map[string]int64  // the process that has a wrong state, by node
}

// errOutvoted means that the leader's own state is wrong.
var errOutvoted = errors.New("more nodes have another state than the leader's")

// check compares a node's state with the leader's. A node with a wrong state gets no lease until it has shown the right
// one, or has restarted. If more nodes agree with that node than with the leader, check returns errOutvoted.
func (t *stateTable) check(own cluster.Digest, r protocol.Renewal) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.wrong[r.Node] != r.Process { // a new process has read its state from disk again
		delete(t.wrong, r.Node)
	}
	if r.State.Index > 0 {
		t.sums[r.Node] = r.State.Sum
	}
	switch {
	case r.State.Index == 0 || r.State.Index != own.Index: // they cannot be compared
		if _, wrong := t.wrong[r.Node]; wrong {
			return protocol.ErrStateDiffers
		}
		return nil
	case r.State.Sum == own.Sum:
		delete(t.wrong, r.Node)
		return nil
	}
	same, other := 1, 0
	for _, sum := range t.sums {
		switch sum {
		case own.Sum:
			same++
		case r.State.Sum:
			other++
		}
	}
	if other > same {
		return errOutvoted
	}
	t.wrong[r.Node] = r.Process
	return protocol.ErrStateDiffers
}

// isWrong reports whether the node has a wrong state.
func (t *stateTable) isWrong(node string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	_, wrong := t.wrong[node]
	return wrong
}

// begin forgets what was known in an earlier term.
func (t *stateTable) begin() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sums, t.wrong = map[string]uint64{}, map[string]int64{}
}
