package sim

import (
	"slices"
	"testing"
	"time"

	"earshot/internal/devtools/testenv"
	"earshot/raftstore/cluster"
)

// script runs a schedule that random faults seldom make.
func script(t *testing.T, nodes int, play func(w *world)) {
	t.Helper()
	for _, seed := range testenv.Repeats[uint64](0, 1, 2, 3, 4) {
		s := setting{seed: seed, nodes: nodes, lease: 300 * time.Millisecond, joined: seed%2 == 1}
		o := bubble(t, s, func(w *world) {
			if w.startCluster() {
				time.Sleep(12 * w.timing.Lease) // the first leader declares nodes dead from now on
				play(w)
				w.settle("script", time.Minute)
			}
		})
		if o.violation != "" {
			t.Fatalf("%s, seed %d: %s\n%s", t.Name(), seed, o.violation, o.story)
		}
	}
}

// moments are the times of a range at which a test repeats one schedule.
func moments(from, before, step time.Duration) (all []time.Duration) {
	for ; from < before; from += step {
		all = append(all, from)
	}
	return testenv.Repeats(all...)
}

// followers are the nodes that do not lead.
func (w *world) followers() []*node {
	leader := w.leader()
	return slices.DeleteFunc(slices.Clone(w.all()), func(n *node) bool { return n == leader })
}

// TestLeaderWithAHungDiskIsCutOffP2: a leader's Raft waits for its disk and learns of no election. So
// the leader still believes to lead when its links work again, but the voters know the new term.
func TestLeaderWithAHungDiskIsCutOffP2(t *testing.T) {
	testenv.Smoke(t)
	script(t, 3, func(w *world) {
		_, repair, release := w.unaware()
		repair()
		time.Sleep(2 * w.timing.Lease)
		release()
	})
}

// TestAVoterThatStartsP2: such a leader is back while a voter restarts that has elected another
// leader. The voter has not read its term yet, and the new leader does not reach it.
func TestAVoterThatStartsP2(t *testing.T) {
	testenv.Smoke(t)
	script(t, 3, func(w *world) {
		old, repair, release := w.unaware()
		leader := w.leader()
		voter := w.all()[slices.IndexFunc(w.all(), func(n *node) bool { return n != old && n != leader })]
		voter.kill()
		voter.disk.set(func(d *disk) { d.latency = w.timing.Lease / 2 })
		w.cut(leader, voter, 1)
		repair()
		voter.start()
		time.Sleep(4 * w.timing.Lease)
		w.cut(leader, voter, -1)
		voter.disk.set(func(d *disk) { d.latency = time.Millisecond })
		release()
	})
}

// unaware makes a leader that cannot learn that another one was elected and has declared it dead: its
// disk hangs, and it is cut off.
func (w *world) unaware() (old *node, repair, release func()) {
	old = w.leader()
	release = old.disk.stall()
	w.timers.Go(func() { w.operator.pinAll(old) }) // something to write
	time.Sleep(10 * time.Millisecond)
	repair = cutOff(w, old, 0)
	p := old.running()
	for end := time.Now().Add(4 * w.timing.Lease); p.leads() && time.Now().Before(end); time.Sleep(time.Millisecond) {
		if next := w.leader(); next != nil && next != old && next.running().store.State().Nodes[old.name].Failed {
			break
		}
	}
	if !p.leads() {
		w.checker.fail("the script did not work: %s does not lead any more", old.name)
	}
	return old, repair, release
}

// TestHeardWhileItsDeathWaitsForTheDiskP4: a node is declared dead, and the command of its death waits
// for the leader's disk. Meanwhile the node asks for a lease. The leader's log does not have the death
// yet.
func TestHeardWhileItsDeathWaitsForTheDiskP4(t *testing.T) {
	testenv.Smoke(t)
	script(t, 3, func(w *world) {
		leader, stopped := w.leader(), w.followers()[0]
		thaw := stopped.running().freeze()
		time.Sleep(280 * time.Millisecond)
		release := leader.disk.stall()
		time.Sleep(130 * time.Millisecond) // declared dead by now
		thaw()
		time.Sleep(150 * time.Millisecond)
		release()
		time.Sleep(time.Second)
	})
}

// TestFollowerWhoseDiskHangsP5: the node renews its lease, which needs no disk. It cannot take over
// the buckets that it gets, so their former owners go on.
func TestFollowerWhoseDiskHangsP5(t *testing.T) {
	testenv.Smoke(t)
	script(t, 3, func(w *world) {
		stuck := w.followers()[0]
		release := stuck.disk.stall()
		w.checker.expect("a disk that hangs", w.timing.Lease/5+w.timing.AskNewBuckets)
		w.operator.pinAll(stuck)
		time.Sleep(20 * w.timing.Lease)
		w.checker.findGaps()
		release()
	})
}

// TestAnswersThatComeTooLateP5: a node's requests arrive and it follows the map, but each grant comes
// after the node has given up.
func TestAnswersThatComeTooLateP5(t *testing.T) {
	testenv.Smoke(t)
	script(t, 3, func(w *world) {
		far := w.followers()[0]
		slow := w.timing.Lease / 4
		repair := w.onLinks(far, func(o *node, sign int) {
			w.network.change(far.i, o.i, func(l *link) { l.slow += time.Duration(sign) * slow })
			w.network.change(o.i, far.i, func(l *link) { l.slow += time.Duration(sign) * slow })
		})
		w.checker.expect("a node that is far away", bounded(4)(w))
		time.Sleep(20 * w.timing.Lease)
		w.checker.findGaps()
		repair()
	})
}

// TestLeaderWhoseDiskHangsP10: a leader's heartbeats and grants need no disk. But it cannot commit the
// death of a node that dies meanwhile.
func TestLeaderWhoseDiskHangsP10(t *testing.T) {
	testenv.Smoke(t)
	script(t, 5, func(w *world) {
		release := w.leader().disk.stall()
		dead := w.followers()[0]
		dead.kill()
		// One lease until the node is missed, two for the proof that nothing can be committed; then an
		// election, and the next leader's wait.
		w.checker.expect("a leader that cannot commit a death", bounded(7)(w))
		time.Sleep(20 * w.timing.Lease)
		w.checker.findGaps()
		release()
		dead.start()
	})
}

// TestTwoCandidatesOfOneTermP9: two nodes do not reach each other, and ask the third one for its vote
// at the same time.
func TestTwoCandidatesOfOneTermP9(t *testing.T) {
	testenv.Smoke(t)
	script(t, 3, func(w *world) {
		for range 4 {
			third := w.leader()
			a, b := w.followers()[0], w.followers()[1]
			w.cut(a, b, 1)
			w.cut(b, a, 1)
			thaw := third.running().freeze()
			time.Sleep(w.timing.Lease * 3 / 5)
			thaw()
			for range 20 {
				time.Sleep(w.timing.Lease / 20)
				for i, n := range []*node{a, b} {
					w.timers.Go(func() { w.operator.pin(n, i, w.all()[i]) })
				}
			}
			w.cut(a, b, -1)
			w.cut(b, a, -1)
			if !w.settle("two candidates", time.Minute) {
				return
			}
		}
	})
}

// TestRestartOverAHandoffP11: the log of a restarting agent ends before its kernel's map, and the
// kernel has a lease of 10 s.
func TestRestartOverAHandoffP11(t *testing.T) {
	testenv.Smoke(t)
	script(t, 3, func(w *world) {
		n := w.followers()[0]
		for range 3 {
			w.operator.pinAll(n)
			time.Sleep(time.Second)
			w.operator.pinAll(w.leader())
			time.Sleep(4 * time.Second)
			n.stop()
			time.Sleep(100 * time.Millisecond)
			n.start()
			time.Sleep(time.Second)
		}
	})
}

// TestLeaderHandsOverAndDiesP6: the election takes no time. The former leader's kernel answers for the
// rest of its lease.
func TestLeaderHandsOverAndDiesP6(t *testing.T) {
	testenv.Smoke(t)
	script(t, 3, func(w *world) {
		for range 3 {
			leader := w.leader()
			ctx, cancel := timeout(time.Second)
			_ = leader.running().store.Transfer(ctx)
			cancel()
			for w.leader() == nil || w.leader() == leader {
				time.Sleep(time.Millisecond)
			}
			leader.kill()
			time.Sleep(3 * w.timing.Lease)
			leader.start()
			time.Sleep(12 * w.timing.Lease)
		}
	})
}

// TestALeaderThatIsStuckLeavesNobodyWaiting: a leader stops and offers the leadership to another node,
// but its own Raft waits for the disk. synctest panics if a goroutine still waits for Raft's answer at
// the end.
func TestALeaderThatIsStuckLeavesNobodyWaiting(t *testing.T) {
	script(t, 3, func(w *world) {
		for range 3 {
			stuck := w.leader()
			release := stuck.disk.stall()
			stuck.stop()
			release()
			stuck.start()
			w.settle("a disk that hangs", time.Minute)
		}
	})
}

// TestADeathThatIsHeldUpP7: a leader declares a node dead, and is delayed before it proposes that.
// Meanwhile another node leads, gives the living node a lease, and hands the leadership back. So the
// first leader leads again when its proposal comes.
func TestADeathThatIsHeldUpP7(t *testing.T) {
	testenv.Smoke(t)
	script(t, 3, func(w *world) {
		first, stopped := w.leader(), w.followers()[0]
		p := first.running()
		declared, goOn := make(chan struct{}), make(chan struct{})
		p.mu.Lock()
		p.holder = func(c cluster.Command) <-chan struct{} {
			if c.NodeDead == nil || c.NodeDead.Node != stopped.name {
				return nil
			}
			close(declared)
			p.mu.Lock()
			p.holder = nil
			p.mu.Unlock()
			return goOn
		}
		p.mu.Unlock()
		thaw := stopped.running().freeze()
		<-declared
		thaw()
		other := w.followers()[1]
		w.handTo(other)
		for w.checker.leaseLeft(stopped.i) == 0 {
			time.Sleep(time.Millisecond)
		}
		w.handTo(first)
		w.network.change(first.i, stopped.i, func(l *link) { l.slow = 20 * time.Millisecond })
		close(goOn)
		time.Sleep(w.timing.Lease)
		w.network.change(first.i, stopped.i, func(l *link) { l.slow = 0 })
	})
}

// handTo makes a node the leader.
func (w *world) handTo(n *node) {
	for end := time.Now().Add(time.Minute); w.leader() != n && time.Now().Before(end); {
		if leader := w.leader(); leader != nil {
			ctx, cancel := timeout(w.timing.Lease)
			_ = leader.running().store.Transfer(ctx)
			cancel()
		}
		time.Sleep(time.Millisecond)
	}
}

// fresh waits until a node's lease is nearly as long as one can be.
func (w *world) fresh(n *node) {
	for end := time.Now().Add(10 * w.timing.Lease); w.checker.leaseLeft(n.i) < w.timing.Lease*17/20 && time.Now().Before(end); {
		time.Sleep(time.Millisecond)
	}
}

// TestALeaderOfAMomentP6: a node leads for a moment and dies. Its kernel still has a full lease from
// the leader before.
func TestALeaderOfAMomentP6(t *testing.T) {
	testenv.Smoke(t)
	script(t, 3, func(w *world) {
		for range 4 {
			moment, next := w.followers()[0], w.followers()[1]
			w.fresh(moment)
			w.handTo(moment)
			w.handTo(next)
			moment.kill()
			time.Sleep(3 * w.timing.Lease)
			moment.start()
			time.Sleep(12 * w.timing.Lease)
		}
	})
}

// TestANodeThatDiesAtAHandoverP6: the election takes no time, and the former leader granted a lease a
// moment before.
func TestANodeThatDiesAtAHandoverP6(t *testing.T) {
	testenv.Smoke(t)
	script(t, 3, func(w *world) {
		for range 3 {
			dies, next := w.followers()[0], w.followers()[1]
			w.fresh(dies)
			w.handTo(next)
			dies.kill()
			time.Sleep(3 * w.timing.Lease)
			dies.start()
			time.Sleep(12 * w.timing.Lease)
		}
	})
}

// TestTwoMovesInARowP12: the first owner releases its buckets late, and the second never gets them.
func TestTwoMovesInARowP12(t *testing.T) {
	testenv.Smoke(t)
	script(t, 3, func(w *world) {
		first, second, third := w.followers()[0], w.followers()[1], w.leader()
		if w.seed%2 == 1 {
			first, second = second, first
		}
		w.operator.pinAll(first)
		time.Sleep(10 * w.timing.Lease)
		first.kernel.takeTime(w.timing.Lease / 2)
		w.operator.pinAll(second)
		w.operator.pinAll(third)
		time.Sleep(4 * w.timing.Lease)
		first.kernel.takeTime(0)
	})
}

// TestAGiverThatDiesP14: a node dies before it has released buckets that move to another node. The new
// owner waits until the death is committed.
func TestAGiverThatDiesP14(t *testing.T) {
	testenv.Smoke(t)
	script(t, 3, func(w *world) {
		former, next := w.followers()[0], w.followers()[1]
		w.checker.expect("a former owner that dies", bounded(4)(w))
		former.kill()
		w.operator.pinAll(next)
		time.Sleep(20 * w.timing.Lease)
		w.checker.findGaps()
		former.start()
	})
}

// TestSlowDisksElectALeader: in an election, each voter writes its term and its vote to its disk, and
// the candidate waits for that.
func TestSlowDisksElectALeader(t *testing.T) {
	script(t, 3, func(w *world) {
		for _, n := range w.all() {
			n.disk.set(func(d *disk) { d.latency = w.timing.Lease / 6 })
		}
		time.Sleep(4 * w.timing.Lease)
		old := w.leader()
		if old == nil {
			w.checker.fail("the script did not work: no node leads")
			return
		}
		old.kill()
		began := time.Now()
		for w.leader() == nil || w.leader() == old {
			if time.Since(began) > 30*w.timing.Lease {
				w.checker.fail("no leader %v after the death of the last", time.Since(began))
				return
			}
			time.Sleep(w.timing.Lease / 10)
		}
		t.Logf("a leader after %.1f leases", float64(time.Since(began))/float64(w.timing.Lease))
		old.start()
		for _, n := range w.all() {
			n.disk.set(func(d *disk) { d.latency = time.Millisecond })
		}
	})
}

// A transfer that hangs in Raft leaves a goroutine, which fails the bubble.
func TestRepeatedTransfersToLaggingVotersEnd(t *testing.T) {
	script(t, 3, func(w *world) {
		w.checker.expect("no quorum", 0)
		for range 4 {
			leader := w.leader()
			store := leader.running().store
			var repairs []func()
			for _, n := range w.followers() {
				repairs = append(repairs, diskStall(w, n, 0))
			}
			for range 4 {
				ctx, cancel := timeout(w.timing.Lease / 10)
				_, _ = store.Propose(ctx, cluster.Command{NoOp: &cluster.NoOp{}})
				_ = store.Transfer(ctx)
				cancel()
				time.Sleep(w.timing.Lease)
			}
			leader.kill()
			for _, repair := range repairs {
				repair()
			}
			leader.start()
			time.Sleep(30 * w.timing.Lease)
		}
	})
}
