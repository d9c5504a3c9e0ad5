package sim

import (
	"testing"
	"time"

	"earshot/internal/devtools/testenv"
)

func TestAtRestHeartbeatsRenewAllLeasesAndNothingIsWritten(t *testing.T) {
	for _, nodes := range testenv.Repeats(4, 5, 8) {
		surviving(t, setting{nodes: nodes, noClients: true}, func(w *world) {
			time.Sleep(5 * time.Second)
			store := w.leader().running().store
			renewals, index := w.renewals.Load(), store.State().Index
			time.Sleep(65 * time.Second)
			if more := w.renewals.Load() - renewals; more > 0 || store.State().Index != index {
				w.checker.fail("%d nodes: %d requests beside heartbeats, and %d commits", nodes, more, store.State().Index-index)
			}
		})
	}
}
