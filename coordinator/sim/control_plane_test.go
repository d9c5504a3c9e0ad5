package sim

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"earshot/coordinator/api"
	"earshot/hashmode"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// controlFaults leave the clients' network whole.
func (sim *simCluster) controlFaults() []fault {
	if sim.quorumLoss != cluster.QuorumLossSurvive {
		return nil
	}
	all := slices.Repeat([]fault{{noTCP, bounded(4), blockTCP}}, 3)
	if sim.twoSurvive() {
		all = append(all, fault{"drops all input", handshakeBound, amidClients(4*time.Second, dropInput)})
	}
	return all
}

const noTCP = "no TCP between nodes"

func blockTCP(sim *simCluster, _ *node, length time.Duration) func() {
	var repairs []func()
	for _, n := range sim.all() {
		repairs = append(repairs, cutIn(sim, n, length))
	}
	return func() {
		for _, repair := range repairs {
			repair()
		}
	}
}

// dropInput is a firewall that drops everything. Beacons do not pass through it.
func dropInput(sim *simCluster, n *node, length time.Duration) func() {
	time.Sleep(2 * time.Second) // the services name no port, so only clients that were served make one known
	clients, peers := block(blockage{step: spec.StepDropped, all: true})(sim, n, length), cutOff(sim, n, length)
	return func() {
		clients()
		peers()
	}
}

// faultsOfTheLastTwo has one of three nodes in maintenance. It returns amid faults of the others.
func (sim *simCluster) faultsOfTheLastTwo() bool {
	sim.checker.setBound("maintenance", 0)
	off := sim.pickNode()
	if leader := sim.leader(); leader != nil {
		sim.operator.propose(leader, cluster.Command{SetOut: &cluster.SetOut{Node: off.name, Out: true}}, map[string]string{"out " + off.name: "true"})
	}
	time.Sleep(4 * sim.timing.Lease)
	sim.begin(fault{name: "maintenance", do: reboot}, off, 8*sim.timing.Lease+sim.faultRandom.upTo(20*sim.timing.Lease))
	time.Sleep(8 * sim.timing.Lease)
	return sim.severalFaults()
}

// surviving plays a script on a cluster whose services have the default quorum_loss.
func surviving(t *testing.T, s setting, play func(sim *simCluster)) {
	t.Helper()
	s.lease, s.quorumLoss, s.debug = 300*time.Millisecond, cluster.QuorumLossSurvive, option[bool]("debug")
	bubble(t, s, func(sim *simCluster) {
		if sim.startCluster() {
			time.Sleep(20 * s.lease)
			play(sim)
			sim.checker.setBound("end of the script", 0)
			sim.settle("script", time.Minute)
		}
	}).report(t)
}

func (sim *simCluster) shares() (all []uint64) {
	for _, n := range sim.all() {
		all = append(all, sim.serves(n)&everything)
	}
	return all
}

func TestNodesServeWithoutTCPQ1Q6(t *testing.T) {
	for _, c := range []struct {
		setting
		dead int
	}{
		{nodes: 3, dead: 0},
		{nodes: 3, seed: 3, dead: 0},
		{nodes: 3, unicast: true, dead: 1},
		{nodes: 5, joined: true, dead: 2},
	} {
		t.Run(fmt.Sprintf("%d nodes, %d dead", c.nodes, c.dead), func(t *testing.T) {
			surviving(t, c.setting, func(sim *simCluster) {
				for _, n := range sim.followers()[:c.dead] {
					defer reboot(sim, n, 0)()
				}
				time.Sleep(2 * sim.grace)
				sim.connect(hashmode.Range(0, webBuckets-1), 30*time.Second)
				before := sim.shares()
				sim.checker.setBound(noTCP, time.Nanosecond)
				repair := blockTCP(sim, nil, 0)
				if sim.servedWithin(20 * time.Second); !slices.Equal(before, sim.shares()) {
					sim.checker.fail("the shares were %x, and are %x", before, sim.shares())
				}
				sim.checker.setBound("the repair", sim.timing.Lease/2)
				repair()
				sim.servedWithin(3 * time.Second)
			})
		})
	}
}

func TestOneOfTwoNodesTakesAllWithoutTCPQ6S21(t *testing.T) {
	for _, voterIs := range []string{"well", "out", "without its server"} {
		t.Run(voterIs, func(t *testing.T) {
			surviving(t, setting{nodes: 2, checks: voterIs == "without its server"}, func(sim *simCluster) {
				voter, other := sim.leader(), sim.followers()[0]
				winner, bound := other, bounded(4)(sim)
				switch voterIs {
				case "well":
					winner, bound = voter, sim.timing.Lease/2
				case "out":
					sim.setOut(voter, true)
					defer sim.setOut(voter, false)
				default:
					defer serverFails(sim, voter, 0)()
				}
				time.Sleep(2 * sim.grace)
				sim.connect(hashmode.Range(0, webBuckets-1), 30*time.Second)
				had, _ := sim.connections(other)
				sim.checker.setBound(noTCP, bound)
				repair := blockTCP(sim, nil, 0)
				time.Sleep(sim.grace - time.Second) // the drain time is shorter here
				sim.assertServes("without TCP", winner, everything)
				sim.assertConnections(other, had, 0)
				sim.servedWithin(20 * time.Second)
				repair()
				sim.servedWithin(3 * time.Second)
			})
		})
	}
}

// No client has come before, so no node can notice that clients fail.
func TestANonVoterThatDropsAllInputFailsOverQ6(t *testing.T) {
	surviving(t, setting{nodes: 2}, func(sim *simCluster) {
		voter := sim.leader()
		defer dropInput(sim, sim.followers()[0], 0)()
		time.Sleep(2 * sim.timing.Lease)
		sim.assertServes("beside a peer that drops all input", voter, everything)
	})
}

func TestNodesRestartWithoutTCPQ5(t *testing.T) {
	surviving(t, setting{nodes: 3, joined: true}, func(sim *simCluster) {
		defer blockTCP(sim, nil, 0)()
		for _, n := range sim.all() {
			for _, end := range []func(*simCluster, *node, time.Duration) func(){kill, reboot} {
				sim.servedWithin(time.Second)
				end(sim, n, 0)()
			}
		}
		sim.servedWithin(time.Second)
	})
}

func TestAFencedServiceEndsWithTheLeadersLeaseQ7(t *testing.T) {
	surviving(t, setting{nodes: 3, one: true, fencedDB: true}, func(sim *simCluster) {
		defer blockTCP(sim, nil, 0)()
		time.Sleep(sim.timing.Lease + sim.timing.Renew)
		if gaps := sim.checker.findGaps(); gaps != dbBucket {
			sim.checker.fail("nobody opens %x, want only the fenced service", gaps)
		}
	})
}

// The others get a leader back at each moment of the promises, and may have restarted just before.
func TestADeathWaitsForThePromisesQ2(t *testing.T) {
	surviving(t, setting{nodes: 3}, func(sim *simCluster) {
		for _, at := range moments(sim.timing.Lease/2, 2*sim.timing.Lease, sim.timing.Renew) {
			back, repair := cutOff(sim, sim.leader(), 0), blockTCP(sim, nil, 0)
			time.Sleep(at)
			repair()
			sim.servedWithin(3 * time.Second)
			back()
			sim.settle("a round", time.Minute)
			time.Sleep(12 * sim.timing.Lease)
		}
	})
}

func TestTheLastTwoNodesSurviveEachOtherS23(t *testing.T) {
	for _, voterDies := range []bool{true, false} {
		surviving(t, setting{nodes: 3, one: true}, func(sim *simCluster) {
			voter, other, off, ok := sim.shrink()
			if !ok {
				return
			}
			sim.checker.require(everything)
			sim.checker.setBound("one of the last two dies", 2*sim.timing.Lease)
			defer reboot(sim, map[bool]*node{true: voter, false: other}[voterDies], 0)()
			if sim.servedWithin(time.Second); voterDies && sim.serves(other)&dbBucket != 0 {
				sim.checker.fail("a claim has made %s the active node", other.name)
			}
			off.start()
			sim.servedWithin(5 * time.Second)
		})
	}
}

// A node is off while its pair ends. It boots alone and claims, and then the others boot.
func TestAnEndedPairMakesNoSplitBrainS23(t *testing.T) {
	surviving(t, setting{nodes: 3}, func(sim *simCluster) {
		voter, stale, third, ok := sim.shrink()
		if !ok {
			return
		}
		reboot(sim, stale, 0)
		time.Sleep(time.Second)
		third.start()
		sim.setOut(third, false)
		sim.within(time.Minute, "the third node serves", func() bool { return sim.serves(third) != 0 })
		sim.checker.setBound("all are off", 0)
		reboot(sim, voter, 0)
		reboot(sim, third, 0)
		defer cutOff(sim, stale, 0)()
		stale.start()
		sim.servedWithin(3 * time.Second)
		voter.start()
		third.start()
		if sim.servedWithin(5 * time.Second); sim.serves(stale) != 0 {
			sim.checker.fail("%s still claims", stale.name)
		}
	})
}

func TestOfTwoNodesTheWorkingOneWinsS21(t *testing.T) {
	for _, voterFails := range []bool{true, false} {
		surviving(t, setting{nodes: 2}, func(sim *simCluster) {
			broken := map[bool]*node{true: sim.leader(), false: sim.followers()[0]}[voterFails]
			sim.checker.setBound("a node drops all input", 5*time.Second)
			defer amidClients(0, dropInput)(sim, broken, 0)()
			sim.servedWithin(5 * time.Second)
			sim.checker.setBound("it stays out", time.Nanosecond)
			sim.servedWithin(time.Minute)
		})
	}
}

// No new client comes, so no handshake fails.
func TestAVoterThatDropsItsConnectionsStandsAsideS21(t *testing.T) {
	surviving(t, setting{nodes: 2}, func(sim *simCluster) {
		other := sim.followers()[0]
		sim.connect(hashmode.Range(0, webBuckets-1), 30*time.Second)
		defer dropInput(sim, sim.leader(), 0)()
		time.Sleep(2 * time.Second)
		sim.assertServes("beside a voter that drops all input", other, everything)
	})
}

// The servers fail in turn while TCP is blocked.
func TestAClaimantStandsAsideTooS21(t *testing.T) {
	surviving(t, setting{nodes: 2, checks: true}, func(sim *simCluster) {
		voter, other := sim.leader(), sim.followers()[0]
		defer blockTCP(sim, nil, 0)()
		for _, broken := range []*node{voter, other, voter} {
			repair := serverFails(sim, broken, 0)
			sim.within(5*time.Second, "the other node serves all", func() bool { return sim.serves(sim.all()[1-broken.i]) == everything })
			repair()
			time.Sleep(5 * time.Second)
		}
	})
}

// The voter has stood aside, so only beacons tell it how the claimant is.
func TestTheVoterShowsThatItsClaimantFailsTooS21(t *testing.T) {
	surviving(t, setting{nodes: 2, checks: true}, func(sim *simCluster) {
		voter, other := sim.leader(), sim.followers()[0]
		says := func(served string) func() bool {
			return func() bool { return sim.verdictIs(served, "control_path_blocked") }
		}
		defer blockTCP(sim, nil, 0)()
		defer serverFails(sim, voter, 0)()
		sim.within(5*time.Second, "the other node serves all", func() bool { return sim.serves(other) == everything })
		sim.within(5*time.Second, "all are served", says(api.ServedAll))
		repair := serverFails(sim, other, 0)
		sim.within(5*time.Second, "the voter shows the fault", says(api.ServedUnknown))
		repair()
		sim.within(5*time.Second, "all are served again", says(api.ServedAll))
	})
}

func TestAVoterFromASnapshotTakesTheNewerStateP39(t *testing.T) {
	for name, between := range map[string]func(sim *simCluster, voter *node){
		"at once":                  func(*simCluster, *node) {},
		"it uses a term again":     func(sim *simCluster, voter *node) { kill(sim, voter, 0)() },
		"the vote has moved since": func(_ *simCluster, voter *node) { voter.stop(); voter.start() },
	} {
		for _, apart := range []time.Duration{0, 10 * time.Second} {
			t.Run(fmt.Sprint(name, "/", apart), func(t *testing.T) {
				surviving(t, setting{nodes: 2}, func(sim *simCluster) {
					voter := sim.leader()
					var snapshot *diskContent
					voter.disk.set(func(d *disk) { snapshot = d.on.clone() })
					between(sim, voter)
					time.Sleep(10 * time.Second)
					pin := cluster.Pin{Service: "web", Buckets: "7", Node: voter.name}
					if _, err := sim.leader().running().store.Propose(context.Background(), cluster.Command{Pin: &pin}); err != nil {
						sim.checker.fail("pin: %v", err)
					}
					time.Sleep(time.Second)
					reboot(sim, voter, 0)
					time.Sleep(2 * time.Second)
					voter.disk.set(func(d *disk) { d.on = snapshot })
					sim.after(apart, cutOff(sim, voter, 0))
					voter.start()
					time.Sleep(apart + 10*time.Second)
					for _, n := range sim.all() {
						kill(sim, n, 0)()
						if sim.servedWithin(10 * time.Second); n.running().store.State().Services["web"].Map.At(7).Pin != voter.name {
							sim.checker.fail("%s has lost a committed change", n.name)
						}
					}
				})
			})
		}
	}
}
