package firewall

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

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
			assert.False(m.t, m.Pending(), "waits without services")
			m.with(func() { assert.Equal(m.t, 0, m.verdicts, "verdicts without services") })
			m.commit(func(st *cluster.State) { st.Services = services })
			assert.Equal(m.t, min(takes, time.Second), m.waits(), "waits")
			assert.Equal(m.t, takes < time.Second, m.verdicts == 1, "has a verdict")
		})
	}
}
