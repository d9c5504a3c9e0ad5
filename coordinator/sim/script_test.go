package sim

import (
	"slices"
	"testing"
	"time"

	"earshot/internal/devtools/testenv"
	"earshot/raftstore/cluster"
)

// script runs a schedule that random faults seldom make.
func script(t *testing.T, nodes int, play func(sim *simCluster)) {
	t.Helper()
	for _, seed := range testenv.Repeats[uint64](0, 1, 2, 3, 4) {
		s := setting{seed: seed, nodes: nodes, lease: 300 * time.Millisecond, joined: seed%2 == 1}
		o := bubble(t, s, func(sim *simCluster) {
			if sim.startCluster() {
				time.Sleep(12 * sim.timing.Lease) // the first leader declares nodes dead from now on
				play(sim)
				sim.settle("script", time.Minute)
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
func (sim *simCluster) followers() []*node {
	leader := sim.leader()
	return slices.DeleteFunc(slices.Clone(sim.all()), func(n *node) bool { return n == leader })
}

// TestLeaderWithAHungDiskIsCutOffP2: a leader's Raft waits for its disk and learns of no election. So
// the leader still believes to lead when its links work again, but the voters know the new term.
func TestLeaderWithAHungDiskIsCutOffP2(t *testing.T) {
	testenv.Smoke(t)
	script(t, 3, func(sim *simCluster) {
		_, repair, release := sim.unaware()
		repair()
		time.Sleep(2 * sim.timing.Lease)
		release()
	})
}

// TestStartingVoterDoesNotConfirmDeposedLeaderP2: such a leader is back while a voter restarts that has elected another
// leader. The voter has not read its term yet, and the new leader does not reach it.
func TestStartingVoterDoesNotConfirmDeposedLeaderP2(t *testing.T) {
	testenv.Smoke(t)
	script(t, 3, func(sim *simCluster) {
		old, repair, release := sim.unaware()
		leader := sim.leader()
		voter := sim.all()[slices.IndexFunc(sim.all(), func(n *node) bool { return n != old && n != leader })]
		voter.kill()
		voter.disk.set(func(d *disk) { d.latency = sim.timing.Lease / 2 })
		sim.cut(leader, voter, 1)
		repair()
		voter.start()
		time.Sleep(4 * sim.timing.Lease)
		sim.cut(leader, voter, -1)
		voter.disk.set(func(d *disk) { d.latency = time.Millisecond })
		release()
	})
}

// unaware makes a leader that cannot learn that another one was elected and has declared it dead: its
// disk hangs, and it is cut off.
func (sim *simCluster) unaware() (old *node, repair, release func()) {
	old = sim.leader()
	release = old.disk.stall()
	sim.timers.Go(func() { sim.operator.pinAll(old) }) // something to write
	time.Sleep(10 * time.Millisecond)
	repair = cutOff(sim, old, 0)
	p := old.running()
	for end := time.Now().Add(4 * sim.timing.Lease); p.leads() && time.Now().Before(end); time.Sleep(time.Millisecond) {
		if next := sim.leader(); next != nil && next != old && next.running().store.State().Nodes[old.name].Failed {
			break
		}
	}
	if !p.leads() {
		sim.checker.fail("the script did not work: %s does not lead any more", old.name)
	}
	return old, repair, release
}

// TestNodeGetsNoLeaseWhileItsDeathWaitsForDiskP4: a node is declared dead, and the command of its death waits
// for the leader's disk. Meanwhile the node asks for a lease. The leader's log does not have the death
// yet.
func TestNodeGetsNoLeaseWhileItsDeathWaitsForDiskP4(t *testing.T) {
	testenv.Smoke(t)
	script(t, 3, func(sim *simCluster) {
		leader, stopped := sim.leader(), sim.followers()[0]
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
	script(t, 3, func(sim *simCluster) {
		stuck := sim.followers()[0]
		release := stuck.disk.stall()
		sim.checker.setBound("a disk that hangs", sim.timing.Lease/5+sim.timing.AskNewBuckets)
		sim.operator.pinAll(stuck)
		time.Sleep(20 * sim.timing.Lease)
		sim.checker.findGaps()
		release()
	})
}

// TestNodeWhoseGrantsComeTooLateFailsOverP5: a node's requests arrive and it follows the map, but each grant comes
// after the node has given up.
func TestNodeWhoseGrantsComeTooLateFailsOverP5(t *testing.T) {
	testenv.Smoke(t)
	script(t, 3, func(sim *simCluster) {
		far := sim.followers()[0]
		slow := sim.timing.Lease / 4
		repair := sim.onLinks(far, func(o *node, sign int) {
			sim.network.change(far.i, o.i, func(l *link) { l.slow += time.Duration(sign) * slow })
			sim.network.change(o.i, far.i, func(l *link) { l.slow += time.Duration(sign) * slow })
		})
		sim.checker.setBound("a node that is far away", bounded(4)(sim))
		time.Sleep(20 * sim.timing.Lease)
		sim.checker.findGaps()
		repair()
	})
}

// TestLeaderWhoseDiskHangsP10: a leader's heartbeats and grants need no disk. But it cannot commit the
// death of a node that dies meanwhile.
func TestLeaderWhoseDiskHangsP10(t *testing.T) {
	testenv.Smoke(t)
	script(t, 5, func(sim *simCluster) {
		release := sim.leader().disk.stall()
		dead := sim.followers()[0]
		dead.kill()
		// One lease until the node is missed, two for the proof that nothing can be committed; then an
		// election, and the next leader's wait.
		sim.checker.setBound("a leader that cannot commit a death", bounded(7)(sim))
		time.Sleep(20 * sim.timing.Lease)
		sim.checker.findGaps()
		release()
		dead.start()
	})
}

// TestTwoCandidatesOfOneTermP9: two nodes do not reach each other, and ask the third one for its vote
// at the same time.
func TestTwoCandidatesOfOneTermP9(t *testing.T) {
	testenv.Smoke(t)
	script(t, 3, func(sim *simCluster) {
		for range 4 {
			third := sim.leader()
			a, b := sim.followers()[0], sim.followers()[1]
			sim.cut(a, b, 1)
			sim.cut(b, a, 1)
			thaw := third.running().freeze()
			time.Sleep(sim.timing.Lease * 3 / 5)
			thaw()
			for range 20 {
				time.Sleep(sim.timing.Lease / 20)
				for i, n := range []*node{a, b} {
					sim.timers.Go(func() { sim.operator.pin(n, i, sim.all()[i]) })
				}
			}
			sim.cut(a, b, -1)
			sim.cut(b, a, -1)
			if !sim.settle("two candidates", time.Minute) {
				return
			}
		}
	})
}

// TestRestartOverAHandoffP11: the log of a restarting agent ends before its kernel's map, and the
// kernel has a lease of 10 s.
func TestRestartOverAHandoffP11(t *testing.T) {
	testenv.Smoke(t)
	script(t, 3, func(sim *simCluster) {
		n := sim.followers()[0]
		for range 3 {
			sim.operator.pinAll(n)
			time.Sleep(time.Second)
			sim.operator.pinAll(sim.leader())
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
	script(t, 3, func(sim *simCluster) {
		for range 3 {
			leader := sim.leader()
			ctx, cancel := timeout(time.Second)
			_ = leader.running().store.Transfer(ctx)
			cancel()
			for sim.leader() == nil || sim.leader() == leader {
				time.Sleep(time.Millisecond)
			}
			leader.kill()
			time.Sleep(3 * sim.timing.Lease)
			leader.start()
			time.Sleep(12 * sim.timing.Lease)
		}
	})
}

// TestALeaderThatIsStuckLeavesNobodyWaiting: a leader stops and offers the leadership to another node,
// but its own Raft waits for the disk. synctest panics if a goroutine still waits for Raft's answer at
// the end.
func TestALeaderThatIsStuckLeavesNobodyWaiting(t *testing.T) {
	script(t, 3, func(sim *simCluster) {
		for range 3 {
			stuck := sim.leader()
			release := stuck.disk.stall()
			stuck.stop()
			release()
			stuck.start()
			sim.settle("a disk that hangs", time.Minute)
		}
	})
}

// TestDelayedDeathFromEarlierTermIsRefusedP7: a leader declares a node dead, and is delayed before it proposes that.
// Meanwhile another node leads, gives the living node a lease, and hands the leadership back. So the
// first leader leads again when its proposal comes.
func TestDelayedDeathFromEarlierTermIsRefusedP7(t *testing.T) {
	testenv.Smoke(t)
	script(t, 3, func(sim *simCluster) {
		first, stopped := sim.leader(), sim.followers()[0]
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
		other := sim.followers()[1]
		sim.handTo(other)
		for sim.checker.leaseLeft(stopped.i) == 0 {
			time.Sleep(time.Millisecond)
		}
		sim.handTo(first)
		sim.network.change(first.i, stopped.i, func(l *link) { l.slow = 20 * time.Millisecond })
		close(goOn)
		time.Sleep(sim.timing.Lease)
		sim.network.change(first.i, stopped.i, func(l *link) { l.slow = 0 })
	})
}

// handTo makes a node the leader.
func (sim *simCluster) handTo(n *node) {
	for end := time.Now().Add(time.Minute); sim.leader() != n && time.Now().Before(end); {
		if leader := sim.leader(); leader != nil {
			ctx, cancel := timeout(sim.timing.Lease)
			_ = leader.running().store.Transfer(ctx)
			cancel()
		}
		time.Sleep(time.Millisecond)
	}
}

// fresh waits until a node's lease is nearly as long as one can be.
func (sim *simCluster) fresh(n *node) {
	for end := time.Now().Add(10 * sim.timing.Lease); sim.checker.leaseLeft(n.i) < sim.timing.Lease*17/20 && time.Now().Before(end); {
		time.Sleep(time.Millisecond)
	}
}

// TestLeaseOfShortLivedLeaderIsWaitedForP6: a node leads for a moment and dies. Its kernel still has a full lease from
// the leader before.
func TestLeaseOfShortLivedLeaderIsWaitedForP6(t *testing.T) {
	testenv.Smoke(t)
	script(t, 3, func(sim *simCluster) {
		for range 4 {
			moment, next := sim.followers()[0], sim.followers()[1]
			sim.fresh(moment)
			sim.handTo(moment)
			sim.handTo(next)
			moment.kill()
			time.Sleep(3 * sim.timing.Lease)
			moment.start()
			time.Sleep(12 * sim.timing.Lease)
		}
	})
}

// TestANodeThatDiesAtAHandoverP6: the election takes no time, and the former leader granted a lease a
// moment before.
func TestANodeThatDiesAtAHandoverP6(t *testing.T) {
	testenv.Smoke(t)
	script(t, 3, func(sim *simCluster) {
		for range 3 {
			dies, next := sim.followers()[0], sim.followers()[1]
			sim.fresh(dies)
			sim.handTo(next)
			dies.kill()
			time.Sleep(3 * sim.timing.Lease)
			dies.start()
			time.Sleep(12 * sim.timing.Lease)
		}
	})
}

// TestTwoMovesInARowP12: the first owner releases its buckets late, and the second never gets them.
func TestTwoMovesInARowP12(t *testing.T) {
	testenv.Smoke(t)
	script(t, 3, func(sim *simCluster) {
		first, second, third := sim.followers()[0], sim.followers()[1], sim.leader()
		if sim.seed%2 == 1 {
			first, second = second, first
		}
		sim.operator.pinAll(first)
		time.Sleep(10 * sim.timing.Lease)
		first.kernel.takeTime(sim.timing.Lease / 2)
		sim.operator.pinAll(second)
		sim.operator.pinAll(third)
		time.Sleep(4 * sim.timing.Lease)
		first.kernel.takeTime(0)
	})
}

// TestFormerOwnerDiesBeforeReleaseP14: a node dies before it has released buckets that move to another node. The new
// owner waits until the death is committed.
func TestFormerOwnerDiesBeforeReleaseP14(t *testing.T) {
	testenv.Smoke(t)
	script(t, 3, func(sim *simCluster) {
		former, next := sim.followers()[0], sim.followers()[1]
		sim.checker.setBound("a former owner that dies", bounded(4)(sim))
		former.kill()
		sim.operator.pinAll(next)
		time.Sleep(20 * sim.timing.Lease)
		sim.checker.findGaps()
		former.start()
	})
}

// TestSlowDisksElectALeader: in an election, each voter writes its term and its vote to its disk, and
// the candidate waits for that.
func TestSlowDisksElectALeader(t *testing.T) {
	script(t, 3, func(sim *simCluster) {
		for _, n := range sim.all() {
			n.disk.set(func(d *disk) { d.latency = sim.timing.Lease / 6 })
		}
		time.Sleep(4 * sim.timing.Lease)
		old := sim.leader()
		if old == nil {
			sim.checker.fail("the script did not work: no node leads")
			return
		}
		old.kill()
		began := time.Now()
		for sim.leader() == nil || sim.leader() == old {
			if time.Since(began) > 30*sim.timing.Lease {
				sim.checker.fail("no leader %v after the death of the last", time.Since(began))
				return
			}
			time.Sleep(sim.timing.Lease / 10)
		}
		t.Logf("a leader after %.1f leases", float64(time.Since(began))/float64(sim.timing.Lease))
		old.start()
		for _, n := range sim.all() {
			n.disk.set(func(d *disk) { d.latency = time.Millisecond })
		}
	})
}

// A transfer that hangs in Raft leaves a goroutine, which fails the bubble.
func TestRepeatedTransfersToLaggingVotersEnd(t *testing.T) {
	script(t, 3, func(sim *simCluster) {
		sim.checker.setBound("no quorum", 0)
		for range 4 {
			leader := sim.leader()
			store := leader.running().store
			var repairs []func()
			for _, n := range sim.followers() {
				repairs = append(repairs, diskStall(sim, n, 0))
			}
			for range 4 {
				ctx, cancel := timeout(sim.timing.Lease / 10)
				_, _ = store.Propose(ctx, cluster.Command{NoOp: &cluster.NoOp{}})
				_ = store.Transfer(ctx)
				cancel()
				time.Sleep(sim.timing.Lease)
			}
			leader.kill()
			for _, repair := range repairs {
				repair()
			}
			leader.start()
			time.Sleep(30 * sim.timing.Lease)
		}
	})
}
