package cutover

import (
	"testing"

	"earshot/coordinator/api"
)

func TestARollbackWaitsForAFailedNodeOnlyForItsGrace(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		state  string
		leftMS int64
		busy   bool
	}{
		"a live node drains":           {api.StateIn, 0, true},
		"the grace runs":               {api.StateFailed, 3000, true},
		"the grace waits for a client": {api.StateFailed, 0, false},
	} {
		status := api.Status{
			Nodes: []api.NodeStatus{{Name: "n1", State: api.StateIn}, {Name: "n2", State: c.state}},
			Services: []api.ServiceStatus{{Name: "web", Buckets: 16, Nodes: []api.ShareStatus{
				{Name: "n1", Own: "0-15"},
				{Name: "n2", Drain: "8-15", DrainLeftMS: c.leftMS},
			}}},
		}
		if _, busy := (Cluster{Node: "n1"}).elsewhere(status); busy != c.busy {
			t.Errorf("%s: the rollback waits: %v, want %v", name, busy, c.busy)
		}
	}
}
