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

// A request from before the replay would bring a lease after it.
func TestTheFirstLeaseWaitsForTheServicesInTheLogF1(t *testing.T) {
	replays := func(st *cluster.State) bool { return st.Index < 2 }
	onMachine(t, "an empty state", func(m *machine) {
		m.cluster, m.Replays = &cluster.State{}, replays
		m.start()
		m.want("waits without a leader", m.waits(), time.Second)
	})
	onMachine(t, "an old state", func(m *machine) {
		m.Replays, m.readTakes = replays, 30*ms
		m.start()
		m.want("waits without a leader", m.waits(), time.Second)
		m.with(func() { m.want("verdicts on an old state", m.verdicts, 0) })
		m.commit(func(*cluster.State) {})
		m.want("waits after the replay", m.Pending(), true)
		pass(400 * ms)
		m.want("waits after the verdict", m.Pending(), false)
		m.want("verdicts", m.verdicts, 1)
	})
}
