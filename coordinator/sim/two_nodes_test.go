package sim

import (
	"testing"
	"time"

	"earshot/raftstore/cluster"
)

// Of two nodes, one has the only vote. The cluster outlives the death of the other one.
func TestTwoNodesOutliveTheOneWithoutAVote(t *testing.T) {
	script(t, 2, func(w *world) {
		for range 3 {
			other := w.followers()[0]
			w.checker.expect("the node without a vote dies", bounded(4)(w))
			other.kill()
			time.Sleep(10 * w.timing.Lease)
			w.checker.findGaps()
			other.start()
			if !w.settle("it is back", time.Minute) {
				return
			}
		}
	})
}

// A node that stops gives its vote to the other one. So either can be restarted, and the buckets of
// both are answered all the time.
func TestEitherOfTwoNodesCanRestart(t *testing.T) {
	script(t, 2, func(w *world) {
		for i := range 6 {
			restarts, other := w.leader(), w.followers()[0]
			if i%3 == 2 {
				restarts, other = other, restarts
			}
			w.checker.expect("a restart", w.timing.Lease/10)
			restarts.stop()
			time.Sleep(5 * w.timing.Lease)
			if leader := w.leader(); leader != other {
				w.checker.fail("%s does not lead while %s restarts", other.name, restarts.name)
			}
			w.checker.findGaps()
			restarts.start()
			if !w.settle("a restart", time.Minute) {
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
		o := bubble(t, s, func(w *world) {
			ok := w.startCluster()
			for _, moment := range moments(begins+time.Duration(i)*step/2, ends, step) {
				ok = ok && w.goWhileTheVoteMoves(moment, "the voter dies", w.leader(), reboot) &&
					w.goWhileTheVoteMoves(moment, "the other one dies", w.followers()[0], reboot) &&
					w.goWhileTheVoteMoves(moment, "the other one stops", w.followers()[0], restart)
			}
		})
		if o.violation != "" {
			t.Fatalf("%s: %s\n%s", quorumLoss, o.violation, o.story)
		}
	}
}

// goWhileTheVoteMoves tells the voter to stop. A moment later a node goes, and is away for long.
func (w *world) goWhileTheVoteMoves(moment time.Duration, what string, goes *node, how func(*world, *node, time.Duration) func()) bool {
	time.Sleep(12 * w.timing.Lease)
	voter, stays := w.leader(), w.all()[1-goes.i]
	w.checker.expect(what, 0)
	w.log.fault("%s stops, and %v later %s", voter.name, moment, what)
	stopped := make(chan struct{})
	w.timers.Go(func() {
		voter.stop()
		close(stopped)
	})
	time.Sleep(moment)
	away := w.timing.RestartLease + 6*w.timing.Lease
	comesBack := how(w, goes, away)
	<-stopped
	stays.start()
	time.Sleep(away)
	if gaps := w.checker.findGaps(); gaps != 0 && w.quorumLoss == cluster.QuorumLossSurvive {
		w.checker.fail("%s: %s is there, and nobody opens %x", what, stays.name, gaps)
	}
	comesBack()
	return w.settle(what, time.Minute)
}
