package sim

import (
	"testing"
	"time"
)

// failChecks has a node's check fail. A wrong check finds the server alive.
func (sim *simCluster) failChecks(n *node, alive bool) (repair func()) {
	sim.traffic.mu.Lock()
	sim.traffic.servers.of(n).alive = alive
	sim.traffic.mu.Unlock()
	sim.traffic.setServer(n, false, true)
	return func() { sim.traffic.setServer(n, false, false) }
}

func TestAWrongCheckCostsNoFailoverO7S8(t *testing.T) {
	for name, fail := range map[string]func(*simCluster, *node) func(){
		"the voter dies":  func(sim *simCluster, n *node) func() { return reboot(sim, n, 0) },
		"its server dies": func(sim *simCluster, n *node) func() { return sim.failChecks(n, false) },
	} {
		t.Run(name, func(t *testing.T) {
			surviving(t, setting{nodes: 2, one: true, asInit: true}, func(sim *simCluster) {
				voter, other := sim.leader(), sim.followers()[0]
				sim.makeActive(voter)
				sim.ports.disturb()
				sim.checker.setBound("a wrong check, and "+name, 0)
				defer sim.failChecks(other, true)()
				time.Sleep(time.Second)
				defer sim.failChecks(voter, true)()
				time.Sleep(3 * time.Second)
				sim.awaitActive(voter)
				defer fail(sim, voter)()
				sim.awaitActive(other)
			})
		})
	}
}
