package sim

import (
	"testing"
	"time"

	"earshot/raftstore/cluster"
)

// Of two nodes, one has the only vote. The cluster outlives the death of the other one.
func TestTwoNodesOutliveTheOneWithoutAVote(t *testing.T) {
	script(t, 2, func(sim *simCluster) {
		for range 3 {
			other := sim.followers()[0]
			sim.checker.setBound("the node without a vote dies", bounded(4)(sim))
			other.kill()
			time.Sleep(10 * sim.timing.Lease)
			sim.checker.findGaps()
			other.start()
			if !sim.settle("it is back", time.Minute) {
				return
			}
		}
	})
}

// A node that stops gives its vote to the other one. So either can be restarted, and the buckets of
// both are answered all the time.
func TestEitherOfTwoNodesCanRestart(t *testing.T) {
	script(t, 2, func(sim *simCluster) {
		for i := range 6 {
			restarts, other := sim.leader(), sim.followers()[0]
			if i%3 == 2 {
				restarts, other = other, restarts
			}
			sim.checker.setBound("a restart", sim.timing.Lease/10)
			restarts.stop()
			time.Sleep(5 * sim.timing.Lease)
			if leader := sim.leader(); leader != other {
				sim.checker.fail("%s does not lead while %s restarts", other.name, restarts.name)
			}
			sim.checker.findGaps()
			restarts.start()
			if !sim.settle("a restart", time.Minute) {
				return
			}
		}
	})
}

// One of two nodes stops, and gives its vote away, which takes some 20 ms. At any moment of that, either
// of them dies, or the other one stops, too. The one that is left has to lead or to answer for both, and
// when both are back, one of them leads.
func TestTheVoteMovesAndANodeGoes(t *testing.T) {
	const begins, ends, step = 5 * time.Millisecond, 30 * time.Millisecond, 2 * time.Millisecond
	for i, quorumLoss := range []string{cluster.QuorumLossSurvive, cluster.QuorumLossFence} {
		s := setting{seed: 4 * uint64(i), nodes: 2, lease: 300 * time.Millisecond, quorumLoss: quorumLoss}
		o := bubble(t, s, func(sim *simCluster) {
			ok := sim.startCluster()
			for _, moment := range moments(begins+time.Duration(i)*step/2, ends, step) {
				ok = ok && sim.goWhileTheVoteMoves(moment, "the voter dies", sim.leader(), reboot) &&
					sim.goWhileTheVoteMoves(moment, "the other one dies", sim.followers()[0], reboot) &&
					sim.goWhileTheVoteMoves(moment, "the other one stops", sim.followers()[0], restart)
			}
		})
		if o.violation != "" {
			t.Fatalf("%s: %s\n%s", quorumLoss, o.violation, o.story)
		}
	}
}

// goWhileTheVoteMoves tells the voter to stop. A moment later a node goes, and is away for long.
func (sim *simCluster) goWhileTheVoteMoves(moment time.Duration, what string, goes *node, how func(*simCluster, *node, time.Duration) func()) bool {
	time.Sleep(12 * sim.timing.Lease)
	voter, stays := sim.leader(), sim.all()[1-goes.i]
	sim.checker.setBound(what, 0)
	sim.log.fault("%s stops, and %v later %s", voter.name, moment, what)
	stopped := make(chan struct{})
	sim.timers.Go(func() {
		voter.stop()
		close(stopped)
	})
	time.Sleep(moment)
	away := sim.timing.RestartLease + 6*sim.timing.Lease
	comesBack := how(sim, goes, away)
	<-stopped
	stays.start()
	time.Sleep(away)
	if gaps := sim.checker.findGaps(); gaps != 0 && sim.quorumLoss == cluster.QuorumLossSurvive {
		sim.checker.fail("%s: %s is there, and nobody opens %x", what, stays.name, gaps)
	}
	comesBack()
	return sim.settle(what, time.Minute)
}
