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
	once(t, 5, func(w *world) {
		first, second, away := w.followers()[0], w.followers()[1], w.followers()[2]
		w.checker.expect("a node dies", bounded(4)(w))
		away.kill()
		time.Sleep(5 * time.Second)
		before := w.leader().running().store.State().Nodes[first.name].Changed
		w.checker.expect("a former owner's disk hangs", w.timing.Lease/5)
		w.setOut(first, true)
		time.Sleep(w.timing.Lease)
		release := first.disk.stall()
		w.setOut(second, true)
		away.start()
		time.Sleep(20 * w.timing.Lease)
		if w.checker.findGaps(); w.leader().running().store.State().Nodes[first.name].Changed != before {
			w.checker.fail("%s was declared dead", first.name)
		}
		release()
	})
}

// hasWarning reports whether the leader's status has a warning with this text.
func (w *world) hasWarning(text string) bool {
	s := api.Status{}
	if leader := w.leader(); leader != nil {
		s, _ = w.status(leader)
	}
	return slices.ContainsFunc(s.Warnings, func(warning string) bool { return strings.Contains(warning, text) })
}

// tooSlow reports whether the status says that the node is kept from serving for its slowness.
func (w *world) tooSlow(n *node) bool { return w.hasWarning(n.name + ": too slow") }

// outpace has a node miss one map, so that it is declared dead. From then on it takes so long for each.
func (w *world) outpace(slow *node, takes time.Duration) {
	w.checker.expect("a slow kernel", bounded(7)(w))
	slow.kernel.takeTime(3 * w.timing.Lease)
	w.operator.pin(w.leader(), 0, w.leader())
	time.Sleep(w.timing.Lease)
	slow.kernel.takeTime(takes)
	if time.Sleep(5 * time.Second); !w.tooSlow(slow) {
		w.checker.fail("the status does not say that %s is too slow", slow.name)
	}
}

// A node that cannot follow the map is declared dead once. It stays so, and the status says why, until it is faster.
func TestASlowNodeComesToRestP5(t *testing.T) {
	testenv.Smoke(t)
	for _, nodes := range []int{2, 3} {
		for _, takes := range []time.Duration{250 * time.Millisecond, time.Second} {
			t.Run(fmt.Sprint(nodes, "/", takes), func(t *testing.T) {
				once(t, nodes, func(w *world) {
					slow, store := w.followers()[0], w.leader().running().store
					w.outpace(slow, takes)
					w.checker.expect("at rest", w.timing.Lease/10)
					time.Sleep(w.grace) // its end is a change
					before := store.State().Epoch
					time.Sleep(25 * time.Second)
					if w.checker.findGaps(); store.State().Epoch != before || w.checker.mask(slow.i) != 0 || !w.tooSlow(slow) {
						w.checker.fail("%d changes, %s opens %x, the status says why: %v", store.State().Epoch-before, slow.name, w.checker.mask(slow.i), w.tooSlow(slow))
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
	once(t, 2, func(w *world) {
		fast, slow := w.leader(), w.followers()[0]
		w.outpace(slow, 250*time.Millisecond)
		w.checker.expect("only the slow node can serve", 0)
		fast.kernel.setNoCarrier(true)
		w.servedWithin(5 * time.Second)
		fast.kernel.setNoCarrier(false)
		slow.kernel.takeTime(0)
	})
}
