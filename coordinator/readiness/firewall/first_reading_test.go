package firewall

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/raftstore/cluster"
)

// waits returns how long the node asks for no lease.
func (f *monitorFixture) waits() time.Duration {
	began := time.Now()
	for f.Pending() && time.Since(began) < aWhile {
		pass(ms)
	}
	return time.Since(began)
}

func TestTheFirstLeaseWaitsForTheFirstReadingF1(t *testing.T) {
	for _, takes := range []time.Duration{30 * ms, time.Hour} {
		withMonitor(t, takes.String(), func(f *monitorFixture) {
			services := f.cluster.Services
			f.cluster.Services, f.readTakes = nil, takes
			f.start()
			pass(aWhile)
			assert.False(f.t, f.Pending(), "waits without services")
			f.with(func() { assert.Equal(f.t, 0, f.verdicts, "verdicts without services") })
			f.commit(func(st *cluster.State) { st.Services = services })
			assert.Equal(f.t, min(takes, time.Second), f.waits(), "waits")
			assert.Equal(f.t, takes < time.Second, f.verdicts == 1, "has a verdict")
		})
	}
}
