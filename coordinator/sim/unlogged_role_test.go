package sim

import (
	"testing"
	"time"

	"earshot/raftstore/cluster"
)

// makeActive moves db to a node, and leaves no pin.
func (sim *simCluster) makeActive(n *node) {
	for _, to := range []string{n.name, ""} {
		sim.operator.propose(sim.leader(), cluster.Command{Pin: &cluster.Pin{Service: "db", Buckets: "0", Node: to}}, nil)
		sim.settle("db moves", time.Minute)
	}
}

func (sim *simCluster) awaitActive(n *node) {
	sim.within(20*sim.timing.Lease, n.name+" is active", func() bool { return sim.serves(n)&dbBucket != 0 })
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
			surviving(t, s, func(sim *simCluster) {
				active, peer := sim.all()[i], sim.all()[1-i]
				sim.makeActive(active)
				defer cutOff(sim, active, 0)()
				thaw := stop(sim, active, 0)
				sim.awaitActive(peer)
				time.Sleep(sim.timing.Lease)
				defer reboot(sim, peer, 0)()
				thaw()
				sim.awaitActive(active)
			})
		}
	}
}

// The peer has missed the last move, and serves by its old map. The log has no move to enter for that.
func TestOldConnectionsEndAfterAClaimByAnOldMapO11(t *testing.T) {
	withActiveNode(t, twoWithHook, func(sim *simCluster, _, _ *node) {
		voter, peer := sim.leader(), sim.followers()[0]
		sim.makeActive(peer)
		boot := reboot(sim, peer, 0)
		sim.awaitActive(voter)
		time.Sleep(time.Second)
		thaw := stop(sim, voter, 0)
		boot()
		sim.awaitActive(peer)
		time.Sleep(sim.timing.Lease)
		thaw()
		sim.settle("the voter's return", time.Minute)
	})
}

// The peer has missed that it is out, so the log enters its claim without a move. No renewal can report its role.
func TestOldConnectionsEndWhenBothNodesStandAsideInTurnO11(t *testing.T) {
	surviving(t, setting{seed: 57, nodes: 2, one: true, clients: true}, func(sim *simCluster) {
		voter, peer := sim.leader(), sim.followers()[0]
		sim.makeActive(peer)
		defer sim.operator.restore(peer)
		defer blockTCP(sim, nil, 0)()
		sim.awaitActive(voter)
		time.Sleep(time.Second)
		sim.takeOut(peer)
		repair := serverFails(sim, voter, 0)
		sim.awaitActive(peer)
		time.Sleep(time.Second)
		repair()
		defer serverFails(sim, peer, 0)()
		sim.awaitActive(voter)
		time.Sleep(time.Second)
	})
}

// The active node loses its lease because the voter dies. Nobody can have served in between.
func TestTheDeathOfTheVoterCostsTheActiveNodeNoConnectionO11(t *testing.T) {
	for _, s := range twoWithDB {
		surviving(t, s, func(sim *simCluster) {
			voter, active := sim.leader(), sim.followers()[0]
			sim.makeActive(active)
			defer reboot(sim, voter, 0)()
			for range 1000 {
				time.Sleep(time.Millisecond)
				if sim.checker.mask(active.i)&dbBucket == 0 {
					sim.checker.fail("O11: %s has closed db", active.name)
				}
			}
			sim.awaitActive(active)
		})
	}
}

// The active node cannot hear of the takeover, and then serves alone.
func TestOldConnectionsEndAfterAnUnheardTakeoverO11(t *testing.T) {
	for name, absence := range map[string]func(*simCluster, *node, time.Duration) func(){"a crash": kill, "no carrier": unplug} {
		surviving(t, twoWithDB[1], func(sim *simCluster) {
			voter, active := sim.leader(), sim.followers()[0]
			sim.makeActive(active)
			var resets int
			sim.writers.change(active, func(me *writerState) { resets = me.resets })
			repair := absence(sim, active, 0)
			sim.awaitActive(voter)
			time.Sleep(sim.timing.Lease)
			defer reboot(sim, voter, 0)()
			repair()
			sim.awaitActive(active)
			sim.writers.change(active, func(me *writerState) { resets -= me.resets })
			if resets == 0 {
				sim.checker.fail("O11: after %s, %s has reset nothing", name, active.name)
			}
		})
	}
}
