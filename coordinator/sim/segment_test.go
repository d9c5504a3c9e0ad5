package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"earshot/internal/devtools/testenv"
	"earshot/raftstore/cluster"
)

// onSegment runs a schedule with and without packets, on nodes that all serve clients.
func onSegment(t *testing.T, nodes int, around outside, play func(w *world)) {
	t.Helper()
	s := setting{seed: uint64(nodes % 2), nodes: nodes, lease: 300 * time.Millisecond}
	if nodes == 2 {
		s.quorumLoss = cluster.QuorumLossSurvive
	}
	o := bubble(t, s, func(w *world) {
		w.air.outside = around
		if w.startCluster() {
			time.Sleep(12 * w.timing.Lease)
			play(w)
			w.settle("script", time.Minute)
		}
	})
	if o.violation != "" {
		t.Fatalf("%d nodes, %+v: %s\n%s", nodes, around, o.violation, o.story)
	}
	t.Log(o.worst)
}

// notReady names the nodes that the leader's state takes for unable to serve.
func (w *world) notReady() string {
	st := w.leader().running().store.State()
	var names []string
	for _, name := range st.NodeNames() {
		if len(st.Nodes[name].NotReady) > 0 {
			names = append(names, name)
		}
	}
	return strings.Join(names, " ")
}

// warns demands a warning with these words.
func (w *world) warns(words string) {
	if s, _ := w.status(w.leader()); !strings.Contains(strings.Join(s.Warnings, "\n"), words) {
		w.checker.fail("no warning has %q: %q", words, s.Warnings)
	}
}

// strike gives the nodes a fault for 8 s. Exactly those in yield must give their buckets up.
func (w *world) strike(do func(*world, *node, time.Duration) func(), victims, yield []*node, warning string) {
	w.checker.expect("a fault of the segment", 0)
	if len(yield) > 0 {
		w.checker.expect(warning, segmentBound(w))
	}
	var repairs []func()
	for _, n := range victims {
		repairs = append(repairs, do(w, n, 0))
	}
	var names []string
	for _, n := range yield {
		names = append(names, n.name)
	}
	time.Sleep(3 * time.Second)
	for range 25 { // and it stays so
		if got, want := w.notReady(), strings.Join(names, " "); got != want {
			w.checker.fail("not ready: %q, want %q", got, want)
		}
		time.Sleep(200 * time.Millisecond)
	}
	w.checker.findGaps()
	w.warns(warning)
	for _, repair := range repairs {
		repair()
	}
	if w.settle("the repair", time.Minute) {
		time.Sleep(3 * time.Second)
		if s, _ := w.status(w.leader()); strings.Contains(strings.Join(s.Warnings, "\n"), warning) {
			w.checker.fail("the warning stays after the repair: %q", s.Warnings)
		}
	}
}

func TestANodeThatIsCutOffYieldsN2N3(t *testing.T) {
	idle, alone := outside{idle: true}, outside{idle: true, noGateway: true}
	for _, c := range []struct {
		nodes   int
		around  outside
		fault   func(*world, *node, time.Duration) func()
		warning string
	}{
		{2, outside{noGateway: true}, wrongVLAN, "client traffic for"},
		{2, idle, wrongVLAN, "neither the gateway nor"},
		{2, idle, filtered, "frames to the cluster MAC"},
		{2, outside{}, sendsNothing, "neither the gateway nor"},
		{3, alone, wrongVLAN, "frames to the cluster MAC"},
		{3, idle, filtered, "frames to the cluster MAC"},
		{3, outside{noGateway: true}, sendsNothing, "no other node receives"},
		{5, outside{}, wrongVLAN, "cannot serve"},
	} {
		t.Run(fmt.Sprint(c.nodes, " ", c.warning), func(t *testing.T) {
			onSegment(t, c.nodes, c.around, func(w *world) {
				for _, n := range []*node{w.leader(), w.followers()[0]} {
					w.strike(c.fault, []*node{n}, []*node{n}, c.warning)
				}
			})
		})
	}
}

// Two of three nodes hear each other behind a dead uplink. The third one has the clients.
func TestAMajorityBehindADeadUplinkYieldsN2(t *testing.T) {
	for _, around := range []outside{{idle: true}, {noGateway: true}} {
		onSegment(t, 3, around, func(w *world) { w.strike(wrongVLAN, w.all()[:2], w.all()[:2], "cannot serve") })
	}
}

func TestNothingMovesWithoutABetterNodeN4(t *testing.T) {
	const warning = "to the cluster MAC do not arrive"
	onSegment(t, 3, outside{}, func(w *world) {
		w.strike(filtered, w.all(), nil, warning)
		w.strike(routeLost, w.all(), nil, "has lost its default route")
		w.strike(func(w *world, _ *node, _ time.Duration) func() { // a switch isolates ports that work
			w.air.change(func(a *air) { a.cut[0][1], a.cut[1][0], a.cut[0][2], a.cut[2][0] = 1, 1, 1, 1 })
			return func() { w.air.change(func(a *air) { a.cut = [mostNodes][mostNodes]int{} }) }
		}, w.all()[:1], nil, warning)
	})
	onSegment(t, 2, outside{idle: true, noGateway: true}, func(w *world) {
		w.strike(wrongVLAN, w.all()[:1], nil, warning)
	})
	onSegment(t, 2, outside{}, func(w *world) { // the better node is out
		w.operator.propose(w.leader(), cluster.Command{SetOut: &cluster.SetOut{Node: "n2", Out: true}}, map[string]string{"out n2": "true"})
		w.strike(wrongVLAN, w.all()[:1], nil, warning)
		w.operator.restore(w.all()[1])
	})
}

func TestANodeWithoutADefaultRouteYieldsN5(t *testing.T) {
	for _, nodes := range []int{2, 3} {
		onSegment(t, nodes, outside{}, func(w *world) {
			n := w.followers()[:1]
			w.strike(routeLost, n, n, "has no default route")
		})
	}
}

// All nodes lose the clients, and hear each other as before. Nothing can move, but the status must tell.
func TestADeadUplinkIsNotHealthyN6(t *testing.T) {
	for _, nodes := range []int{2, 3} {
		onSegment(t, nodes, outside{}, func(w *world) {
			w.strike(deadUplink, w.all()[:1], nil, "the default gateway on")
			w.checker.expect("the node that asks is dead", 0)
			start := reboot(w, w.all()[0], 0)
			time.Sleep(3 * time.Second)
			repair := deadUplink(w, nil, 0)
			if time.Sleep(3 * time.Second); nodes > 2 { // of two, the leader may be the dead one
				w.warns("n2: the default gateway on")
			}
			repair()
			start()
		})
	}
}

// A DHCP client replaces the route. The peers do not notice that, so they leave the gateway to this node.
func TestAReplacedRouteDoesNotPauseTheGatewayProbeN6(t *testing.T) {
	onSegment(t, 3, outside{}, func(w *world) {
		w.checker.expect("a route is replaced", 0)
		restore := routeLost(w, w.all()[0], 0)
		time.Sleep(2 * w.beaconInterval())
		restore()
		repair := deadUplink(w, nil, 0)
		time.Sleep(12 * w.beaconInterval())
		w.warns("n1: the default gateway on")
		repair()
	})
}

// An agent that stands still sends no beacons, and a lossy segment drops some. Neither is a fault of
// a node's port.
func TestSilentAgentsAndLossMoveNothingN1(t *testing.T) {
	onSegment(t, 3, outside{idle: true, noGateway: true}, func(w *world) {
		w.air.change(func(a *air) { a.loss = 0.01 })
		w.checker.expect("pauses", 0)
		for end := time.Now().Add(time.Minute); time.Now().Before(end) && w.checker.ok(); {
			// The test's goroutine starves on all nodes or on some, while the leases go on.
			for _, n := range w.all() {
				if w.faultRandom.chance(0.6) {
					n.running().wire.starve(w.faultRandom.upTo(3 * time.Second))
				}
			}
			for range 30 {
				time.Sleep(100 * time.Millisecond)
				if s, _ := w.status(w.leader()); !healthy(s) {
					w.checker.fail("not healthy: %q", s.Warnings)
				}
			}
		}
	})
}

// The machine of a restarting agent loses its power. The judge of the status must have no complaint.
func TestARestartingNodeIsNotHealthy(t *testing.T) {
	onSegment(t, 3, outside{}, func(w *world) {
		n := w.followers()[0]
		w.checker.expect("power lost in a restart", 0)
		n.stop()
		n.kernel.reboot()
		time.Sleep(w.timing.RestartLease * 3 / 4)
		w.warns(n.name + ": its agent is restarting")
		n.start()
	})
}

// All machines start, and their disks hang right after the election. The leader knows no node yet.
func TestALeaderThatHasNotReadItsLogIsNotHealthy(t *testing.T) {
	onSegment(t, 3, outside{}, func(w *world) {
		w.checker.expect("power cut", 0)
		for _, n := range w.all() {
			reboot(w, n, 0)
		}
		for _, n := range w.all() {
			n.start()
		}
		for w.leader() == nil {
			time.Sleep(10 * time.Microsecond)
		}
		leader := w.leader()
		for _, n := range w.all() {
			defer n.disk.stall()()
		}
		time.Sleep(w.timing.Lease / 2)
		if s, ok := w.status(leader); ok && healthy(s) {
			w.checker.fail("healthy, and no client is served: %+v", s)
		}
	})
}

// Hung disks delay the move away from a node that is cut off. Its port is repaired just before, so it accepts
// connections while it still counts as cut off. The check of I3 in traffic.follow sees if it gives one up.
func TestARepairBeforeALateMoveCostsNoConnectionN8(t *testing.T) {
	type schedule struct {
		fault func(*world, *node, time.Duration) func()
		lasts time.Duration
	}
	const short, long = 2500 * time.Millisecond, 5100 * time.Millisecond
	for _, s := range testenv.Repeats(schedule{filtered, short}, schedule{wrongVLAN, long}, schedule{sendsNothing, short}, schedule{sendsNothing, long}) {
		withServers(t, unchanged, func(w *world) {
			w.checker.expect("several faults", 0)
			n := w.followers()[0]
			buckets := w.owned(n)
			var resumes []func()
			for _, each := range w.all() {
				resumes = append(resumes, each.disk.stall())
			}
			repair := s.fault(w, n, 0)
			time.Sleep(s.lasts)
			n.kernel.takeTime(15 * time.Millisecond) // so the repair comes between the move and the release
			for _, resume := range resumes {
				resume()
			}
			w.within(5*time.Second, "the move", func() bool {
				return !n.running().store.State().Services["web"].Map.Any(func(s cluster.Slot) bool { return s.Owner == n.name })
			})
			repair()
			w.connect(buckets, 3*time.Second)
			time.Sleep(3 * time.Second)
		})
	}
}
