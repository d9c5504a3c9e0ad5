package sim

import (
	"testing"
	"time"
)

// partition cuts two nodes apart until each serves all clients of its half.
func (sim *simCluster) partition() (voter, other *node, heal func()) {
	voter, other = sim.leader(), sim.followers()[0]
	heal = cableCut(sim, other, 0)
	time.Sleep(4 * sim.timing.Lease)
	sim.assertServes("in its half", voter, everything)
	sim.assertServes("in its half", other, everything)
	return voter, other, heal
}

func (sim *simCluster) assertServes(when string, n *node, want uint64) {
	if got := sim.serves(n); got != want {
		sim.checker.fail("%s, %s serves %x instead of %x", when, n.name, got, want)
	}
}

// Both nodes serve until the first beacon gets through, and these are fast while the peer is silent.
func TestAHealedPartitionEndsSoonS4(t *testing.T) {
	for _, phase := range moments(0, 50*time.Millisecond, 10*time.Millisecond) {
		once(t, 2, func(sim *simCluster) {
			_, _, heal := sim.partition()
			time.Sleep(phase)
			heal()
			if time.Sleep(sim.timing.Renew / 4); sim.splitBrain() != 0 {
				sim.checker.fail("a quarter of B after the repair, both serve %x", sim.splitBrain())
			}
		})
	}
}

// Only TCP returns. The voter has a lease, so it has no reason to call.
func TestTCPAloneEndsASplitBrainS13(t *testing.T) {
	once(t, 2, func(sim *simCluster) {
		voter, other, heal := sim.partition()
		defer sim.isolate(voter, other, false)()
		heal()
		sim.within(2*sim.timing.Lease, "one node yields", func() bool { return sim.splitBrain() == 0 })
	})
}

// The claimant has the clients, and the voter none. So the voter gives way, although no beacon reaches it.
func TestADeafVoterLearnsOfAClaimByTCPS13S18(t *testing.T) {
	once(t, 2, func(sim *simCluster) {
		voter, other := sim.leader(), sim.followers()[0]
		defer wrongVLAN(sim, voter, 0)()
		heal := cutOff(sim, voter, 0)
		time.Sleep(10 * sim.timing.Lease)
		sim.assertServes("alone", other, everything)
		heal()
		sim.within(5*sim.timing.Lease, "the log has the claim", func() bool { return sim.owned(voter).Empty() })
		sim.assertServes("with the claim in the log", other, everything)
	})
}

// The network heals while the voter's agent restarts. Its kernel goes on answering, and says so when it
// is asked: then the other node yields (rule S15).
func TestHalvesHealWhileTheVoterRestarts(t *testing.T) {
	once(t, 2, func(sim *simCluster) {
		voter, other, heal := sim.partition()
		voter.stop()
		sim.assertServes("while it restarts", voter, everything)
		heal()
		time.Sleep(150*time.Millisecond + sim.timing.Renew/2) // it asks once in 150 ms
		sim.assertServes("beside the kernel of the voter", other, 0)
		voter.start()
	})
}

// The voter boots with a full disk, so it claims before it leads. Its peer has a restart lease behind a blocked port.
// A committed claim would ask that kernel no more.
func TestAClaimIsNotCommittedBesideARestartLeaseS15(t *testing.T) {
	once(t, 2, func(sim *simCluster) {
		voter, other := sim.leader(), sim.followers()[0]
		other.stop()
		open := late(wrongVLAN)(sim, other, 0)
		boot := reboot(sim, voter, 0)
		free := fullDisk(voter.disk)
		boot()
		sim.within(10*sim.timing.Lease, "the voter claims", voter.kernel.answersAll)
		free()
		sim.within(10*sim.timing.Lease, "the voter leads", func() bool { return sim.leader() == voter })
		time.Sleep(2 * sim.timing.Lease)
		sim.assertServes("while the port is blocked", voter, everything)
		open()
		sim.within(sim.timing.Lease, "the split brain ends", func() bool { return sim.splitBrain() == 0 })
		other.start()
	})
}

// The voter's agent has just restarted when the network heals. It has no lease of its own yet, but its kernel
// answers by that of the process before. Its first beacon says so, and the other node yields (rule S13).
func TestHalvesHealAfterTheVoterRestartedS13(t *testing.T) {
	for how, end := range map[string]func(*node){"stopped": (*node).stop, "killed": (*node).kill} {
		// The other node also probes the kernel, but only once in these 150 ms.
		for phase := time.Duration(0); phase < 150*time.Millisecond; phase += 30 * time.Millisecond {
			t.Run(how+"/"+phase.String(), func(t *testing.T) {
				once(t, 2, func(sim *simCluster) {
					voter, _, heal := sim.partition()
					time.Sleep(phase)
					end(voter)
					voter.start()
					if time.Sleep(10 * time.Millisecond); sim.splitBrain() == 0 {
						sim.checker.fail("the partition has no split brain")
					}
					heal()
					if time.Sleep(sim.timing.Renew + time.Millisecond); sim.splitBrain() != 0 {
						sim.checker.fail("one beacon later, both serve %x", sim.splitBrain())
					}
				})
			})
		}
	}
}

// The voter's agent restarts behind a dead port, and cannot lead because its disk is full. Its kernel serves by the restart
// lease and the old map. The other node has reached clients and goes on, so that lease must end.
func TestARestartLeaseGivesWayS18(t *testing.T) {
	once(t, 2, func(sim *simCluster) {
		voter, other := sim.leader(), sim.followers()[0]
		heal := cutOff(sim, other, 0) // so the voter keeps its vote when it stops, and beacons still pass (rule S7)
		time.Sleep(2 * sim.timing.Lease)
		voter.stop()
		plugIn := late(wrongVLAN)(sim, voter, 0)
		heal()
		defer fullDisk(voter.disk)()
		voter.start()
		time.Sleep(4 * sim.timing.Lease)
		if sim.splitBrain() == 0 {
			sim.checker.fail("the voter has no restart lease")
		}
		plugIn()
		sim.judgeHealing()
		sim.assertServes("having reached clients", other, everything)
	})
}

// A partition heals, but the first beacons are lost. The first one that arrives ends the split brain.
func TestLostBeaconsDelayTheEndOfASplitBrain(t *testing.T) {
	once(t, 2, func(sim *simCluster) {
		_, other, heal := sim.partition()
		defer cutOff(sim, other, 0)()
		sim.lan.change(func(lan *clientLAN) { lan.loss = 1 })
		heal()
		time.Sleep(3 * sim.timing.Renew)
		sim.assertServes("having heard nothing", other, everything)
		sim.lan.change(func(lan *clientLAN) { lan.loss = 0 })
		time.Sleep(sim.timing.Renew + time.Millisecond)
		sim.assertServes("one beacon later", other, 0)
	})
}

// The voter's cables are out, so no client reaches it, and the other node answers for all. The voter falls
// silent, too. So it finds the claim when its cables are in again, and no client is answered by both.
func TestANodeWithoutCablesFallsSilentS16(t *testing.T) {
	once(t, 2, func(sim *simCluster) {
		sim.healsIn = 0
		for _, length := range []time.Duration{sim.timing.Lease / 4, sim.timing.Lease, 2 * sim.timing.Lease, 8 * sim.timing.Lease} {
			voter, other := sim.leader(), sim.followers()[0]
			plugIn := unplug(sim, voter, 0)
			time.Sleep(length)
			if length > sim.timing.Lease {
				sim.assertServes("without cables", voter, 0)
			}
			if length > 2*sim.timing.Lease {
				sim.assertServes("alone", other, everything)
			}
			plugIn()
			if !sim.shareEvenly() || !sim.settle("the cables are in", time.Minute) {
				return
			}
		}
	})
}

// The same without cables. The node knows that, and ends the lease that it has inherited.
func TestAnInheritedLeaseEndsWithoutCablesS16(t *testing.T) {
	once(t, 2, func(sim *simCluster) {
		voter := sim.leader()
		defer cutOff(sim, voter, 0)()
		time.Sleep(2 * sim.timing.Lease)
		voter.stop()
		defer unplug(sim, voter, 0)()
		defer fullDisk(voter.disk)()
		voter.start()
		time.Sleep(2 * sim.timing.Lease)
		sim.assertServes("without cables", voter, 0)
	})
}

// The grant that ends a claim is late, and no other one follows. The claim's lease would outlast it.
func TestAClaimEndsWithTheGrantThatReplacesItS12(t *testing.T) {
	twoSurviveWithoutClients(t, func(sim *simCluster) {
		voter, other := sim.leader(), sim.followers()[0]
		sim.checker.setBound("the voter returns over a slow link", 0)
		start := reboot(sim, voter, 0)
		time.Sleep(4 * sim.timing.Lease)
		slow := sim.timing.Lease / 5
		delay := func(by time.Duration) { sim.network.change(voter.i, other.i, func(l *link) { l.slow += by }) }
		delay(slow)
		start()
		for other.kernel.answersAll() {
			time.Sleep(time.Millisecond)
		}
		granted := sim.timing.HoldFor(sim.timing.Lease) - slow
		if left := sim.checker.leaseLeft(other.i); left > granted+jiffy {
			sim.checker.fail("%s has a lease of %v, and no grant can last for more than %v", other.name, left, granted)
		}
		delay(-slow)
	})
}
