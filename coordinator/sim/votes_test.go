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
		once(t, 3, func(w *world) {
			out, dying := w.followers()[0], w.followers()[1]
			w.takeOut(out)
			w.settle("out", time.Minute)
			w.after(pause, out.running().freeze())
			time.Sleep(250 * time.Millisecond)
			dying.kill()
			time.Sleep(10 * w.timing.Lease)
			w.within(10*w.timing.Lease, "two of three nodes serve all", func() bool { return w.checker.findGaps() == 0 })
			dying.start()
		})
	}
}

// A node that is out has no lease, but its Raft answers. Its vote lets the cluster survive a death.
func TestANodeThatAnswersKeepsItsVote(t *testing.T) {
	once(t, 3, func(w *world) {
		leader, out := w.leader(), w.followers()[0]
		w.takeOut(out)
		w.settle("out", time.Minute)
		defer kernelRefuses(w, out, 0)()
		w.operator.pinAll(leader) // a map that it cannot follow
		store := leader.running().store
		w.within(20*w.timing.Lease, "it is declared dead", func() bool { return store.State().Nodes[out.name].Failed })
		time.Sleep(10 * w.timing.Lease)
		if votes := voters(store.Servers()); votes != 3 {
			w.checker.fail("%d nodes vote", votes)
		}
	})
}

// Five of six nodes vote. When one of them has been dead for a minute, the sixth gets its vote, and keeps it.
func TestAVoteMovesFromANodeThatIsGone(t *testing.T) {
	once(t, 6, func(w *world) {
		store := w.leader().running().store
		votes := func(n *node) bool {
			id := store.State().Nodes[n.name].ServerID
			return slices.ContainsFunc(store.Servers(), func(s cluster.Server) bool { return s.ID == id && s.Voter })
		}
		without := slices.DeleteFunc(w.followers(), votes)
		if len(without) != 1 {
			w.checker.fail("%d nodes have no vote", len(without))
			return
		}
		heir := without[0]
		gone := w.allBut(heir, w.leader())[0]
		gone.kill()
		time.Sleep(time.Minute)
		if !votes(gone) || votes(heir) {
			w.checker.fail("the vote of %s has moved within a minute", gone.name)
		}
		w.within(5*time.Second, "the vote moves", func() bool { return votes(heir) && !votes(gone) })
		gone.start()
		w.settle("its return", time.Minute)
		if count := voters(store.Servers()); count != 5 || !votes(heir) {
			w.checker.fail("%d nodes vote when %s is back: %+v", count, gone.name, store.Servers())
		}
	})
}
