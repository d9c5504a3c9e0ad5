package sim

import (
	"testing"
	"time"
)

// partition cuts two nodes apart until each serves all clients of its half.
func (w *world) partition() (voter, other *node, heal func()) {
	voter, other = w.leader(), w.followers()[0]
	heal = cableCut(w, other, 0)
	time.Sleep(4 * w.timing.Lease)
	w.wantServes("in its half", voter, everything)
	w.wantServes("in its half", other, everything)
	return voter, other, heal
}

func (w *world) wantServes(when string, n *node, want uint64) {
	if got := w.serves(n); got != want {
		w.checker.fail("%s, %s serves %x instead of %x", when, n.name, got, want)
	}
}

// Both nodes serve until the first beacon gets through, and these are fast while the peer is silent.
func TestAHealedPartitionEndsSoonS4(t *testing.T) {
	for _, phase := range moments(0, 50*time.Millisecond, 10*time.Millisecond) {
		once(t, 2, func(w *world) {
			_, _, heal := w.partition()
			time.Sleep(phase)
			heal()
			if time.Sleep(w.timing.Renew / 4); w.splitBrain() != 0 {
				w.checker.fail("a quarter of B after the repair, both serve %x", w.splitBrain())
			}
		})
	}
}

// Only TCP returns. The voter has a lease, so it has no reason to call.
func TestTCPAloneEndsASplitBrainS13(t *testing.T) {
	once(t, 2, func(w *world) {
		voter, other, heal := w.partition()
		defer w.isolate(voter, other, false)()
		heal()
		w.within(2*w.timing.Lease, "one node yields", func() bool { return w.splitBrain() == 0 })
	})
}

// The claimant has the clients, and the voter none. So the voter gives way, although no beacon reaches it.
func TestADeafVoterLearnsOfAClaimByTCPS13S18(t *testing.T) {
	once(t, 2, func(w *world) {
		voter, other := w.leader(), w.followers()[0]
		defer wrongVLAN(w, voter, 0)()
		heal := cutOff(w, voter, 0)
		time.Sleep(10 * w.timing.Lease)
		w.wantServes("alone", other, everything)
		heal()
		w.within(5*w.timing.Lease, "the log has the claim", func() bool { return w.owned(voter).Empty() })
		w.wantServes("with the claim in the log", other, everything)
	})
}

// The network heals while the voter's agent restarts. Its kernel goes on answering, and says so when it
// is asked: then the other node yields (rule S15).
func TestHalvesHealWhileTheVoterRestarts(t *testing.T) {
	once(t, 2, func(w *world) {
		voter, other, heal := w.partition()
		voter.stop()
		w.wantServes("while it restarts", voter, everything)
		heal()
		time.Sleep(150*time.Millisecond + w.timing.Renew/2) // it asks once in 150 ms
		w.wantServes("beside the kernel of the voter", other, 0)
		voter.start()
	})
}

// The voter boots with a full disk, so it claims before it leads. Its peer has a restart lease behind a blocked port.
// A committed claim would ask that kernel no more.
func TestAClaimIsNotCommittedBesideARestartLeaseS15(t *testing.T) {
	once(t, 2, func(w *world) {
		voter, other := w.leader(), w.followers()[0]
		other.stop()
		open := late(wrongVLAN)(w, other, 0)
		boot := reboot(w, voter, 0)
		free := fullDisk(voter.disk)
		boot()
		w.within(10*w.timing.Lease, "the voter claims", voter.kernel.answersAll)
		free()
		w.within(10*w.timing.Lease, "the voter leads", func() bool { return w.leader() == voter })
		time.Sleep(2 * w.timing.Lease)
		w.wantServes("while the port is blocked", voter, everything)
		open()
		w.within(w.timing.Lease, "the split brain ends", func() bool { return w.splitBrain() == 0 })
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
				once(t, 2, func(w *world) {
					voter, _, heal := w.partition()
					time.Sleep(phase)
					end(voter)
					voter.start()
					if time.Sleep(10 * time.Millisecond); w.splitBrain() == 0 {
						w.checker.fail("the partition has no split brain")
					}
					heal()
					if time.Sleep(w.timing.Renew + time.Millisecond); w.splitBrain() != 0 {
						w.checker.fail("one beacon later, both serve %x", w.splitBrain())
					}
				})
			})
		}
	}
}

// The voter's agent restarts behind a dead port, and cannot lead because its disk is full. Its kernel serves by the restart
// lease and the old map. The other node has reached clients and goes on, so that lease must end.
func TestARestartLeaseGivesWayS18(t *testing.T) {
	once(t, 2, func(w *world) {
		voter, other := w.leader(), w.followers()[0]
		heal := cutOff(w, other, 0) // so the voter keeps its vote when it stops, and beacons still pass (rule S7)
		time.Sleep(2 * w.timing.Lease)
		voter.stop()
		plugIn := late(wrongVLAN)(w, voter, 0)
		heal()
		defer fullDisk(voter.disk)()
		voter.start()
		time.Sleep(4 * w.timing.Lease)
		if w.splitBrain() == 0 {
			w.checker.fail("the voter has no restart lease")
		}
		plugIn()
		w.judgeHealing()
		w.wantServes("having reached clients", other, everything)
	})
}

// A partition heals, but the first beacons are lost. The first one that arrives ends the split brain.
func TestLostBeaconsDelayTheEndOfASplitBrain(t *testing.T) {
	once(t, 2, func(w *world) {
		_, other, heal := w.partition()
		defer cutOff(w, other, 0)()
		w.air.change(func(a *air) { a.loss = 1 })
		heal()
		time.Sleep(3 * w.timing.Renew)
		w.wantServes("having heard nothing", other, everything)
		w.air.change(func(a *air) { a.loss = 0 })
		time.Sleep(w.timing.Renew + time.Millisecond)
		w.wantServes("one beacon later", other, 0)
	})
}

// The voter's cables are out, so no client reaches it, and the other node answers for all. The voter falls
// silent, too. So it finds the claim when its cables are in again, and no client is answered by both.
func TestANodeWithoutCablesFallsSilentS16(t *testing.T) {
	once(t, 2, func(w *world) {
		w.healsIn = 0
		for _, length := range []time.Duration{w.timing.Lease / 4, w.timing.Lease, 2 * w.timing.Lease, 8 * w.timing.Lease} {
			voter, other := w.leader(), w.followers()[0]
			plugIn := unplug(w, voter, 0)
			time.Sleep(length)
			if length > w.timing.Lease {
				w.wantServes("without cables", voter, 0)
			}
			if length > 2*w.timing.Lease {
				w.wantServes("alone", other, everything)
			}
			plugIn()
			if !w.shareEvenly() || !w.settle("the cables are in", time.Minute) {
				return
			}
		}
	})
}

// The same without cables. The node knows that, and ends the lease that it has inherited.
func TestAnInheritedLeaseEndsWithoutCablesS16(t *testing.T) {
	once(t, 2, func(w *world) {
		voter := w.leader()
		defer cutOff(w, voter, 0)()
		time.Sleep(2 * w.timing.Lease)
		voter.stop()
		defer unplug(w, voter, 0)()
		defer fullDisk(voter.disk)()
		voter.start()
		time.Sleep(2 * w.timing.Lease)
		w.wantServes("without cables", voter, 0)
	})
}

// The grant that ends a claim is late, and no other one follows. The claim's lease would outlast it.
func TestAClaimEndsWithTheGrantThatReplacesItS12(t *testing.T) {
	twoSurviveWithoutClients(t, func(w *world) {
		voter, other := w.leader(), w.followers()[0]
		w.checker.expect("the voter returns over a slow link", 0)
		start := reboot(w, voter, 0)
		time.Sleep(4 * w.timing.Lease)
		slow := w.timing.Lease / 5
		delay := func(by time.Duration) { w.network.change(voter.i, other.i, func(l *link) { l.slow += by }) }
		delay(slow)
		start()
		for other.kernel.answersAll() {
			time.Sleep(time.Millisecond)
		}
		granted := w.timing.HoldFor(w.timing.Lease) - slow
		if left := w.checker.leaseLeft(other.i); left > granted+jiffy {
			w.checker.fail("%s has a lease of %v, and no grant can last for more than %v", other.name, left, granted)
		}
		delay(-slow)
	})
}
