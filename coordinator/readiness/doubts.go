package readiness

import (
	"context"
	"sync"

	"earshot/coordinator/readiness/health"
	"earshot/raftstore/cause"
)

// Doubts runs this node's health checks at once. It says, by service, why the node is not ready although the log takes
// it to be. A server that has just stopped fails no verdict yet.
func (n *Node) Doubts(ctx context.Context) map[string]string {
	st, verdicts, _, _ := n.verdicts()
	self, doubts := st.Nodes[n.cfg.Node], map[string]string{}
	var mu sync.Mutex
	var asking sync.WaitGroup
	for name, v := range verdicts {
		if !self.Ready(name) || v.State == health.Failing && !v.Replica {
			continue
		}
		asking.Go(func() {
			err := n.stored.checks.Ask(ctx, name)
			if ofFile, real := n.cfg.Health.(*health.Monitor); real && err == nil {
				err = ofFile.Ask(ctx, name)
			}
			mu.Lock()
			defer mu.Unlock()
			if err != nil && !v.Replica { // the verdict on a replica follows each answer
				doubts[name] = "health check failed: " + err.Error()
			}
		})
	}
	asking.Wait()
	faults, _ := n.Faults()
	for name, fault := range faults {
		if _, defined := st.Services[name]; defined && self.Ready(name) && fault.Text != cause.ReplicaText {
			doubts[name] = fault.Text
		}
	}
	return doubts
}
