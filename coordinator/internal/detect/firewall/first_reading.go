package firewall

import (
	"sync/atomic"
	"time"

	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// firstReadingLimit is how long a node waits for its first verdict. A reader that hangs must not keep it out.
const firstReadingLimit = time.Second

type firstReading struct {
	done atomic.Bool
	// Since when the node has waited for the replay of its log, and then for the verdict.
	replayed, awaited atomic.Pointer[time.Time]
}

// Pending reports that the node has services, and no verdict on their ports yet. It then asks for no first lease, because
// buckets come with that (rule F1). Pending does not block.
func (m *Monitor) Pending() bool {
	if m.first.done.Load() {
		return false
	}
	since := &m.first.awaited
	switch st := m.State(); {
	case m.replays(st): // its services are still to come
		since = &m.first.replayed
	case len(st.Services) == 0:
		return false
	}
	now := time.Now()
	since.CompareAndSwap(nil, &now)
	protocol.Signal(m.wake)
	return now.Sub(*since.Load()) < firstReadingLimit
}

func (m *Monitor) replays(st *cluster.State) bool { return m.Replays != nil && m.Replays(st) }

// endFirstReading is called after each verdict.
func (m *Monitor) endFirstReading() {
	if m.first.done.Load() || len(m.state.Services) == 0 || m.replays(m.state) {
		return
	}
	m.first.done.Store(true)
	m.Judged()
}
