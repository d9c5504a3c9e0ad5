package sim

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"earshot/hashmode"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// controlFaults leave the clients' network whole.
func (w *world) controlFaults() []fault {
	if w.quorumLoss != cluster.QuorumLossSurvive {
		return nil
	}
	all := slices.Repeat([]fault{{noTCP, bounded(4), blockTCP}}, 3)
	if w.twoSurvive() {
		all = append(all, fault{"drops all input", handshakeBound, amidClients(4*time.Second, dropInput)})
	}
	return all
}

const noTCP = "no TCP between nodes"

func blockTCP(w *world, _ *node, length time.Duration) func() {
	var repairs []func()
	for _, n := range w.all() {
		repairs = append(repairs, cutIn(w, n, length))
	}
	return func() {
		for _, repair := range repairs {
			repair()
		}
	}
}

// dropInput is a firewall that drops everything. Beacons do not pass through it.
func dropInput(w *world, n *node, length time.Duration) func() {
	time.Sleep(2 * time.Second) // the services name no port, so only clients that were served make one known
	clients, peers := block(blockage{step: spec.StepDropped, all: true})(w, n, length), cutOff(w, n, length)
	return func() {
		clients()
		peers()
	}
}

// faultsOfTheLastTwo has one of three nodes in maintenance. It returns amid faults of the others.
func (w *world) faultsOfTheLastTwo() bool {
	w.checker.expect("maintenance", 0)
	off := w.pickNode()
	if leader := w.leader(); leader != nil {
		w.operator.propose(leader, cluster.Command{SetOut: &cluster.SetOut{Node: off.name, Out: true}}, map[string]string{"out " + off.name: "true"})
	}
	time.Sleep(4 * w.timing.Lease)
	w.begin(fault{name: "maintenance", do: reboot}, off, 8*w.timing.Lease+w.faultRandom.upTo(20*w.timing.Lease))
	time.Sleep(8 * w.timing.Lease)
	return w.severalFaults()
}

// surviving plays a script on a cluster whose services have the default quorum_loss.
func surviving(t *testing.T, s setting, play func(w *world)) {
	t.Helper()
	s.lease, s.quorumLoss, s.debug = 300*time.Millisecond, cluster.QuorumLossSurvive, option[bool]("debug")
	bubble(t, s, func(w *world) {
		if w.startCluster() {
			time.Sleep(20 * s.lease)
			play(w)
			w.checker.expect("end of the script", 0)
			w.settle("script", time.Minute)
		}
	}).report(t)
}

func (w *world) shares() (all []uint64) {
	for _, n := range w.all() {
		all = append(all, w.serves(n)&everything)
	}
	return all
}

func TestNodesServeWithoutTCPQ1Q6(t *testing.T) {
	for _, c := range []struct {
		setting
		dead int
	}{{setting{nodes: 3}, 0}, {setting{nodes: 3, seed: 3}, 0}, {setting{nodes: 3, unicast: true}, 1}, {setting{nodes: 5, joined: true}, 2}} {
		t.Run(fmt.Sprintf("%d nodes, %d dead", c.nodes, c.dead), func(t *testing.T) {
			surviving(t, c.setting, func(w *world) {
				for _, n := range w.followers()[:c.dead] {
					defer reboot(w, n, 0)()
				}
				time.Sleep(2 * w.grace)
				w.connect(hashmode.Range(0, webBuckets-1), 30*time.Second)
				before := w.shares()
				w.checker.expect(noTCP, time.Nanosecond)
				repair := blockTCP(w, nil, 0)
				if w.servedWithin(20 * time.Second); !slices.Equal(before, w.shares()) {
					w.checker.fail("the shares were %x, and are %x", before, w.shares())
				}
				w.checker.expect("the repair", w.timing.Lease/2)
				repair()
				w.servedWithin(3 * time.Second)
			})
		})
	}
}

func TestOneOfTwoNodesTakesAllWithoutTCPQ6S21(t *testing.T) {
	for _, voterIs := range []string{"well", "out", "without its server"} {
		t.Run(voterIs, func(t *testing.T) {
			surviving(t, setting{nodes: 2, checks: voterIs == "without its server"}, func(w *world) {
				voter, other := w.leader(), w.followers()[0]
				winner, bound := other, bounded(4)(w)
				switch voterIs {
				case "well":
					winner, bound = voter, w.timing.Lease/2
				case "out":
					w.setOut(voter, true)
					defer w.setOut(voter, false)
				default:
					defer serverFails(w, voter, 0)()
				}
				time.Sleep(2 * w.grace)
				w.connect(hashmode.Range(0, webBuckets-1), 30*time.Second)
				had, _ := w.connections(other)
				w.checker.expect(noTCP, bound)
				repair := blockTCP(w, nil, 0)
				time.Sleep(w.grace - time.Second) // the drain time is shorter here
				w.wantServes("without TCP", winner, everything)
				w.wantConnections(other, had, 0)
				w.servedWithin(20 * time.Second)
				repair()
				w.servedWithin(3 * time.Second)
			})
		})
	}
}

// No client has come before, so no node can notice that clients fail.
func TestANonVoterThatDropsAllInputFailsOverQ6(t *testing.T) {
	surviving(t, setting{nodes: 2}, func(w *world) {
		voter := w.leader()
		defer dropInput(w, w.followers()[0], 0)()
		time.Sleep(2 * w.timing.Lease)
		w.wantServes("beside a peer that drops all input", voter, everything)
	})
}

func TestNodesRestartWithoutTCPQ5(t *testing.T) {
	surviving(t, setting{nodes: 3, joined: true}, func(w *world) {
		defer blockTCP(w, nil, 0)()
		for _, n := range w.all() {
			for _, end := range []func(*world, *node, time.Duration) func(){kill, reboot} {
				w.servedWithin(time.Second)
				end(w, n, 0)()
			}
		}
		w.servedWithin(time.Second)
	})
}

func TestAFencedServiceEndsWithTheLeadersLeaseQ7(t *testing.T) {
	surviving(t, setting{nodes: 3, one: true, fencedDB: true}, func(w *world) {
		defer blockTCP(w, nil, 0)()
		time.Sleep(w.timing.Lease + w.timing.Renew)
		if gaps := w.checker.findGaps(); gaps != dbBucket {
			w.checker.fail("nobody opens %x, want only the fenced service", gaps)
		}
	})
}

// The others get a leader back at each moment of the promises, and may have restarted just before.
func TestADeathWaitsForThePromisesQ2(t *testing.T) {
	surviving(t, setting{nodes: 3}, func(w *world) {
		for _, at := range moments(w.timing.Lease/2, 2*w.timing.Lease, w.timing.Renew) {
			back, repair := cutOff(w, w.leader(), 0), blockTCP(w, nil, 0)
			time.Sleep(at)
			repair()
			w.servedWithin(3 * time.Second)
			back()
			w.settle("a round", time.Minute)
			time.Sleep(12 * w.timing.Lease)
		}
	})
}

func TestTheLastTwoNodesSurviveEachOtherS23(t *testing.T) {
	for _, voterDies := range []bool{true, false} {
		surviving(t, setting{nodes: 3, one: true}, func(w *world) {
			voter, other, off, ok := w.shrink()
			if !ok {
				return
			}
			w.checker.require(everything)
			w.checker.expect("one of the last two dies", 2*w.timing.Lease)
			defer reboot(w, map[bool]*node{true: voter, false: other}[voterDies], 0)()
			if w.servedWithin(time.Second); voterDies && w.serves(other)&dbBucket != 0 {
				w.checker.fail("a claim has made %s the active node", other.name)
			}
			off.start()
			w.servedWithin(5 * time.Second)
		})
	}
}

// A node is off while its pair ends. It boots alone and claims, and then the others boot.
func TestAnEndedPairMakesNoSplitBrainS23(t *testing.T) {
	surviving(t, setting{nodes: 3}, func(w *world) {
		voter, stale, third, ok := w.shrink()
		if !ok {
			return
		}
		reboot(w, stale, 0)
		time.Sleep(time.Second)
		third.start()
		w.setOut(third, false)
		w.within(time.Minute, "the third node serves", func() bool { return w.serves(third) != 0 })
		w.checker.expect("all are off", 0)
		reboot(w, voter, 0)
		reboot(w, third, 0)
		defer cutOff(w, stale, 0)()
		stale.start()
		w.servedWithin(3 * time.Second)
		voter.start()
		third.start()
		if w.servedWithin(5 * time.Second); w.serves(stale) != 0 {
			w.checker.fail("%s still claims", stale.name)
		}
	})
}

func TestOfTwoNodesTheWorkingOneWinsS21(t *testing.T) {
	for _, voterFails := range []bool{true, false} {
		surviving(t, setting{nodes: 2}, func(w *world) {
			broken := map[bool]*node{true: w.leader(), false: w.followers()[0]}[voterFails]
			w.checker.expect("a node drops all input", 5*time.Second)
			defer amidClients(0, dropInput)(w, broken, 0)()
			w.servedWithin(5 * time.Second)
			w.checker.expect("it stays out", time.Nanosecond)
			w.servedWithin(time.Minute)
		})
	}
}

// No new client comes, so no handshake fails.
func TestAVoterThatDropsItsConnectionsStandsAsideS21(t *testing.T) {
	surviving(t, setting{nodes: 2}, func(w *world) {
		other := w.followers()[0]
		w.connect(hashmode.Range(0, webBuckets-1), 30*time.Second)
		defer dropInput(w, w.leader(), 0)()
		time.Sleep(2 * time.Second)
		w.wantServes("beside a voter that drops all input", other, everything)
	})
}

// The servers fail in turn while TCP is blocked.
func TestAClaimantStandsAsideTooS21(t *testing.T) {
	surviving(t, setting{nodes: 2, checks: true}, func(w *world) {
		voter, other := w.leader(), w.followers()[0]
		defer blockTCP(w, nil, 0)()
		for _, broken := range []*node{voter, other, voter} {
			repair := serverFails(w, broken, 0)
			w.within(5*time.Second, "the other node serves all", func() bool { return w.serves(w.all()[1-broken.i]) == everything })
			repair()
			time.Sleep(5 * time.Second)
		}
	})
}

func TestAVoterFromASnapshotTakesTheNewerStateP39(t *testing.T) {
	for name, between := range map[string]func(w *world, voter *node){
		"at once":                  func(*world, *node) {},
		"it uses a term again":     func(w *world, voter *node) { kill(w, voter, 0)() },
		"the vote has moved since": func(_ *world, voter *node) { voter.stop(); voter.start() },
	} {
		for _, apart := range []time.Duration{0, 10 * time.Second} {
			t.Run(fmt.Sprint(name, "/", apart), func(t *testing.T) {
				surviving(t, setting{nodes: 2}, func(w *world) {
					voter := w.leader()
					var snapshot *content
					voter.disk.set(func(d *disk) { snapshot = d.on.clone() })
					between(w, voter)
					time.Sleep(10 * time.Second)
					pin := cluster.Pin{Service: "web", Buckets: "7", Node: voter.name}
					if _, err := w.leader().running().store.Propose(context.Background(), cluster.Command{Pin: &pin}); err != nil {
						w.checker.fail("pin: %v", err)
					}
					time.Sleep(time.Second)
					reboot(w, voter, 0)
					time.Sleep(2 * time.Second)
					voter.disk.set(func(d *disk) { d.on = snapshot })
					w.after(apart, cutOff(w, voter, 0))
					voter.start()
					time.Sleep(apart + 10*time.Second)
					for _, n := range w.all() {
						kill(w, n, 0)()
						if w.servedWithin(10 * time.Second); n.running().store.State().Services["web"].Map.At(7).Pin != voter.name {
							w.checker.fail("%s has lost a committed change", n.name)
						}
					}
				})
			})
		}
	}
}
