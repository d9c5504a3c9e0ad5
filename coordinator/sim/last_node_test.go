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
func (w *world) lastNodeBound() time.Duration { return 7*w.timing.Lease + slack }

// mayBeLast reports whether the run has nodes that claim without being one of two.
func (s setting) mayBeLast() bool { return s.lastNode && s.nodes > 2 }

// allBut returns the other nodes.
func (w *world) allBut(stay ...*node) []*node {
	return slices.DeleteFunc(slices.Clone(w.all()), func(n *node) bool { return slices.Contains(stay, n) })
}

// onEach makes a fault on some nodes at once.
func (w *world) onEach(nodes []*node, do func(*world, *node, time.Duration) func()) (repair func()) {
	var repairs []func()
	for _, n := range nodes {
		w.countFault()
		repairs = append(repairs, do(w, n, 0))
	}
	return func() {
		for _, repair := range repairs {
			repair()
		}
	}
}

// faultsOfTheLastNode takes most nodes away for a while. Other faults may meet the claim and its end.
func (w *world) faultsOfTheLastNode(thenBurst bool) bool {
	stay := []*node{w.pickNode()}
	if len(w.all()) >= 5 {
		stay = append(stay, w.pickNode())
	}
	// A switch reboot beside a management network disarms the nodes until they hear each other again.
	unarmed := func(n *node) bool { return n.running() != nil && w.checker.canServe(n) && !n.running().store.Armed() }
	w.within(10*w.timing.Lease, "the nodes that stay are armed", func() bool { return !slices.ContainsFunc(stay, unarmed) })
	firstReturn := w.loseAllBut(stay...)
	pause := w.faultRandom.upTo(14 * w.timing.Lease)
	bounded := firstReturn // a node that returns makes the claim start again
	if thenBurst {
		bounded = min(firstReturn, pause)
	}
	time.Sleep(bounded)
	w.checker.findGaps()
	w.checker.expectSeveral("most nodes were gone")
	if !thenBurst {
		return w.recover("most nodes were gone")
	}
	time.Sleep(pause - bounded)
	return w.severalFaults()
}

// expectLossOfAllBut demands that a node that stays serves within the bound of a last node, if one of them can.
func (w *world) expectLossOfAllBut(stay ...*node) {
	w.checker.expectSeveral("most nodes are gone")
	w.burst.Store(true)
	if slices.ContainsFunc(stay, w.checker.canServe) {
		w.checker.expectLastNode()
	} else {
		w.excuse(severalAtOnce)
	}
}

// loseAllBut takes the other nodes away, each for a time of its own.
func (w *world) loseAllBut(stay ...*node) (firstReturn time.Duration) {
	w.expectLossOfAllBut(stay...)
	kinds := []fault{{name: "power lost", do: reboot}, {name: "stop", do: stop}, {name: "shutdown", do: planned((*node).shutDown)}}
	var lengths []time.Duration
	for _, n := range w.allBut(stay...) {
		length := 4*w.timing.Lease + w.faultRandom.upTo(30*w.timing.Lease)
		w.begin(kinds[w.faultRandom.below(len(kinds))], n, length)
		lengths = append(lengths, length)
	}
	return slices.Min(lengths)
}

// lastNodeSites plays a script on clusters with quorum_loss: last_node.
func lastNodeSites(t *testing.T, play func(w *world)) {
	t.Helper()
	for _, s := range testenv.Repeats(
		setting{nodes: 3, joined: true}, setting{nodes: 5}, setting{nodes: 3, unicast: true}, setting{nodes: 3, one: true, fencedDB: true},
	) {
		s.lastNode, s.clients = true, true
		t.Run(fmt.Sprintf("%d nodes, unicast %v, db %v", s.nodes, s.unicast, s.one), func(t *testing.T) { surviving(t, s, play) })
	}
}

func (w *world) awaitLastNode(limit time.Duration, among ...*node) (last *node) {
	last = among[0]
	w.within(limit, "one node serves all buckets", func() bool {
		i := slices.IndexFunc(among, func(n *node) bool { return w.serves(n)&everything == everything })
		last = among[max(i, 0)]
		return i >= 0
	})
	return last
}

// staysServed demands that all equal peers' buckets have a node that accepts or queues their flows.
func (w *world) staysServed(length time.Duration) {
	w.checker.expect("the others return", w.timing.AskNewBuckets+w.timing.Lease/3)
	w.checker.waive(roleBuckets)
	time.Sleep(length)
	w.checker.findGaps()
	w.checker.expect("they have returned", 0)
}

func TestTheLastNodeServesUntilTheOthersReturnL1L6(t *testing.T) {
	lastNodeSites(t, func(w *world) {
		for _, leads := range []bool{true, false} {
			last := map[bool]*node{true: w.leader(), false: w.followers()[0]}[leads]
			w.checker.expect("the others lose power", 0)
			powerOn := w.onEach(w.allBut(last), reboot)
			w.awaitLastNode(w.lastNodeBound(), last)
			if w.serves(last)&roleBuckets != 0 {
				w.checker.fail("%s serves a service with fence", last.name)
			}
			w.connect(hashmode.Range(0, webBuckets-1), 3*time.Second)
			powerOn()
			w.staysServed(5 * time.Second)
			if last.kernel.answersAll() {
				w.checker.fail("%s still claims", last.name)
			}
			w.settle("they are back", time.Minute)
			w.comeToRest()
		}
	})
}

// The leader's first grant has replaced the restart lease, so the claim does not wait for its end.
func TestANodeThatHasJustRestartedClaimsInTimeL1(t *testing.T) {
	lastNodeSites(t, func(w *world) {
		last := w.followers()[0]
		w.checker.expect("the others lose power after a restart", 0)
		last.stop()
		last.start()
		time.Sleep(3 * w.timing.Lease)
		powerOn := w.onEach(w.allBut(last), reboot)
		w.awaitLastNode(w.lastNodeBound(), last)
		powerOn()
	})
}

// Without a grant, the node keeps its restart lease: if it is only isolated, the leader waits for that lease's end.
func TestAClaimFollowsARestartLeaseL1(t *testing.T) {
	lastNodeSites(t, func(w *world) {
		last := w.followers()[0]
		w.checker.expect("the others lose power during a restart", 0)
		last.stop()
		powerOn := w.onEach(w.allBut(last), reboot)
		last.start()
		time.Sleep(w.timing.RestartLease / 2)
		if served := w.serves(last) & everything; served == 0 || served == everything {
			w.checker.fail("%s serves the buckets %b under its restart lease, want its own", last.name, served)
		}
		w.awaitLastNode(w.timing.RestartLease/2+w.lastNodeBound(), last)
		powerOn()
	})
}

// A node that waits for its kernel has not stalled. Otherwise it would abandon each claim that it has just prepared.
func TestAClaimBeginsAlthoughItsRulesTakeLongS10(t *testing.T) {
	for _, nodes := range []int{2, 3} {
		t.Run(fmt.Sprint(nodes), func(t *testing.T) {
			surviving(t, setting{nodes: nodes, lastNode: true, clients: true}, func(w *world) {
				last, write := w.followers()[0], 3*w.timing.Lease
				w.checker.expect("the others lose power", 0)
				last.kernel.takeTime(write)
				powerOn := w.onEach(w.allBut(last), reboot)
				w.awaitLastNode(w.lastNodeBound()+4*write, last)
				last.kernel.takeTime(0)
				time.Sleep(write)
				powerOn()
			})
		})
	}
}

func TestOneNodeBootsAloneL1L6(t *testing.T) {
	lastNodeSites(t, func(w *world) {
		last := w.pickNode()
		w.checker.expect("a power cut", 0)
		w.onEach(w.all(), reboot)
		last.start()
		w.awaitLastNode(w.lastNodeBound()+time.Second, last)
		for _, n := range w.allBut(last) {
			n.start()
			w.staysServed(5 * time.Second)
		}
	})
}

func TestIfTheLastNodeFailsTheNextOneClaimsL3(t *testing.T) {
	for name, fails := range map[string]func(*world, *node, time.Duration) func(){"power": reboot, "server": serverFails} {
		surviving(t, setting{nodes: 5, lastNode: true, checks: true}, func(w *world) {
			left := w.all()[3:]
			w.checker.expect(name, 0)
			defer w.onEach(w.allBut(left...), reboot)()
			first := w.awaitLastNode(w.lastNodeBound(), left...)
			defer fails(w, first, 0)()
			w.awaitLastNode(2*w.lastNodeBound(), left[1-slices.Index(left, first)])
		})
	}
}

func TestAPauseOfMostNodesBreaksNoConnectionL6(t *testing.T) {
	lastNodeSites(t, func(w *world) {
		for _, length := range []time.Duration{time.Second, 1600 * time.Millisecond, 1900 * time.Millisecond, 4 * time.Second} {
			w.connect(hashmode.Range(0, webBuckets-1), length+2*time.Second) // the checker of I3 follows them
			w.checker.expect("a pause", 0)
			thaw := w.onEach(w.allBut(w.pickNode()), stop)
			time.Sleep(length)
			thaw()
			w.settle("they are back", time.Minute)
			w.comeToRest()
		}
	})
}

func TestThreeNodesWithSurviveDoNotClaimL1(t *testing.T) {
	surviving(t, setting{nodes: 3}, func(w *world) {
		last := w.pickNode()
		w.checker.expect("the others lose power", 0)
		defer w.onEach(w.allBut(last), reboot)()
		time.Sleep(2 * w.lastNodeBound())
		if w.serves(last) != 0 {
			w.checker.fail("%s serves", last.name)
		}
	})
}

// A node whose port is blocked claims, too.
func TestANodeThatWasCutOffServesNobodyL7(t *testing.T) {
	lastNodeSites(t, func(w *world) {
		n := w.pickNode()
		w.checker.expect("a port is blocked", 0)
		open := w.onEach([]*node{n}, late(wrongVLAN))
		time.Sleep(2 * w.lastNodeBound())
		if !n.kernel.answersAll() {
			w.checker.fail("%s does not claim", n.name)
		}
		open()
		w.within(time.Second, "the claim ends", func() bool {
			if n.kernel.answersAll() && w.serves(n) != 0 {
				w.checker.fail("%s has left its guard", n.name)
			}
			return !n.kernel.answersAll()
		})
	})
}

// Its claim cannot reach the log, so it yields in the end.
func TestALastNodeWithoutTCPKeepsItsConnectionsL7G6(t *testing.T) {
	s := setting{nodes: 3, lease: 300 * time.Millisecond, quorumLoss: cluster.QuorumLossSurvive, lastNode: true, noClients: true}
	bubble(t, s, func(w *world) {
		w.drain = time.Minute
		if !w.startCluster() {
			return
		}
		time.Sleep(20 * s.lease)
		last := w.pickNode()
		w.checker.expect("the others lose power", 0)
		powerOn := w.onEach(w.allBut(last), reboot)
		w.awaitLastNode(w.lastNodeBound(), last)
		w.connect(hashmode.Range(0, webBuckets-1), time.Hour)
		defer cutOff(w, last, 0)()
		powerOn()
		w.within(60*s.lease, "it yields", func() bool { return w.serves(last) == 0 })
		w.within(bounded(4)(w), "the others serve", func() bool { return w.checker.findGaps() == 0 })
		time.Sleep(2 * w.grace)
		w.wantConnections(last, webBuckets, 0)
	}).report(t)
}

func TestALastNodeKeepsItsConnectionsWhenTheNextOneClaimsG6(t *testing.T) {
	s := setting{nodes: 5, lease: 300 * time.Millisecond, quorumLoss: cluster.QuorumLossSurvive, lastNode: true, noClients: true}
	bubble(t, s, func(w *world) {
		w.drain = time.Minute
		if !w.startCluster() {
			return
		}
		time.Sleep(20 * s.lease)
		left := w.all()[3:]
		w.checker.expect("the others lose power", 0)
		powerOn := w.onEach(w.allBut(left...), reboot)
		first := w.awaitLastNode(w.lastNodeBound(), left...)
		w.connect(hashmode.Range(0, webBuckets-1), time.Hour)
		time.Sleep(s.lease)
		thaw := stop(w, first, 0)
		w.awaitLastNode(2*w.lastNodeBound(), left[1-slices.Index(left, first)])
		thaw()
		time.Sleep(2 * w.grace)
		w.wantConnections(first, webBuckets, 0)
		powerOn()
		time.Sleep(2 * w.grace)
		w.wantConnections(first, webBuckets, 0)
	}).report(t)
}

// With unicast, an isolated node claims. Its first beacon that passes ends that, although the others rest and TCP is still cut.
func TestAHealedIsolationEndsSoonL7(t *testing.T) {
	for _, phase := range moments(0, 200*time.Millisecond, 40*time.Millisecond) {
		surviving(t, setting{nodes: 3, unicast: true, lastNode: true, clients: true}, func(w *world) {
			last := w.followers()[0]
			defer cutOff(w, last, 0)()
			heal := w.onEach(w.allBut(last), func(w *world, n *node, _ time.Duration) func() { return w.isolate(last, n, false) })
			w.awaitLastNode(2*w.lastNodeBound(), last)
			time.Sleep(time.Second + phase)
			heal()
			time.Sleep(w.nextBeacon())
			w.wantServes("one beacon after the repair", last, 0)
		})
	}
}
