package sim

import (
	"slices"
	"testing"
	"time"

	"earshot/internal/devtools/testenv"
	"earshot/raftstore/cluster"
)

// twoSurvive runs a schedule on two nodes that survive each other, in both kinds of cluster.
func twoSurvive(t *testing.T, play func(sim *simCluster)) {
	t.Helper()
	bothKinds(t, func(t *testing.T, joined bool) { twoOfAKind(t, setting{joined: joined}, play) })
}

// twoSurviveWithoutClients is for a schedule that sends all packets itself.
func twoSurviveWithoutClients(t *testing.T, play func(sim *simCluster)) {
	t.Helper()
	bothKinds(t, func(t *testing.T, joined bool) { twoOfAKind(t, setting{joined: joined, noClients: true}, play) })
}

func twoOfAKind(t *testing.T, s setting, play func(sim *simCluster)) {
	t.Helper()
	s.nodes, s.lease, s.quorumLoss = 2, 300*time.Millisecond, cluster.QuorumLossSurvive
	s.debug = option[bool]("debug")
	for _, seed := range testenv.Repeats[uint64](4, 5, 6, 8) {
		s.seed = seed
		o := bubble(t, s, func(sim *simCluster) {
			if sim.startCluster() {
				time.Sleep(12 * sim.timing.Lease)
				play(sim)
				sim.settle("script", time.Minute)
			}
		})
		if o.violation != "" {
			t.Fatalf("%s, seed %d: %s\n%s", t.Name(), seed, o.violation, o.story)
		}
		t.Log(o.line(), o.worst)
		if s.debug {
			t.Log(o.story)
		}
	}
}

// faultKinds are the faults of a run. Two nodes have one disk with a vote, which must not be lost.
func (sim *simCluster) faultKinds() []fault {
	if sim.mayBeLast() {
		return slices.Concat(faults(), sim.controlFaults(), []fault{
			{"port opens late", segmentBound, lasting(late(wrongVLAN))}, {"cables out", bounded(4), unplug},
		})
	}
	if !sim.twoSurvive() {
		return append(faults(), sim.controlFaults()...)
	}
	all := slices.DeleteFunc(faults(), func(f fault) bool { return f.name == "wipe" })
	return append(append(all, sim.controlFaults()...),
		fault{"cable cut", bounded(4), cableCut},
		fault{"port opens late", segmentBound, lasting(late(wrongVLAN))},
		fault{"power lost", bounded(4), reboot},
		fault{"beacons lost", bounded(4), beaconsLost},
		fault{"cables out", bounded(4), unplug},
		fault{"stop until the claim", bounded(4), stopUntilTheClaim},
	)
}

// cableCut cuts all that connects the nodes. Each one's clients stay with it.
func cableCut(sim *simCluster, n *node, length time.Duration) func() {
	repair := cutOff(sim, n, length)
	set := func(by int) {
		for _, o := range sim.all() {
			if o != n {
				sim.lan.change(func(lan *clientLAN) { lan.cut[n.i][o.i] += by; lan.cut[o.i][n.i] += by })
			}
		}
	}
	set(1)
	return func() {
		repair()
		set(-1)
		sim.timers.Go(sim.judgeHealing)
	}
}

func beaconsLost(sim *simCluster, _ *node, _ time.Duration) func() {
	loss := sim.faultRandom.float() * 0.3
	sim.lan.change(func(lan *clientLAN) { lan.loss = loss })
	return func() { sim.lan.change(func(lan *clientLAN) { lan.loss = 0 }) }
}

// survived is how long clients of a node that lost its power may wait.
func (sim *simCluster) survived() time.Duration { return 19*sim.timing.Lease/10 + 10*time.Millisecond }

func TestNonVoterTakesOverFromDeadVoter(t *testing.T) {
	twoSurvive(t, func(sim *simCluster) {
		for range 3 {
			voter := sim.leader()
			sim.checker.setBound("the node with the vote loses power", sim.survived()+sim.timing.AskNewBuckets)
			voter.kill()
			voter.kernel.reboot()
			time.Sleep(10 * sim.timing.Lease)
			sim.checker.findGaps()
			voter.start()
			if !sim.settle("it is back", time.Minute) {
				return
			}
		}
	})
}

// The leader's agent is killed and started again. Its kernel goes silent meanwhile.
func TestTheVoterIsBackWhileTheOtherNodeClaims(t *testing.T) {
	twoSurvive(t, func(sim *simCluster) {
		for i := range 6 {
			voter := sim.leader()
			sim.checker.setBound("the voter's agent is killed", sim.survived()+sim.timing.AskNewBuckets)
			voter.kill()
			time.Sleep(sim.timing.Lease * time.Duration(2+i) / 2)
			voter.start()
			if !sim.settle("it is back", time.Minute) {
				return
			}
		}
	})
}

// The voter claims while its disk keeps it from leading. Then it leads, and slow disks delay the entry that gives it
// all buckets. A lease that the other node got meanwhile would be for the old map.
func TestALeaderCommitsItsOwnClaimS12(t *testing.T) {
	twoSurvive(t, func(sim *simCluster) {
		for i := range 6 {
			voter, other := sim.leader(), sim.followers()[0]
			sim.checker.setBound("the voter claims", 0)
			thaw := other.running().freeze()
			voter.kill()
			free := spoil([]*node{voter}, fullDisk)
			voter.start()
			sim.within(10*sim.timing.Lease, "the voter claims", voter.kernel.answersAll)
			fast := spoil([]*node{other}, slowDisk(2*sim.timing.Lease))
			thaw()
			time.Sleep(sim.timing.Lease * time.Duration(6+i) / 6)
			fastToo := spoil([]*node{voter}, slowDisk(sim.timing.Lease/2))
			free()
			sim.within(time.Minute, "its claim is committed", func() bool { return !voter.kernel.answersAll() })
			time.Sleep(2 * sim.timing.Lease)
			fast()
			fastToo()
			if !sim.settle("the disks are fast", time.Minute) {
				return
			}
		}
	})
}

// A voter that was stopped finds the other one answering, and stays silent until its claim is entered.
func TestAVoterThatStoodStillMeetsAClaim(t *testing.T) {
	twoSurvive(t, func(sim *simCluster) {
		for i := range 6 {
			voter := sim.leader()
			sim.checker.setBound("the voter stands still", sim.survived()+sim.timing.AskNewBuckets)
			thaw := voter.running().freeze()
			time.Sleep(sim.timing.Lease * time.Duration(3+i) / 2)
			thaw()
			if !sim.settle("it goes on", time.Minute) {
				return
			}
		}
	})
}

// comesBackAlone cuts the power of all nodes. One comes back, and must answer for all.
func (sim *simCluster) comesBackAlone(one *node) {
	sim.checker.setBound("power cut", 0)
	for _, n := range sim.all() {
		n.kill()
		n.kernel.reboot()
	}
	time.Sleep(time.Second)
	one.start()
	time.Sleep(2 * time.Second)
	if gaps := sim.checker.findGaps(); gaps != 0 {
		sim.checker.fail("%s is back alone, and nobody opens %x", one.name, gaps)
	}
}

// After a power cut, only the node without a vote comes back. When the voter follows, it enters the claim.
func TestTheNodeWithoutAVoteServesAlone(t *testing.T) {
	twoSurvive(t, func(sim *simCluster) {
		voter, other := sim.leader(), sim.followers()[0]
		changed := voter.running().store.State().Nodes[voter.name].Changed
		sim.comesBackAlone(other)
		voter.start()
		sim.settle("both are back", time.Minute)
		if other.running().store.State().Nodes[voter.name].Changed == changed {
			sim.checker.fail("the claim of %s was not entered, so connections to it broke", other.name)
		}
	})
}

// The voter is dead, and the agent of the node that serves for both restarts.
func TestTheClaimantRestarts(t *testing.T) {
	twoSurvive(t, func(sim *simCluster) {
		voter, other := sim.leader(), sim.followers()[0]
		sim.checker.setBound("the node with the vote loses power", sim.survived()+sim.timing.AskNewBuckets)
		repair := reboot(sim, voter, 0)
		time.Sleep(10 * sim.timing.Lease)
		sim.checker.setBound("the claimant restarts", 5*sim.timing.Lease/2)
		other.stop()
		other.start()
		time.Sleep(10 * sim.timing.Lease)
		sim.checker.findGaps()
		repair()
	})
}

// After a power cut, only the node with the vote comes back. It does not wait for the other one as in a
// cluster that starts.
func TestTheNodeWithTheVoteServesAlone(t *testing.T) {
	twoSurvive(t, func(sim *simCluster) {
		voter, other := sim.leader(), sim.followers()[0]
		sim.comesBackAlone(voter)
		other.start()
		sim.settle("both are back", time.Minute)
	})
}

// The voter restarts while the other node is dead, and its kernel goes on.
func TestTheVoterRestartsWhileTheOtherNodeIsDead(t *testing.T) {
	twoSurvive(t, func(sim *simCluster) {
		voter, other := sim.leader(), sim.followers()[0]
		sim.checker.setBound("the node without a vote dies", bounded(4)(sim))
		other.kill()
		other.kernel.reboot()
		time.Sleep(10 * sim.timing.Lease)
		sim.checker.findGaps()
		sim.checker.setBound("restart", sim.timing.Lease/10)
		voter.stop()
		time.Sleep(5 * sim.timing.Lease)
		voter.start()
		time.Sleep(20 * sim.timing.Lease)
		sim.checker.findGaps()
		sim.checker.setBound("return", sim.timing.Lease/10+sim.timing.AskNewBuckets)
		other.start()
		sim.settle("it is back", time.Minute)
	})
}

// The network falls into halves, and each node answers its own clients. When it heals, the voter goes
// on, and the other one yields.
func TestHalvesOfANetworkHeal(t *testing.T) {
	twoSurviveWithoutClients(t, func(sim *simCluster) {
		for range 3 {
			voter, other := sim.leader(), sim.followers()[0]
			sim.checker.setBound("the network falls into halves", sim.survived())
			heal := cableCut(sim, other, 0)
			time.Sleep(10 * sim.timing.Lease)
			for _, n := range []*node{voter, other} {
				if left := sim.checker.leaseLeft(n.i); left == 0 || sim.checker.mask(n.i) != everything {
					sim.checker.fail("%s does not answer its half: lease %v, opens %x", n.name, left, sim.checker.mask(n.i))
				}
			}
			heal()
			if !sim.settle("it has healed", time.Minute) {
				return
			}
		}
	})
}

// Where beacons never arrive, the nodes work as with fence: nobody claims, and each gets its lease.
func TestNodesThatNeverHeardEachOtherStayFenced(t *testing.T) {
	for _, seed := range []uint64{4, 6} {
		s := setting{seed: seed, nodes: 2, lease: 300 * time.Millisecond, quorumLoss: cluster.QuorumLossSurvive}
		o := bubble(t, s, func(sim *simCluster) {
			sim.healsIn = 0
			sim.apart = true
			if !sim.startCluster() {
				return
			}
			time.Sleep(12 * sim.timing.Lease)
			voter, other := sim.leader(), sim.followers()[0]
			heal := cutOff(sim, other, 0)
			time.Sleep(10 * sim.timing.Lease)
			if left := sim.checker.leaseLeft(other.i); left > 0 {
				sim.checker.fail("%s answers beside %s", other.name, voter.name)
			}
			heal()
			sim.settle("TCP is back", time.Minute)
		})
		if o.violation != "" {
			t.Fatalf("seed %d: %s\n%s", seed, o.violation, o.story)
		}
	}
}

// Random faults of two nodes.
func TestTwoNodesSurviveRandomFaults(t *testing.T) {
	for _, seed := range testenv.Repeats[uint64](0, 1, 2, 3) {
		s := setting{seed: max(option[uint64]("seed"), 1)<<8 + 4*seed + 2*(seed%2), nodes: 2, lease: 300 * time.Millisecond, quorumLoss: cluster.QuorumLossSurvive}
		s.joined = seed >= 2
		o := simulate(t, s, time.Duration(max(option[float64]("hours"), 0.1)*float64(time.Hour)))
		o.report(t)
		t.Log(o.line(), o.worst)
	}
}

// In a lasting fault the nodes ask each other seldom. A new fault right after it must not be judged at that pace.
func TestAPortFailsRightAfterALastingFaultN1(t *testing.T) {
	twoSurvive(t, func(sim *simCluster) {
		for _, i := range testenv.Repeats(0, 1, 2, 3, 4, 5, 6, 7) {
			first, second := sim.leader(), sim.followers()[0]
			sim.checker.setBound("both ports", 0)
			repairs := []func(){filtered(sim, first, 0), filtered(sim, second, 0)}
			time.Sleep(25*sim.beaconInterval() + time.Duration(i)*sim.beaconInterval()*5/8)
			for _, repair := range repairs {
				repair()
			}
			time.Sleep(4 * sim.beaconInterval())
			sim.checker.setBound("port sends nothing", segmentBound(sim))
			repair := sendsNothing(sim, first, 0)
			time.Sleep(segmentBound(sim) + sim.timing.Lease)
			sim.checker.findGaps()
			repair()
			if !sim.settle("the port works", time.Minute) {
				return
			}
		}
	})
}
