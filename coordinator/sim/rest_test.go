package sim

import (
	"testing"
	"time"

	"earshot/internal/devtools/testenv"
)

func TestAtRestHeartbeatsRenewAllLeasesAndNothingIsWritten(t *testing.T) {
	for _, nodes := range testenv.Repeats(4, 5, 8) {
		surviving(t, setting{nodes: nodes, noClients: true}, func(sim *simCluster) {
			time.Sleep(5 * time.Second)
			store := sim.leader().running().store
			renewals, index := sim.renewals.Load(), store.State().Index
			time.Sleep(65 * time.Second)
			if more := sim.renewals.Load() - renewals; more > 0 || store.State().Index != index {
				sim.checker.fail("%d nodes: %d requests beside heartbeats, and %d commits", nodes, more, store.State().Index-index)
			}
		})
	}
}
