package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"earshot/coordinator/api"
	"earshot/internal/devtools/testenv"
)

// A node's disk hangs while it drains. Its buckets move on, and a node that was dead returns. No client
// waits for that disk.
func TestBucketsMoveOnWhileAFormerOwnersDiskHangsP5(t *testing.T) {
	testenv.Smoke(t)
	once(t, 5, func(sim *simCluster) {
		first, second, away := sim.followers()[0], sim.followers()[1], sim.followers()[2]
		sim.checker.setBound("a node dies", bounded(4)(sim))
		away.kill()
		time.Sleep(5 * time.Second)
		before := sim.leader().running().store.State().Nodes[first.name].Changed
		sim.checker.setBound("a former owner's disk hangs", sim.timing.Lease/5)
		sim.setOut(first, true)
		time.Sleep(sim.timing.Lease)
		release := first.disk.stall()
		sim.setOut(second, true)
		away.start()
		time.Sleep(20 * sim.timing.Lease)
		if sim.checker.findGaps(); sim.leader().running().store.State().Nodes[first.name].Changed != before {
			sim.checker.fail("%s was declared dead", first.name)
		}
		release()
	})
}

// hasWarning reports whether the leader's status has a warning with this text.
func (sim *simCluster) hasWarning(text string) bool {
	s := api.Status{}
	if leader := sim.leader(); leader != nil {
		s, _ = sim.status(leader)
	}
	return slices.ContainsFunc(s.Warnings, func(warning string) bool { return strings.Contains(warning, text) })
}

// tooSlow reports whether the status says that the node is kept from serving for its slowness.
func (sim *simCluster) tooSlow(n *node) bool { return sim.hasWarning(n.name + ": too slow") }

// outpace has a node miss one map, so that it is declared dead. From then on it takes so long for each.
func (sim *simCluster) outpace(slow *node, takes time.Duration) {
	sim.checker.setBound("a slow kernel", bounded(7)(sim))
	slow.kernel.takeTime(3 * sim.timing.Lease)
	sim.operator.pin(sim.leader(), 0, sim.leader())
	time.Sleep(sim.timing.Lease)
	slow.kernel.takeTime(takes)
	if time.Sleep(5 * time.Second); !sim.tooSlow(slow) {
		sim.checker.fail("the status does not say that %s is too slow", slow.name)
	}
}

// A node that cannot follow the map is declared dead once. It stays so, and the status says why, until it is faster.
func TestASlowNodeComesToRestP5(t *testing.T) {
	testenv.Smoke(t)
	for _, nodes := range []int{2, 3} {
		for _, takes := range []time.Duration{250 * time.Millisecond, time.Second} {
			t.Run(fmt.Sprint(nodes, "/", takes), func(t *testing.T) {
				once(t, nodes, func(sim *simCluster) {
					slow, store := sim.followers()[0], sim.leader().running().store
					sim.outpace(slow, takes)
					sim.checker.setBound("at rest", sim.timing.Lease/10)
					time.Sleep(sim.grace) // its end is a change
					before := store.State().Epoch
					time.Sleep(25 * time.Second)
					if sim.checker.findGaps(); store.State().Epoch != before || sim.checker.mask(slow.i) != 0 || !sim.tooSlow(slow) {
						sim.checker.fail("%d changes, %s opens %x, the status says why: %v", store.State().Epoch-before, slow.name, sim.checker.mask(slow.i), sim.tooSlow(slow))
					}
					slow.kernel.takeTime(0)
				})
			})
		}
	}
}

// A slow node is better than none.
func TestASlowNodeServesIfNoOtherCanP5(t *testing.T) {
	testenv.Smoke(t)
	once(t, 2, func(sim *simCluster) {
		fast, slow := sim.leader(), sim.followers()[0]
		sim.outpace(slow, 250*time.Millisecond)
		sim.checker.setBound("only the slow node can serve", 0)
		fast.kernel.setNoCarrier(true)
		sim.servedWithin(5 * time.Second)
		fast.kernel.setNoCarrier(false)
		slow.kernel.takeTime(0)
	})
}
