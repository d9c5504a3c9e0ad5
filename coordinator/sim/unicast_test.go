package sim

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"earshot/raftstore/cluster"
)

// unicastFaults are the faults of a run in mac_mode unicast, given those of other runs.
func unicastFaults(all []fault) []fault {
	all = slices.DeleteFunc(all, func(f fault) bool { return f.name == "cluster MAC filtered" })
	return append(all,
		fault{"ports isolated", isolatedBound, lasting(isolatePorts)},
		fault{"MAC changes", bounded(4), macChanges},
		fault{"mode changes", bounded(4), modeChanges},
	)
}

// isolatedBound allows for an election before the test: one of the two nodes may be the leader.
func isolatedBound(sim *simCluster) time.Duration { return segmentBound(sim) + bounded(4)(sim) }

func isolatePorts(sim *simCluster, n *node, _ time.Duration) func() {
	other := sim.all()[(n.i+1+sim.faultRandom.below(len(sim.all())-1))%len(sim.all())]
	return sim.isolate(n, other, sim.faultRandom.chance(0.5))
}

// isolate has the switch drop all frames between two ports. The agents may use these ports, too.
func (sim *simCluster) isolate(n, other *node, agents bool) (repair func()) {
	set := func(by int) {
		sim.lan.change(func(lan *clientLAN) { lan.isolated[n.i][other.i] += by; lan.isolated[other.i][n.i] += by })
		sim.fabric.refresh()
		sim.spoilRelay(n, by)
		sim.spoilRelay(other, by)
		if agents {
			sim.cut(n, other, by)
			sim.cut(other, n, by)
		}
	}
	set(1)
	return func() { set(-1) }
}

// spoilRelay counts the faults that may keep relayed frames from a node. For I3 it is away meanwhile.
func (sim *simCluster) spoilRelay(n *node, by int) {
	sim.checker.update(n.i, func(o *opening) { o.relayFaults += by })
}

func modeChanges(sim *simCluster, _ *node, length time.Duration) func() {
	sim.active.Add(1)
	sim.timers.Go(func() {
		defer sim.endFault()
		sim.setMode("multicast")
		_ = wait(length, sim.ended)
		for !sim.setMode(cluster.MACModeUnicast) && wait(sim.timing.Lease, sim.ended) == nil {
		}
	})
	return func() {}
}

// setMode changes the mode of all services, and reports whether that is done.
func (sim *simCluster) setMode(mode string) bool {
	leader := sim.leader()
	if leader == nil {
		return false
	}
	p := leader.running()
	if p == nil || p.stopped() {
		return false
	}
	var c cluster.ChangeServices
	st := p.store.State()
	for _, name := range st.ServiceNames() {
		was, is := st.Services[name].Definition, st.Services[name].Definition
		is.MACMode = mode
		c.Changes = append(c.Changes, cluster.ServiceChange{Service: name, Was: &was, Definition: &is})
	}
	ctx, cancel := timeout(2 * time.Second)
	defer cancel()
	_, err := p.store.Propose(ctx, cluster.Command{ChangeServices: &c})
	sim.log.fault("operator: mac_mode %s through %s: %v", mode, leader.name, err)
	return err == nil
}

// entryThatFollows makes a follower the entry of web, and returns it and the other follower.
func (sim *simCluster) entryThatFollows() (entry, other *node) {
	entry, other = sim.followers()[0], sim.followers()[1]
	sim.operator.pin(sim.leader(), 0, entry)
	sim.settle("a pin", time.Minute)
	time.Sleep(1500 * time.Millisecond) // its announcements are over
	return entry, other
}

// moveOne moves a bucket of web from one node to another.
func (sim *simCluster) moveOne(from, to *node) {
	for b, slot := range sim.leader().running().store.State().Services["web"].Map.All() {
		if slot.Owner == from.name && slot.Pin == "" {
			sim.operator.pin(sim.leader(), int(b), to)
			return
		}
	}
	sim.checker.fail("the script did not work: %s has no bucket", from.name)
}

// loseNothing demands from now on that each node gets all frames that it answers.
func (sim *simCluster) loseNothing() { sim.fabric.change(func() { sim.fabric.exact = true }) }

// keepNeighbors has the router ignore what the nodes tell it.
func (sim *simCluster) keepNeighbors(keep bool) {
	sim.fabric.change(func() { sim.fabric.frozen = keep })
}

// routerHasEntry demands that clients send to the entry.
func (sim *simCluster) routerHasEntry() {
	want := sim.fabric.macOf(sim.entry())
	sim.fabric.change(func() {
		if got := sim.fabric.neighbor["web"]; got != want {
			sim.checker.fail("the router has %s, and the entry %s", got, want)
		}
	})
}

func outAndIn(sim *simCluster) {
	sim.loseNothing()
	for _, n := range sim.all() {
		sim.operator.propose(sim.leader(), cluster.Command{SetOut: &cluster.SetOut{Node: n.name, Out: true}}, map[string]string{"out " + n.name: "true"})
		sim.settle("out", time.Minute)
		sim.routerHasEntry()
		sim.operator.restore(n)
		time.Sleep(4 * sim.timing.Lease)
	}
}

func entryRestartsAndIsKilled(sim *simCluster) {
	entry, other := sim.entryThatFollows()
	sim.keepNeighbors(true)
	sim.loseNothing()
	entry.stop()
	sim.moveOne(other, sim.leader())
	time.Sleep(4 * sim.timing.Lease)
	entry.start()
	sim.settle("a restart", time.Minute)
	sim.fabric.change(func() { sim.fabric.exact = false })
	sim.checker.setBound("the entry is killed", bounded(4)(sim))
	entry.kill()
	time.Sleep(8 * sim.timing.Lease)
	sim.checker.findGaps()
	entry.start()
	sim.keepNeighbors(false)
}

func entryIsLateForAMove(sim *simCluster) {
	entry, other := sim.entryThatFollows()
	sim.loseNothing()
	entry.kernel.takeTime(sim.timing.Lease / 2)
	sim.moveOne(other, sim.leader())
	time.Sleep(4 * sim.timing.Lease)
	entry.kernel.takeTime(0)
}

func entryLosesPower(sim *simCluster) {
	entry, _ := sim.entryThatFollows()
	sim.checker.setBound("the entry loses power", sim.timing.Lease*12/10)
	restore := reboot(sim, entry, 0)
	time.Sleep(5 * sim.timing.Lease)
	sim.checker.findGaps()
	restore()
}

// Each node that gets a lease announces, and so must leave the router alone.
func followersReturn(sim *simCluster) {
	_, other := sim.entryThatFollows()
	sim.checker.setBound("a node is killed", 0)
	other.kill()
	time.Sleep(8 * sim.timing.Lease)
	other.start()
	for end := time.Now().Add(3 * time.Second); time.Now().Before(end); time.Sleep(time.Millisecond) {
		sim.routerHasEntry()
	}
}

func voterAndEntryLosesPower(sim *simCluster) {
	voter := sim.leader()
	sim.operator.pin(voter, 0, voter)
	sim.settle("a pin", time.Minute)
	sim.checker.setBound("the voter loses power", sim.survived())
	restore := reboot(sim, voter, 0)
	time.Sleep(5 * sim.timing.Lease)
	sim.checker.findGaps()
	restore()
	sim.settle("it is back", time.Minute)
	time.Sleep(2 * sim.timing.Lease)
	sim.routerHasEntry()
}

func modeChangesWithAStaticNeighbor(sim *simCluster) {
	sim.lan.change(func(lan *clientLAN) { lan.strict = false })
	sim.loseNothing()
	for _, mode := range []string{"multicast", cluster.MACModeUnicast} {
		sim.keepNeighbors(true)
		if !sim.setMode(mode) {
			sim.checker.fail("the mode stays")
		}
		sim.moveOne(sim.followers()[0], sim.leader())
		sim.settle(mode, time.Minute)
		sim.keepNeighbors(false)
		time.Sleep(neighborLasts)
	}
	sim.routerHasEntry()
}

func entryIsIsolatedFromAFollower(agents bool) func(*simCluster) {
	return func(sim *simCluster) {
		entry, other := sim.entryThatFollows()
		sim.strike(func(sim *simCluster, n *node, _ time.Duration) func() { return sim.isolate(entry, n, agents) },
			[]*node{other}, []*node{other}, "relayed frames do not pass")
	}
}

// Each schedule passes, and fails if the model's kernels or network lack its rule.
func TestUnicastRules(t *testing.T) {
	for _, c := range []struct {
		rule  string
		nodes int
		play  func(*simCluster)
		fails string
	}{
		{rule: "U1", nodes: 3, play: outAndIn, fails: "do not reach"},
		{rule: "U2", nodes: 3, play: entryIsLateForAMove, fails: "relayed twice"},
		{rule: "U3", nodes: 3, play: entryRestartsAndIsKilled, fails: "I2"},
		{rule: "U4", nodes: 3, play: entryIsLateForAMove, fails: "do not reach"},
		{rule: "U5", nodes: 3, play: entryLosesPower, fails: "I2"},
		{rule: "U6", nodes: 3, play: entryLosesPower, fails: "I2"},
		{rule: "U7", nodes: 3, play: followersReturn, fails: "the router has"},
		{rule: "U8", nodes: 2, play: voterAndEntryLosesPower, fails: "I2"},
		{rule: "U9", nodes: 3, play: modeChangesWithAStaticNeighbor, fails: "do not reach"},
		{rule: "U10", nodes: 3, play: entryIsIsolatedFromAFollower(false), fails: "not ready"},
		{rule: "U10", nodes: 3, play: entryIsIsolatedFromAFollower(true), fails: "not ready"},
	} {
		t.Run(c.rule, func(t *testing.T) {
			if o := onStrictSwitch(t, c.nodes, "", lanEnvironment{}, c.play); o.violation != "" {
				t.Fatalf("%s\n%s", o.violation, o.story)
			}
			if testing.Short() {
				return // the rest tests the schedule, not the product
			}
			if o := onStrictSwitch(t, c.nodes, c.rule, lanEnvironment{}, c.play); !strings.Contains(o.violation, c.fails) {
				t.Errorf("without the rule: %s, want %q", cmp.Or(o.violation, "no violation"), c.fails)
			}
		})
	}
}

// onStrictSwitch runs a schedule in mac_mode unicast, on a switch that carries no cluster MAC.
func onStrictSwitch(t *testing.T, nodes int, without string, env lanEnvironment, play func(*simCluster)) outcome {
	t.Helper()
	s := setting{nodes: nodes, lease: 300 * time.Millisecond, unicast: true, debug: option[bool]("debug")}
	if nodes == 2 {
		s.quorumLoss = cluster.QuorumLossSurvive
	}
	return bubble(t, s, func(sim *simCluster) {
		sim.lan.strict, sim.lan.env = true, env
		if without == "U8" { // a node remembers that beacons have passed (rule S7)
			sim.fabric.without = without
		}
		if sim.startCluster() {
			time.Sleep(12 * sim.timing.Lease)
			sim.fabric.change(func() { sim.fabric.without = without })
			play(sim)
			sim.settle("script", time.Minute)
		}
	})
}

// A faulty port costs its own node the buckets, even if that is the entry.
func TestTheNodeWithTheFaultyPortYieldsU10(t *testing.T) {
	alone := lanEnvironment{noGateway: true}
	for i, c := range []struct {
		nodes int
		env   lanEnvironment
		fault func(*simCluster, *node, time.Duration) func()
	}{
		{nodes: 2, fault: wrongVLAN},
		{nodes: 3, env: alone, fault: wrongVLAN},
		{nodes: 3, env: alone, fault: sendsNothing},
	} {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			o := onStrictSwitch(t, c.nodes, "", c.env, func(sim *simCluster) {
				entry := []*node{sim.entry()}
				sim.strike(c.fault, entry, entry, "cannot serve")
			})
			if o.violation != "" {
				t.Fatalf("%s\n%s", o.violation, o.story)
			}
		})
	}
}

// The clients of a dead node wait for an entry whose disk hangs: its relay map names that node.
func TestClientsWaitForAnEntryWhoseDiskHangsU4(t *testing.T) {
	o := onStrictSwitch(t, 5, "", lanEnvironment{}, func(sim *simCluster) {
		entry, other := sim.entryThatFollows()
		sim.keepNeighbors(true)
		sim.operator.propose(sim.leader(), cluster.Command{SetOut: &cluster.SetOut{Node: entry.name, Out: true}}, map[string]string{"out " + entry.name: "true"})
		sim.settle("out", time.Minute)
		release := entry.disk.stall()
		sim.checker.setBound("a death", bounded(7)(sim))
		restore := reboot(sim, other, 0)
		time.Sleep(12 * sim.timing.Lease)
		sim.checker.findGaps()
		release()
		restore()
		sim.keepNeighbors(false)
	})
	if o.violation != "" {
		t.Fatalf("%s\n%s", o.violation, o.story)
	}
}

// The next entry cannot write its map for long. The former one goes on answering ARP meanwhile.
func TestAnEntryWaitsForItsSuccessorU5(t *testing.T) {
	o := onStrictSwitch(t, 3, "", lanEnvironment{}, func(sim *simCluster) {
		_, next := sim.entryThatFollows()
		release := next.disk.stall()
		sim.operator.pin(sim.leader(), 0, next)
		time.Sleep(5 * sim.timing.Lease)
		sim.fabric.change(func() { clear(sim.fabric.neighbor) }) // the router asks again
		time.Sleep(time.Millisecond)
		if gaps := sim.checker.findGaps(); gaps != 0 {
			sim.checker.fail("the frames of buckets %016x reach nobody", gaps)
		}
		release()
		sim.settle("a disk that hangs", time.Minute)
		sim.routerHasEntry()
	})
	if o.violation != "" {
		t.Fatalf("%s\n%s", o.violation, o.story)
	}
}

// TestSoak has many more with -sim.unicast, but no cluster of two nodes.
func TestRandomFaultsInUnicast(t *testing.T) {
	if testing.Short() {
		t.Skip("takes a minute")
	}
	for _, s := range []setting{{seed: 1, nodes: 3}, {seed: 3, nodes: 4}, {seed: 2, nodes: 2, quorumLoss: cluster.QuorumLossSurvive}} {
		s.lease, s.unicast = time.Second, true
		simulate(t, s, 15*time.Minute).report(t)
	}
}

// Two nodes do not reach each other, but the entry reaches both. One yields, and its flows go on.
func TestFlowsGoOnWhileTheEntryReachesTheirNodeU10(t *testing.T) {
	o := onStrictSwitch(t, 3, "", lanEnvironment{}, func(sim *simCluster) {
		_, other := sim.entryThatFollows()
		for b := range setOf("web", everything).All() {
			sim.traffic.mu.Lock()
			p := sim.traffic.syn("web", b)
			sim.traffic.mu.Unlock()
			p.life = 7 * time.Second
			sim.traffic.send(p, nil)
		}
		repair := sim.isolate(other, sim.leader(), false)
		time.Sleep(6 * time.Second) // less than the limit of a drain after the verdict
		draining := sim.leader().running().store.State().Services["web"].Map.Any(func(s cluster.Slot) bool { return len(s.FormerOwners) > 0 })
		if sim.notReady() == "" || !draining {
			sim.checker.fail("not ready: %q, draining: %v", sim.notReady(), draining)
		}
		repair()
	})
	if o.violation != "" {
		t.Fatalf("%s\n%s", o.violation, o.story)
	}
}

// No leader can commit a node's new MAC for a while. That costs the node no bucket afterwards.
func TestANewMACThatIsCommittedLateMovesNothingU10(t *testing.T) {
	o := onStrictSwitch(t, 3, "", lanEnvironment{}, func(sim *simCluster) {
		_, other := sim.entryThatFollows()
		sim.checker.setBound("disks hang", 0)
		var releases []func()
		for _, n := range sim.all() {
			releases = append(releases, n.disk.stall())
		}
		macChanges(sim, other, 0)
		time.Sleep(4 * time.Second)
		for _, release := range releases {
			release()
		}
		for range 100 {
			time.Sleep(10 * time.Millisecond)
			if sim.leader() != nil && sim.notReady() != "" {
				sim.checker.fail("not ready: %s", sim.notReady())
			}
		}
	})
	if o.violation != "" {
		t.Fatalf("%s\n%s", o.violation, o.story)
	}
}

// The only node that is in has no default route, and a change of the mode restarts its test.
func TestARouteThatOnlyANodeThatIsOutHasIsMissedN5(t *testing.T) {
	o := onStrictSwitch(t, 2, "", lanEnvironment{}, func(sim *simCluster) {
		sim.lan.change(func(lan *clientLAN) { lan.strict = false })
		sim.operator.propose(sim.leader(), cluster.Command{SetOut: &cluster.SetOut{Node: "n2", Out: true}}, map[string]string{"out n2": "true"})
		sim.strike(func(sim *simCluster, n *node, _ time.Duration) func() {
			defer sim.setMode("multicast")
			return routeLost(sim, n, 0)
		}, sim.all()[:1], nil, "has lost its default route")
	})
	if o.violation != "" {
		t.Fatalf("%s\n%s", o.violation, o.story)
	}
}
