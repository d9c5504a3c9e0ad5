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
func onSegment(t *testing.T, nodes int, env lanEnvironment, play func(sim *simCluster)) {
	t.Helper()
	s := setting{seed: uint64(nodes % 2), nodes: nodes, lease: 300 * time.Millisecond}
	if nodes == 2 {
		s.quorumLoss = cluster.QuorumLossSurvive
	}
	o := bubble(t, s, func(sim *simCluster) {
		sim.lan.env = env
		if sim.startCluster() {
			time.Sleep(12 * sim.timing.Lease)
			play(sim)
			sim.settle("script", time.Minute)
		}
	})
	if o.violation != "" {
		t.Fatalf("%d nodes, %+v: %s\n%s", nodes, env, o.violation, o.story)
	}
	t.Log(o.worst)
}

// notReady names the nodes that the leader's state takes for unable to serve.
func (sim *simCluster) notReady() string {
	st := sim.leader().running().store.State()
	var names []string
	for _, name := range st.NodeNames() {
		if len(st.Nodes[name].NotReady) > 0 {
			names = append(names, name)
		}
	}
	return strings.Join(names, " ")
}

// warns demands a warning with these words.
func (sim *simCluster) warns(words string) {
	if s, _ := sim.status(sim.leader()); !strings.Contains(strings.Join(s.Warnings, "\n"), words) {
		sim.checker.fail("no warning has %q: %q", words, s.Warnings)
	}
}

// strike gives the nodes a fault for 8 s. Exactly those in yield must give their buckets up.
func (sim *simCluster) strike(do func(*simCluster, *node, time.Duration) func(), victims, yield []*node, warning string) {
	sim.checker.setBound("a fault of the segment", 0)
	if len(yield) > 0 {
		sim.checker.setBound(warning, segmentBound(sim))
	}
	var repairs []func()
	for _, n := range victims {
		repairs = append(repairs, do(sim, n, 0))
	}
	var names []string
	for _, n := range yield {
		names = append(names, n.name)
	}
	time.Sleep(3 * time.Second)
	for range 25 { // and it stays so
		if got, want := sim.notReady(), strings.Join(names, " "); got != want {
			sim.checker.fail("not ready: %q, want %q", got, want)
		}
		time.Sleep(200 * time.Millisecond)
	}
	sim.checker.findGaps()
	sim.warns(warning)
	for _, repair := range repairs {
		repair()
	}
	if sim.settle("the repair", time.Minute) {
		time.Sleep(3 * time.Second)
		if s, _ := sim.status(sim.leader()); strings.Contains(strings.Join(s.Warnings, "\n"), warning) {
			sim.checker.fail("the warning stays after the repair: %q", s.Warnings)
		}
	}
}

func TestANodeThatIsCutOffYieldsN2N3(t *testing.T) {
	idle, alone := lanEnvironment{idle: true}, lanEnvironment{idle: true, noGateway: true}
	for _, c := range []struct {
		nodes   int
		env     lanEnvironment
		fault   func(*simCluster, *node, time.Duration) func()
		warning string
	}{
		{nodes: 2, env: lanEnvironment{noGateway: true}, fault: wrongVLAN, warning: "client traffic for"},
		{nodes: 2, env: idle, fault: wrongVLAN, warning: "neither the gateway nor"},
		{nodes: 2, env: idle, fault: filtered, warning: "frames to the cluster MAC"},
		{nodes: 2, fault: sendsNothing, warning: "neither the gateway nor"},
		{nodes: 3, env: alone, fault: wrongVLAN, warning: "frames to the cluster MAC"},
		{nodes: 3, env: idle, fault: filtered, warning: "frames to the cluster MAC"},
		{nodes: 3, env: lanEnvironment{noGateway: true}, fault: sendsNothing, warning: "no other node receives"},
		{nodes: 5, fault: wrongVLAN, warning: "cannot serve"},
	} {
		t.Run(fmt.Sprint(c.nodes, " ", c.warning), func(t *testing.T) {
			onSegment(t, c.nodes, c.env, func(sim *simCluster) {
				for _, n := range []*node{sim.leader(), sim.followers()[0]} {
					sim.strike(c.fault, []*node{n}, []*node{n}, c.warning)
				}
			})
		})
	}
}

// Two of three nodes hear each other behind a dead uplink. The third one has the clients.
func TestAMajorityBehindADeadUplinkYieldsN2(t *testing.T) {
	for _, env := range []lanEnvironment{{idle: true}, {noGateway: true}} {
		onSegment(t, 3, env, func(sim *simCluster) { sim.strike(wrongVLAN, sim.all()[:2], sim.all()[:2], "cannot serve") })
	}
}

func TestNothingMovesWithoutABetterNodeN4(t *testing.T) {
	const warning = "to the cluster MAC do not arrive"
	onSegment(t, 3, lanEnvironment{}, func(sim *simCluster) {
		sim.strike(filtered, sim.all(), nil, "each node receives broadcasts, but no frames to")
		sim.strike(routeLost, sim.all(), nil, "has lost its default route")
		sim.strike(func(sim *simCluster, _ *node, _ time.Duration) func() { // a switch isolates ports that work
			sim.lan.change(func(lan *clientLAN) { lan.cut[0][1], lan.cut[1][0], lan.cut[0][2], lan.cut[2][0] = 1, 1, 1, 1 })
			return func() { sim.lan.change(func(lan *clientLAN) { lan.cut = [mostNodes][mostNodes]int{} }) }
		}, sim.all()[:1], nil, warning)
	})
	onSegment(t, 2, lanEnvironment{idle: true, noGateway: true}, func(sim *simCluster) {
		sim.strike(wrongVLAN, sim.all()[:1], nil, warning)
	})
	onSegment(t, 2, lanEnvironment{}, func(sim *simCluster) { // the better node is out
		sim.operator.propose(sim.leader(), cluster.Command{SetOut: &cluster.SetOut{Node: "n2", Out: true}}, map[string]string{"out n2": "true"})
		sim.strike(wrongVLAN, sim.all()[:1], nil, warning)
		sim.operator.restore(sim.all()[1])
	})
}

func TestANodeWithoutADefaultRouteYieldsN5(t *testing.T) {
	for _, nodes := range []int{2, 3} {
		onSegment(t, nodes, lanEnvironment{}, func(sim *simCluster) {
			n := sim.followers()[:1]
			sim.strike(routeLost, n, n, "has no default route")
		})
	}
}

// All nodes lose the clients, and hear each other as before. Nothing can move, but the status must tell.
func TestADeadUplinkIsNotHealthyN6(t *testing.T) {
	for _, nodes := range []int{2, 3} {
		onSegment(t, nodes, lanEnvironment{}, func(sim *simCluster) {
			sim.strike(deadUplink, sim.all()[:1], nil, "the default gateway on")
			sim.checker.setBound("the node that asks is dead", 0)
			start := reboot(sim, sim.all()[0], 0)
			time.Sleep(3 * time.Second)
			repair := deadUplink(sim, nil, 0)
			if time.Sleep(3 * time.Second); nodes > 2 { // of two, the leader may be the dead one
				sim.warns("n2: the default gateway on")
			}
			repair()
			start()
		})
	}
}

// A DHCP client replaces the route. The peers do not notice that, so they leave the gateway to this node.
func TestAReplacedRouteDoesNotPauseTheGatewayProbeN6(t *testing.T) {
	onSegment(t, 3, lanEnvironment{}, func(sim *simCluster) {
		sim.checker.setBound("a route is replaced", 0)
		restore := routeLost(sim, sim.all()[0], 0)
		time.Sleep(2 * sim.beaconInterval())
		restore()
		repair := deadUplink(sim, nil, 0)
		time.Sleep(12 * sim.beaconInterval())
		sim.warns("n1: the default gateway on")
		repair()
	})
}

// An agent that stands still sends no beacons, and a lossy segment drops some. Neither is a fault of
// a node's port.
func TestSilentAgentsAndLossMoveNothingN1(t *testing.T) {
	onSegment(t, 3, lanEnvironment{idle: true, noGateway: true}, func(sim *simCluster) {
		sim.lan.change(func(lan *clientLAN) { lan.loss = 0.01 })
		sim.checker.setBound("pauses", 0)
		for end := time.Now().Add(time.Minute); time.Now().Before(end) && sim.checker.ok(); {
			// The test's goroutine starves on all nodes or on some, while the leases go on.
			for _, n := range sim.all() {
				if sim.faultRandom.chance(0.6) {
					n.running().wire.starve(sim.faultRandom.upTo(3 * time.Second))
				}
			}
			for range 30 {
				time.Sleep(100 * time.Millisecond)
				if s, _ := sim.status(sim.leader()); !healthy(s) {
					sim.checker.fail("not healthy: %q", s.Warnings)
				}
			}
		}
	})
}

// The machine of a restarting agent loses its power. The judge of the status must have no complaint.
func TestARestartingNodeIsNotHealthy(t *testing.T) {
	onSegment(t, 3, lanEnvironment{}, func(sim *simCluster) {
		n := sim.followers()[0]
		sim.checker.setBound("power lost in a restart", 0)
		n.stop()
		n.kernel.reboot()
		time.Sleep(sim.timing.RestartLease * 3 / 4)
		sim.warns(n.name + ": its agent is restarting")
		n.start()
	})
}

// All machines start, and their disks hang right after the election. The leader knows no node yet.
func TestALeaderThatHasNotReadItsLogIsNotHealthy(t *testing.T) {
	onSegment(t, 3, lanEnvironment{}, func(sim *simCluster) {
		sim.checker.setBound("power cut", 0)
		for _, n := range sim.all() {
			reboot(sim, n, 0)
		}
		for _, n := range sim.all() {
			n.start()
		}
		for sim.leader() == nil {
			time.Sleep(10 * time.Microsecond)
		}
		leader := sim.leader()
		for _, n := range sim.all() {
			defer n.disk.stall()()
		}
		time.Sleep(sim.timing.Lease / 2)
		if s, ok := sim.status(leader); ok && healthy(s) {
			sim.checker.fail("healthy, and no client is served: %+v", s)
		}
	})
}

// Hung disks delay the move away from a node that is cut off. Its port is repaired just before, so it accepts
// connections while it still counts as cut off. The check of I3 in traffic.follow sees if it gives one up.
func TestARepairBeforeALateMoveCostsNoConnectionN8(t *testing.T) {
	type schedule struct {
		fault func(*simCluster, *node, time.Duration) func()
		lasts time.Duration
	}
	const short, long = 2500 * time.Millisecond, 5100 * time.Millisecond
	for _, s := range testenv.Repeats(schedule{filtered, short}, schedule{wrongVLAN, long}, schedule{sendsNothing, short}, schedule{sendsNothing, long}) {
		withServers(t, unchanged, func(sim *simCluster) {
			sim.checker.setBound("several faults", 0)
			n := sim.followers()[0]
			buckets := sim.owned(n)
			var resumes []func()
			for _, each := range sim.all() {
				resumes = append(resumes, each.disk.stall())
			}
			repair := s.fault(sim, n, 0)
			time.Sleep(s.lasts)
			n.kernel.takeTime(15 * time.Millisecond) // so the repair comes between the move and the release
			for _, resume := range resumes {
				resume()
			}
			sim.within(5*time.Second, "the move", func() bool {
				return !n.running().store.State().Services["web"].Map.Any(func(s cluster.Slot) bool { return s.Owner == n.name })
			})
			repair()
			sim.connect(buckets, 3*time.Second)
			time.Sleep(3 * time.Second)
		})
	}
}
