package firewall

import (
	"sync/atomic"
	"time"

	"earshot/coordinator/protocol"
)

// firstReadingLimit is how long a node waits for its first verdict. A reader that hangs must not keep it out.
const firstReadingLimit = time.Second

type firstReading struct {
	done atomic.Bool
	// awaited is since when the node has waited for the verdict.
	awaited atomic.Pointer[time.Time]
}

// Pending reports that the node has services, and no verdict on their ports yet. The node then asks for no first
// lease, because buckets come with the lease (F1). Pending does not block.
func (m *Monitor) Pending() bool {
	if m.first.done.Load() || len(m.State().Services) == 0 {
		return false
	}
	now := time.Now()
	m.first.awaited.CompareAndSwap(nil, &now)
	protocol.Signal(m.wake)
	return now.Sub(*m.first.awaited.Load()) < firstReadingLimit
}

// endFirstReading is called after each verdict.
func (m *Monitor) endFirstReading() {
	if m.first.done.Load() || len(m.state.Services) == 0 {
		return
	}
	m.first.done.Store(true)
	m.Judged()
}
