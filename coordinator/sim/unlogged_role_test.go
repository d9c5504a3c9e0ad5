package sim

import (
	"testing"
	"time"

	"earshot/raftstore/cluster"
)

// makeActive moves db to a node, and leaves no pin.
func (w *world) makeActive(n *node) {
	for _, to := range []string{n.name, ""} {
		w.operator.propose(w.leader(), cluster.Command{Pin: &cluster.Pin{Service: "db", Buckets: "0", Node: to}}, nil)
		w.settle("db moves", time.Minute)
	}
}

func (w *world) awaitActive(n *node) {
	w.within(20*w.timing.Lease, n.name+" is active", func() bool { return w.serves(n)&dbBucket != 0 })
}

// twoWithDB has two nodes with survive: without role_by, with earshot, and with hook and a grace.
var twoWithDB = []setting{
	{nodes: 2, one: true},
	{nodes: 2, one: true, asInit: true},
	{nodes: 2, one: true, seed: 10},
}

// The active node stands still, its peer takes over, and loses its power. No log tells the first node of that.
func TestOldConnectionsEndAfterAnUnloggedTakeoverO11(t *testing.T) {
	for _, s := range twoWithDB {
		for i := range 2 { // the voter, and the other one
			surviving(t, s, func(w *world) {
				active, peer := w.all()[i], w.all()[1-i]
				w.makeActive(active)
				defer cutOff(w, active, 0)()
				thaw := stop(w, active, 0)
				w.awaitActive(peer)
				time.Sleep(w.timing.Lease)
				defer reboot(w, peer, 0)()
				thaw()
				w.awaitActive(active)
			})
		}
	}
}

// The peer has missed the last move, and serves by its old map. The log has no move to enter for that.
func TestOldConnectionsEndAfterAClaimByAnOldMapO11(t *testing.T) {
	withActiveNode(t, twoWithHook, func(w *world, _, _ *node) {
		voter, peer := w.leader(), w.followers()[0]
		w.makeActive(peer)
		boot := reboot(w, peer, 0)
		w.awaitActive(voter)
		time.Sleep(time.Second)
		thaw := stop(w, voter, 0)
		boot()
		w.awaitActive(peer)
		time.Sleep(w.timing.Lease)
		thaw()
		w.settle("the voter's return", time.Minute)
	})
}

// The active node loses its lease because the voter dies. Nobody can have served in between.
func TestTheDeathOfTheVoterCostsTheActiveNodeNoConnectionO11(t *testing.T) {
	for _, s := range twoWithDB {
		surviving(t, s, func(w *world) {
			voter, active := w.leader(), w.followers()[0]
			w.makeActive(active)
			defer reboot(w, voter, 0)()
			for range 1000 {
				time.Sleep(time.Millisecond)
				if w.checker.mask(active.i)&dbBucket == 0 {
					w.checker.fail("O11: %s has closed db", active.name)
				}
			}
			w.awaitActive(active)
		})
	}
}

// The active node cannot hear of the takeover, and then serves alone.
func TestOldConnectionsEndAfterAnUnheardTakeoverO11(t *testing.T) {
	for name, absence := range map[string]func(*world, *node, time.Duration) func(){"a crash": kill, "no carrier": unplug} {
		surviving(t, twoWithDB[1], func(w *world) {
			voter, active := w.leader(), w.followers()[0]
			w.makeActive(active)
			var resets int
			w.writers.change(active, func(me *writer) { resets = me.resets })
			repair := absence(w, active, 0)
			w.awaitActive(voter)
			time.Sleep(w.timing.Lease)
			defer reboot(w, voter, 0)()
			repair()
			w.awaitActive(active)
			w.writers.change(active, func(me *writer) { resets -= me.resets })
			if resets == 0 {
				w.checker.fail("O11: after %s, %s has reset nothing", name, active.name)
			}
		})
	}
}
