package sim

import (
	"slices"
	"testing"
	"time"

	"earshot/internal/devtools/testenv"
	"earshot/raftstore/cluster"
)

// A follower that is out stands still, and the other one dies just before it is declared dead. If it lost its vote,
// the leader and the dead node would be the voters: two of three nodes would run without a quorum.
func TestALeaderDoesNotDemoteItsQuorumP38(t *testing.T) {
	testenv.Smoke(t)
	for _, pause := range moments(300*time.Millisecond, 400*time.Millisecond, 10*time.Millisecond) {
		once(t, 3, func(sim *simCluster) {
			out, dying := sim.followers()[0], sim.followers()[1]
			sim.takeOut(out)
			sim.settle("out", time.Minute)
			sim.after(pause, out.running().freeze())
			time.Sleep(250 * time.Millisecond)
			dying.kill()
			time.Sleep(10 * sim.timing.Lease)
			sim.within(10*sim.timing.Lease, "two of three nodes serve all", func() bool { return sim.checker.findGaps() == 0 })
			dying.start()
		})
	}
}

// A node that is out has no lease, but its Raft answers. Its vote lets the cluster survive a death.
func TestANodeThatAnswersKeepsItsVote(t *testing.T) {
	once(t, 3, func(sim *simCluster) {
		leader, out := sim.leader(), sim.followers()[0]
		sim.takeOut(out)
		sim.settle("out", time.Minute)
		defer kernelRefuses(sim, out, 0)()
		sim.operator.pinAll(leader) // a map that it cannot follow
		store := leader.running().store
		sim.within(20*sim.timing.Lease, "it is declared dead", func() bool { return store.State().Nodes[out.name].Failed })
		time.Sleep(10 * sim.timing.Lease)
		if votes := voters(store.Servers()); votes != 3 {
			sim.checker.fail("%d nodes vote", votes)
		}
	})
}

// Five of six nodes vote. When one of them has been dead for a minute, the sixth gets its vote, and keeps it.
func TestAVoteMovesFromANodeThatIsGone(t *testing.T) {
	once(t, 6, func(sim *simCluster) {
		store := sim.leader().running().store
		votes := func(n *node) bool {
			id := store.State().Nodes[n.name].ServerID
			return slices.ContainsFunc(store.Servers(), func(s cluster.Server) bool { return s.ID == id && s.Voter })
		}
		without := slices.DeleteFunc(sim.followers(), votes)
		if len(without) != 1 {
			sim.checker.fail("%d nodes have no vote", len(without))
			return
		}
		heir := without[0]
		gone := sim.allBut(heir, sim.leader())[0]
		gone.kill()
		time.Sleep(time.Minute)
		if !votes(gone) || votes(heir) {
			sim.checker.fail("the vote of %s has moved within a minute", gone.name)
		}
		sim.within(5*time.Second, "the vote moves", func() bool { return votes(heir) && !votes(gone) })
		gone.start()
		sim.settle("its return", time.Minute)
		if count := voters(store.Servers()); count != 5 || !votes(heir) {
			sim.checker.fail("%d nodes vote when %s is back: %+v", count, gone.name, store.Servers())
		}
	})
}
