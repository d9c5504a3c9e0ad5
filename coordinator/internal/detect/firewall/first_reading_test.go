package firewall

import (
	"testing"
	"time"

	"earshot/raftstore/cluster"
)

// waits returns how long the node asks for no lease.
func (m *machine) waits() time.Duration {
	began := time.Now()
	for m.Pending() && time.Since(began) < aWhile {
		pass(ms)
	}
	return time.Since(began)
}

func TestTheFirstLeaseWaitsForTheFirstReadingF1(t *testing.T) {
	for _, takes := range []time.Duration{30 * ms, time.Hour} {
		onMachine(t, takes.String(), func(m *machine) {
			services := m.cluster.Services
			m.cluster.Services, m.readTakes = nil, takes
			m.start()
			pass(aWhile)
			m.want("waits without services", m.Pending(), false)
			m.with(func() { m.want("verdicts without services", m.verdicts, 0) })
			m.commit(func(st *cluster.State) { st.Services = services })
			m.want("waits", m.waits(), min(takes, time.Second))
			m.want("has a verdict", m.verdicts == 1, takes < time.Second)
		})
	}
}
