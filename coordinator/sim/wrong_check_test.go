package sim

import (
	"testing"
	"time"
)

// failChecks has a node's check fail. A wrong check finds the server alive.
func (w *world) failChecks(n *node, alive bool) (repair func()) {
	w.traffic.mu.Lock()
	w.traffic.servers.of(n).alive = alive
	w.traffic.mu.Unlock()
	w.traffic.setServer(n, false, true)
	return func() { w.traffic.setServer(n, false, false) }
}

func TestAWrongCheckCostsNoFailoverO7S8(t *testing.T) {
	for name, fail := range map[string]func(*world, *node) func(){
		"the voter dies":  func(w *world, n *node) func() { return reboot(w, n, 0) },
		"its server dies": func(w *world, n *node) func() { return w.failChecks(n, false) },
	} {
		t.Run(name, func(t *testing.T) {
			surviving(t, setting{nodes: 2, one: true, asInit: true}, func(w *world) {
				voter, other := w.leader(), w.followers()[0]
				w.makeActive(voter)
				w.site.disturb()
				w.checker.expect("a wrong check, and "+name, 0)
				defer w.failChecks(other, true)()
				time.Sleep(time.Second)
				defer w.failChecks(voter, true)()
				time.Sleep(3 * time.Second)
				w.awaitActive(voter)
				defer fail(w, voter)()
				w.awaitActive(other)
			})
		})
	}
}
