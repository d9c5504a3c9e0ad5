package sim

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"earshot/hashmode"
	"earshot/internal/devtools/testenv"
	"earshot/raftstore/cluster"
)

// lastNodeBound is how long clients may wait when most nodes have lost their power.
func (sim *simCluster) lastNodeBound() time.Duration { return 7*sim.timing.Lease + slack }

// mayBeLast reports whether the run has nodes that claim without being one of two.
func (sim *simCluster) mayBeLast() bool { return sim.lastNode && len(sim.all()) > 2 }

// allBut returns the other nodes.
func (sim *simCluster) allBut(stay ...*node) []*node {
	return slices.DeleteFunc(slices.Clone(sim.all()), func(n *node) bool { return slices.Contains(stay, n) })
}

// onEach makes a fault on some nodes at once.
func (sim *simCluster) onEach(nodes []*node, do func(*simCluster, *node, time.Duration) func()) (repair func()) {
	var repairs []func()
	for _, n := range nodes {
		sim.countFault()
		repairs = append(repairs, do(sim, n, 0))
	}
	return func() {
		for _, repair := range repairs {
			repair()
		}
	}
}

// faultsOfTheLastNode takes most nodes away for a while. Other faults may meet the claim and its end.
func (sim *simCluster) faultsOfTheLastNode(thenBurst bool) bool {
	stay := []*node{sim.pickNode()}
	if len(sim.all()) >= 5 {
		stay = append(stay, sim.pickNode())
	}
	// A switch reboot beside a management network disarms the nodes until they hear each other again.
	unarmed := func(n *node) bool { return n.running() != nil && sim.checker.canServe(n) && !n.running().store.Armed() }
	sim.within(10*sim.timing.Lease, "the nodes that stay are armed", func() bool { return !slices.ContainsFunc(stay, unarmed) })
	firstReturn := sim.loseAllBut(stay...)
	pause := sim.faultRandom.upTo(14 * sim.timing.Lease)
	bounded := firstReturn // a node that returns makes the claim start again
	if thenBurst {
		bounded = min(firstReturn, pause)
	}
	time.Sleep(bounded)
	sim.checker.findGaps()
	sim.checker.suspendBound("most nodes were gone")
	if !thenBurst {
		return sim.recover("most nodes were gone")
	}
	time.Sleep(pause - bounded)
	return sim.severalFaults()
}

// boundLossOfAllBut demands that a node that stays serves within the bound of a last node, if one of them can.
func (sim *simCluster) boundLossOfAllBut(stay ...*node) {
	sim.checker.suspendBound("most nodes are gone")
	sim.burst.Store(true)
	if slices.ContainsFunc(stay, sim.checker.canServe) {
		sim.checker.setLastNodeBound()
	} else {
		sim.excuse(severalAtOnce)
	}
}

// loseAllBut takes the other nodes away, each for a time of its own.
func (sim *simCluster) loseAllBut(stay ...*node) (firstReturn time.Duration) {
	sim.boundLossOfAllBut(stay...)
	kinds := []fault{{name: "power lost", do: reboot}, {name: "stop", do: stop}, {name: "shutdown", do: planned((*node).shutDown)}}
	var lengths []time.Duration
	for _, n := range sim.allBut(stay...) {
		length := 4*sim.timing.Lease + sim.faultRandom.upTo(30*sim.timing.Lease)
		sim.begin(kinds[sim.faultRandom.below(len(kinds))], n, length)
		lengths = append(lengths, length)
	}
	return slices.Min(lengths)
}

// lastNodeSites plays a script on clusters with quorum_loss: last_node.
func lastNodeSites(t *testing.T, play func(sim *simCluster)) {
	t.Helper()
	for _, s := range testenv.Repeats(
		setting{nodes: 3, joined: true}, setting{nodes: 5}, setting{nodes: 3, unicast: true}, setting{nodes: 3, one: true, fencedDB: true},
	) {
		s.lastNode, s.clients = true, true
		t.Run(fmt.Sprintf("%d nodes, unicast %v, db %v", s.nodes, s.unicast, s.one), func(t *testing.T) { surviving(t, s, play) })
	}
}

func (sim *simCluster) awaitLastNode(limit time.Duration, among ...*node) (last *node) {
	last = among[0]
	sim.within(limit, "one node serves all buckets", func() bool {
		i := slices.IndexFunc(among, func(n *node) bool { return sim.serves(n)&everything == everything })
		last = among[max(i, 0)]
		return i >= 0
	})
	return last
}

// staysServed demands that all equal peers' buckets have a node that accepts or queues their flows.
func (sim *simCluster) staysServed(length time.Duration) {
	sim.checker.setBound("the others return", sim.timing.AskNewBuckets+sim.timing.Lease/3)
	sim.checker.waive(roleBuckets)
	time.Sleep(length)
	sim.checker.findGaps()
	sim.checker.setBound("they have returned", 0)
}

func TestTheLastNodeServesUntilTheOthersReturnL1L6(t *testing.T) {
	lastNodeSites(t, func(sim *simCluster) {
		for _, leads := range []bool{true, false} {
			last := map[bool]*node{true: sim.leader(), false: sim.followers()[0]}[leads]
			sim.checker.setBound("the others lose power", 0)
			powerOn := sim.onEach(sim.allBut(last), reboot)
			sim.awaitLastNode(sim.lastNodeBound(), last)
			if sim.serves(last)&roleBuckets != 0 {
				sim.checker.fail("%s serves a service with fence", last.name)
			}
			sim.connect(hashmode.Range(0, webBuckets-1), 3*time.Second)
			powerOn()
			sim.staysServed(5 * time.Second)
			if last.kernel.answersAll() {
				sim.checker.fail("%s still claims", last.name)
			}
			sim.settle("they are back", time.Minute)
			sim.comeToRest()
		}
	})
}

// The leader's first grant has replaced the restart lease, so the claim does not wait for its end.
func TestANodeThatHasJustRestartedClaimsInTimeL1(t *testing.T) {
	lastNodeSites(t, func(sim *simCluster) {
		last := sim.followers()[0]
		sim.checker.setBound("the others lose power after a restart", 0)
		last.stop()
		last.start()
		time.Sleep(3 * sim.timing.Lease)
		powerOn := sim.onEach(sim.allBut(last), reboot)
		sim.awaitLastNode(sim.lastNodeBound(), last)
		powerOn()
	})
}

// Without a grant, the node keeps its restart lease: if it is only isolated, the leader waits for that lease's end.
func TestAClaimFollowsARestartLeaseL1(t *testing.T) {
	lastNodeSites(t, func(sim *simCluster) {
		last := sim.followers()[0]
		sim.checker.setBound("the others lose power during a restart", 0)
		last.stop()
		powerOn := sim.onEach(sim.allBut(last), reboot)
		last.start()
		time.Sleep(sim.timing.RestartLease / 2)
		if served := sim.serves(last) & everything; served == 0 || served == everything {
			sim.checker.fail("%s serves the buckets %b under its restart lease, want its own", last.name, served)
		}
		sim.awaitLastNode(sim.timing.RestartLease/2+sim.lastNodeBound(), last)
		powerOn()
	})
}

// A node that waits for its kernel has not stalled. Otherwise it would abandon each claim that it has just prepared.
func TestAClaimBeginsAlthoughItsRulesTakeLongS10(t *testing.T) {
	for _, nodes := range []int{2, 3} {
		t.Run(fmt.Sprint(nodes), func(t *testing.T) {
			surviving(t, setting{nodes: nodes, lastNode: true, clients: true}, func(sim *simCluster) {
				last, write := sim.followers()[0], 3*sim.timing.Lease
				sim.checker.setBound("the others lose power", 0)
				last.kernel.takeTime(write)
				powerOn := sim.onEach(sim.allBut(last), reboot)
				sim.awaitLastNode(sim.lastNodeBound()+4*write, last)
				last.kernel.takeTime(0)
				time.Sleep(write)
				powerOn()
			})
		})
	}
}

func TestOneNodeBootsAloneL1L6(t *testing.T) {
	lastNodeSites(t, func(sim *simCluster) {
		last := sim.pickNode()
		sim.checker.setBound("a power cut", 0)
		sim.onEach(sim.all(), reboot)
		last.start()
		sim.awaitLastNode(sim.lastNodeBound()+time.Second, last)
		for _, n := range sim.allBut(last) {
			n.start()
			sim.staysServed(5 * time.Second)
		}
	})
}

func TestIfTheLastNodeFailsTheNextOneClaimsL3(t *testing.T) {
	for name, fails := range map[string]func(*simCluster, *node, time.Duration) func(){"power": reboot, "server": serverFails} {
		surviving(t, setting{nodes: 5, lastNode: true, checks: true}, func(sim *simCluster) {
			left := sim.all()[3:]
			sim.checker.setBound(name, 0)
			defer sim.onEach(sim.allBut(left...), reboot)()
			first := sim.awaitLastNode(sim.lastNodeBound(), left...)
			defer fails(sim, first, 0)()
			sim.awaitLastNode(2*sim.lastNodeBound(), left[1-slices.Index(left, first)])
		})
	}
}

func TestAPauseOfMostNodesBreaksNoConnectionL6(t *testing.T) {
	lastNodeSites(t, func(sim *simCluster) {
		for _, length := range []time.Duration{time.Second, 1600 * time.Millisecond, 1900 * time.Millisecond, 4 * time.Second} {
			sim.connect(hashmode.Range(0, webBuckets-1), length+2*time.Second) // the checker of I3 follows them
			sim.checker.setBound("a pause", 0)
			thaw := sim.onEach(sim.allBut(sim.pickNode()), stop)
			time.Sleep(length)
			thaw()
			sim.settle("they are back", time.Minute)
			sim.comeToRest()
		}
	})
}

func TestThreeNodesWithSurviveDoNotClaimL1(t *testing.T) {
	surviving(t, setting{nodes: 3}, func(sim *simCluster) {
		last := sim.pickNode()
		sim.checker.setBound("the others lose power", 0)
		defer sim.onEach(sim.allBut(last), reboot)()
		time.Sleep(2 * sim.lastNodeBound())
		if sim.serves(last) != 0 {
			sim.checker.fail("%s serves", last.name)
		}
	})
}

// A node whose port is blocked claims, too.
func TestANodeThatWasCutOffServesNobodyL7(t *testing.T) {
	lastNodeSites(t, func(sim *simCluster) {
		n := sim.pickNode()
		sim.checker.setBound("a port is blocked", 0)
		open := sim.onEach([]*node{n}, late(wrongVLAN))
		time.Sleep(2 * sim.lastNodeBound())
		if !n.kernel.answersAll() {
			sim.checker.fail("%s does not claim", n.name)
		}
		open()
		sim.within(time.Second, "the claim ends", func() bool {
			if n.kernel.answersAll() && sim.serves(n) != 0 {
				sim.checker.fail("%s has left its guard", n.name)
			}
			return !n.kernel.answersAll()
		})
	})
}

// Its claim cannot reach the log, so it yields in the end.
func TestALastNodeWithoutTCPKeepsItsConnectionsL7G6(t *testing.T) {
	s := setting{nodes: 3, lease: 300 * time.Millisecond, quorumLoss: cluster.QuorumLossSurvive, lastNode: true, noClients: true}
	bubble(t, s, func(sim *simCluster) {
		sim.drain = time.Minute
		if !sim.startCluster() {
			return
		}
		time.Sleep(20 * s.lease)
		last := sim.pickNode()
		sim.checker.setBound("the others lose power", 0)
		powerOn := sim.onEach(sim.allBut(last), reboot)
		sim.awaitLastNode(sim.lastNodeBound(), last)
		sim.connect(hashmode.Range(0, webBuckets-1), time.Hour)
		defer cutOff(sim, last, 0)()
		powerOn()
		sim.within(60*s.lease, "it yields", func() bool { return sim.serves(last) == 0 })
		sim.within(bounded(4)(sim), "the others serve", func() bool { return sim.checker.findGaps() == 0 })
		time.Sleep(2 * sim.grace)
		sim.assertConnections(last, webBuckets, 0)
	}).report(t)
}

func TestALastNodeKeepsItsConnectionsWhenTheNextOneClaimsG6(t *testing.T) {
	s := setting{nodes: 5, lease: 300 * time.Millisecond, quorumLoss: cluster.QuorumLossSurvive, lastNode: true, noClients: true}
	bubble(t, s, func(sim *simCluster) {
		sim.drain = time.Minute
		if !sim.startCluster() {
			return
		}
		time.Sleep(20 * s.lease)
		left := sim.all()[3:]
		sim.checker.setBound("the others lose power", 0)
		powerOn := sim.onEach(sim.allBut(left...), reboot)
		first := sim.awaitLastNode(sim.lastNodeBound(), left...)
		sim.connect(hashmode.Range(0, webBuckets-1), time.Hour)
		time.Sleep(s.lease)
		thaw := stop(sim, first, 0)
		sim.awaitLastNode(2*sim.lastNodeBound(), left[1-slices.Index(left, first)])
		thaw()
		time.Sleep(2 * sim.grace)
		sim.assertConnections(first, webBuckets, 0)
		powerOn()
		time.Sleep(2 * sim.grace)
		sim.assertConnections(first, webBuckets, 0)
	}).report(t)
}

// With unicast, an isolated node claims. Its first beacon that passes ends that, although the others rest and TCP is still cut.
func TestAHealedIsolationEndsSoonL7(t *testing.T) {
	for _, phase := range moments(0, 200*time.Millisecond, 40*time.Millisecond) {
		surviving(t, setting{nodes: 3, unicast: true, lastNode: true, clients: true}, func(sim *simCluster) {
			last := sim.followers()[0]
			defer cutOff(sim, last, 0)()
			heal := sim.onEach(sim.allBut(last), func(sim *simCluster, n *node, _ time.Duration) func() { return sim.isolate(last, n, false) })
			sim.awaitLastNode(2*sim.lastNodeBound(), last)
			time.Sleep(time.Second + phase)
			heal()
			time.Sleep(sim.nextBeacon())
			sim.assertServes("one beacon after the repair", last, 0)
		})
	}
}
