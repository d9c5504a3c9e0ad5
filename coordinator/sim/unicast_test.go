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
func isolatedBound(w *world) time.Duration { return segmentBound(w) + bounded(4)(w) }

func isolatePorts(w *world, n *node, _ time.Duration) func() {
	other := w.all()[(n.i+1+w.faultRandom.below(len(w.all())-1))%len(w.all())]
	return w.isolate(n, other, w.faultRandom.chance(0.5))
}

// isolate has the switch drop all frames between two ports. The agents may use these ports, too.
func (w *world) isolate(n, other *node, agents bool) (repair func()) {
	set := func(by int) {
		w.air.change(func(a *air) { a.isolated[n.i][other.i] += by; a.isolated[other.i][n.i] += by })
		w.fabric.refresh()
		w.spoilRelay(n, by)
		w.spoilRelay(other, by)
		if agents {
			w.cut(n, other, by)
			w.cut(other, n, by)
		}
	}
	set(1)
	return func() { set(-1) }
}

// spoilRelay counts the faults that may keep relayed frames from a node. For I3 it is away meanwhile.
func (w *world) spoilRelay(n *node, by int) {
	w.checker.update(n.i, func(o *opening) { o.relayFaults += by })
}

// macChanges is a bond that takes the MAC of another card, say.
func macChanges(w *world, n *node, _ time.Duration) func() {
	// Until the state has the MAC, relayed frames are lost, and so are the beacons to this node.
	unknown := func(by int) {
		w.spoilRelay(n, by)
		w.air.change(func(a *air) { a.newMACs[n.i] += by })
	}
	unknown(1)
	w.timers.Go(func() {
		for !w.knowsMAC(n) && wait(w.timing.Lease/2, w.ended) == nil {
		}
		unknown(-1)
	})
	w.fabric.change(func() { w.fabric.kernels[n.i].cards++ })
	n.kernel.mu.Lock()
	changed := n.kernel.watcher
	n.kernel.mu.Unlock()
	if changed != nil {
		changed()
	}
	return func() {}
}

// knowsMAC reports, a lease from now, whether all nodes run and have a node's MAC.
func (w *world) knowsMAC(n *node) bool {
	_ = wait(w.timing.Lease, w.ended)
	return !slices.ContainsFunc(w.all(), func(other *node) bool {
		p := other.running()
		return p == nil || p.store.State().Nodes[n.name].MACs["192.0.2.20"] != w.fabric.macOf(n).String()
	})
}

func modeChanges(w *world, _ *node, length time.Duration) func() {
	w.active.Add(1)
	w.timers.Go(func() {
		defer w.endFault()
		w.setMode("multicast")
		_ = wait(length, w.ended)
		for !w.setMode(cluster.MACModeUnicast) && wait(w.timing.Lease, w.ended) == nil {
		}
	})
	return func() {}
}

// setMode changes the mode of all services, and reports whether that is done.
func (w *world) setMode(mode string) bool {
	leader := w.leader()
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
	w.log.fault("operator: mac_mode %s through %s: %v", mode, leader.name, err)
	return err == nil
}

// entryThatFollows makes a follower the entry of web, and returns it and the other follower.
func (w *world) entryThatFollows() (entry, other *node) {
	entry, other = w.followers()[0], w.followers()[1]
	w.operator.pin(w.leader(), 0, entry)
	w.settle("a pin", time.Minute)
	time.Sleep(1500 * time.Millisecond) // its announcements are over
	return entry, other
}

// moveOne moves a bucket of web from one node to another.
func (w *world) moveOne(from, to *node) {
	for b, slot := range w.leader().running().store.State().Services["web"].Map.All() {
		if slot.Owner == from.name && slot.Pin == "" {
			w.operator.pin(w.leader(), int(b), to)
			return
		}
	}
	w.checker.fail("the script did not work: %s has no bucket", from.name)
}

// loseNothing demands from now on that each node gets all frames that it answers.
func (w *world) loseNothing() { w.fabric.change(func() { w.fabric.exact = true }) }

// keepNeighbors has the router ignore what the nodes tell it.
func (w *world) keepNeighbors(keep bool) { w.fabric.change(func() { w.fabric.frozen = keep }) }

// routerHasEntry demands that clients send to the entry.
func (w *world) routerHasEntry() {
	want := w.fabric.macOf(w.entry())
	w.fabric.change(func() {
		if got := w.fabric.neighbor["web"]; got != want {
			w.checker.fail("the router has %s, and the entry %s", got, want)
		}
	})
}

func outAndIn(w *world) {
	w.loseNothing()
	for _, n := range w.all() {
		w.operator.propose(w.leader(), cluster.Command{SetOut: &cluster.SetOut{Node: n.name, Out: true}}, map[string]string{"out " + n.name: "true"})
		w.settle("out", time.Minute)
		w.routerHasEntry()
		w.operator.restore(n)
		time.Sleep(4 * w.timing.Lease)
	}
}

func entryRestartsAndIsKilled(w *world) {
	entry, other := w.entryThatFollows()
	w.keepNeighbors(true)
	w.loseNothing()
	entry.stop()
	w.moveOne(other, w.leader())
	time.Sleep(4 * w.timing.Lease)
	entry.start()
	w.settle("a restart", time.Minute)
	w.fabric.change(func() { w.fabric.exact = false })
	w.checker.expect("the entry is killed", bounded(4)(w))
	entry.kill()
	time.Sleep(8 * w.timing.Lease)
	w.checker.findGaps()
	entry.start()
	w.keepNeighbors(false)
}

func entryIsLateForAMove(w *world) {
	entry, other := w.entryThatFollows()
	w.loseNothing()
	entry.kernel.takeTime(w.timing.Lease / 2)
	w.moveOne(other, w.leader())
	time.Sleep(4 * w.timing.Lease)
	entry.kernel.takeTime(0)
}

func entryLosesPower(w *world) {
	entry, _ := w.entryThatFollows()
	w.checker.expect("the entry loses power", w.timing.Lease*12/10)
	restore := reboot(w, entry, 0)
	time.Sleep(5 * w.timing.Lease)
	w.checker.findGaps()
	restore()
}

// Each node that gets a lease announces, and so must leave the router alone.
func followersReturn(w *world) {
	_, other := w.entryThatFollows()
	w.checker.expect("a node is killed", 0)
	other.kill()
	time.Sleep(8 * w.timing.Lease)
	other.start()
	for end := time.Now().Add(3 * time.Second); time.Now().Before(end); time.Sleep(time.Millisecond) {
		w.routerHasEntry()
	}
}

func voterAndEntryLosesPower(w *world) {
	voter := w.leader()
	w.operator.pin(voter, 0, voter)
	w.settle("a pin", time.Minute)
	w.checker.expect("the voter loses power", w.survived())
	restore := reboot(w, voter, 0)
	time.Sleep(5 * w.timing.Lease)
	w.checker.findGaps()
	restore()
	w.settle("it is back", time.Minute)
	time.Sleep(2 * w.timing.Lease)
	w.routerHasEntry()
}

func modeChangesWithAStaticNeighbor(w *world) {
	w.air.change(func(a *air) { a.strict = false })
	w.loseNothing()
	for _, mode := range []string{"multicast", cluster.MACModeUnicast} {
		w.keepNeighbors(true)
		if !w.setMode(mode) {
			w.checker.fail("the mode stays")
		}
		w.moveOne(w.followers()[0], w.leader())
		w.settle(mode, time.Minute)
		w.keepNeighbors(false)
		time.Sleep(neighborLasts)
	}
	w.routerHasEntry()
}

func entryIsIsolatedFromAFollower(agents bool) func(*world) {
	return func(w *world) {
		entry, other := w.entryThatFollows()
		w.strike(func(w *world, n *node, _ time.Duration) func() { return w.isolate(entry, n, agents) },
			[]*node{other}, []*node{other}, "relayed frames do not pass")
	}
}

// Each schedule passes, and fails if the model's kernels or network lack its rule.
func TestUnicastRules(t *testing.T) {
	for _, c := range []struct {
		rule  string
		nodes int
		play  func(*world)
		fails string
	}{
		{"U1", 3, outAndIn, "do not reach"},
		{"U2", 3, entryIsLateForAMove, "relayed twice"},
		{"U3", 3, entryRestartsAndIsKilled, "I2"},
		{"U4", 3, entryIsLateForAMove, "do not reach"},
		{"U5", 3, entryLosesPower, "I2"},
		{"U6", 3, entryLosesPower, "I2"},
		{"U7", 3, followersReturn, "the router has"},
		{"U8", 2, voterAndEntryLosesPower, "I2"},
		{"U9", 3, modeChangesWithAStaticNeighbor, "do not reach"},
		{"U10", 3, entryIsIsolatedFromAFollower(false), "not ready"},
		{"U10", 3, entryIsIsolatedFromAFollower(true), "not ready"},
	} {
		t.Run(c.rule, func(t *testing.T) {
			if o := onStrictSwitch(t, c.nodes, "", outside{}, c.play); o.violation != "" {
				t.Fatalf("%s\n%s", o.violation, o.story)
			}
			if testing.Short() {
				return // the rest tests the schedule, not the product
			}
			if o := onStrictSwitch(t, c.nodes, c.rule, outside{}, c.play); !strings.Contains(o.violation, c.fails) {
				t.Errorf("without the rule: %s, want %q", cmp.Or(o.violation, "no violation"), c.fails)
			}
		})
	}
}

// onStrictSwitch runs a schedule in mac_mode unicast, on a switch that carries no cluster MAC.
func onStrictSwitch(t *testing.T, nodes int, without string, around outside, play func(*world)) outcome {
	t.Helper()
	s := setting{nodes: nodes, lease: 300 * time.Millisecond, unicast: true, debug: option[bool]("debug")}
	if nodes == 2 {
		s.quorumLoss = cluster.QuorumLossSurvive
	}
	return bubble(t, s, func(w *world) {
		w.air.strict, w.air.outside = true, around
		if without == "U8" { // a node remembers that beacons have passed (rule S7)
			w.fabric.without = without
		}
		if w.startCluster() {
			time.Sleep(12 * w.timing.Lease)
			w.fabric.change(func() { w.fabric.without = without })
			play(w)
			w.settle("script", time.Minute)
		}
	})
}

// A faulty port costs its own node the buckets, even if that is the entry.
func TestTheNodeWithTheFaultyPortYieldsU10(t *testing.T) {
	alone := outside{noGateway: true}
	for i, c := range []struct {
		nodes  int
		around outside
		fault  func(*world, *node, time.Duration) func()
	}{
		{2, outside{}, wrongVLAN},
		{3, alone, wrongVLAN},
		{3, alone, sendsNothing},
	} {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			o := onStrictSwitch(t, c.nodes, "", c.around, func(w *world) {
				entry := []*node{w.entry()}
				w.strike(c.fault, entry, entry, "cannot serve")
			})
			if o.violation != "" {
				t.Fatalf("%s\n%s", o.violation, o.story)
			}
		})
	}
}

// The clients of a dead node wait for an entry whose disk hangs: its relay map names that node.
func TestClientsWaitForAnEntryWhoseDiskHangsU4(t *testing.T) {
	o := onStrictSwitch(t, 5, "", outside{}, func(w *world) {
		entry, other := w.entryThatFollows()
		w.keepNeighbors(true)
		w.operator.propose(w.leader(), cluster.Command{SetOut: &cluster.SetOut{Node: entry.name, Out: true}}, map[string]string{"out " + entry.name: "true"})
		w.settle("out", time.Minute)
		release := entry.disk.stall()
		w.checker.expect("a death", bounded(7)(w))
		restore := reboot(w, other, 0)
		time.Sleep(12 * w.timing.Lease)
		w.checker.findGaps()
		release()
		restore()
		w.keepNeighbors(false)
	})
	if o.violation != "" {
		t.Fatalf("%s\n%s", o.violation, o.story)
	}
}

// The next entry cannot write its map for long. The former one goes on answering ARP meanwhile.
func TestAnEntryWaitsForItsSuccessorU5(t *testing.T) {
	o := onStrictSwitch(t, 3, "", outside{}, func(w *world) {
		_, next := w.entryThatFollows()
		release := next.disk.stall()
		w.operator.pin(w.leader(), 0, next)
		time.Sleep(5 * w.timing.Lease)
		w.fabric.change(func() { clear(w.fabric.neighbor) }) // the router asks again
		time.Sleep(time.Millisecond)
		if gaps := w.checker.findGaps(); gaps != 0 {
			w.checker.fail("the frames of buckets %016x reach nobody", gaps)
		}
		release()
		w.settle("a disk that hangs", time.Minute)
		w.routerHasEntry()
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
	o := onStrictSwitch(t, 3, "", outside{}, func(w *world) {
		_, other := w.entryThatFollows()
		for b := range setOf("web", everything).All() {
			w.traffic.mu.Lock()
			p := w.traffic.syn("web", b)
			w.traffic.mu.Unlock()
			p.life = 7 * time.Second
			w.traffic.send(p, nil)
		}
		repair := w.isolate(other, w.leader(), false)
		time.Sleep(6 * time.Second) // less than the limit of a drain after the verdict
		draining := w.leader().running().store.State().Services["web"].Map.Any(func(s cluster.Slot) bool { return len(s.FormerOwners) > 0 })
		if w.notReady() == "" || !draining {
			w.checker.fail("not ready: %q, draining: %v", w.notReady(), draining)
		}
		repair()
	})
	if o.violation != "" {
		t.Fatalf("%s\n%s", o.violation, o.story)
	}
}

// No leader can commit a node's new MAC for a while. That costs the node no bucket afterwards.
func TestANewMACThatIsCommittedLateMovesNothingU10(t *testing.T) {
	o := onStrictSwitch(t, 3, "", outside{}, func(w *world) {
		_, other := w.entryThatFollows()
		w.checker.expect("disks hang", 0)
		var releases []func()
		for _, n := range w.all() {
			releases = append(releases, n.disk.stall())
		}
		macChanges(w, other, 0)
		time.Sleep(4 * time.Second)
		for _, release := range releases {
			release()
		}
		for range 100 {
			time.Sleep(10 * time.Millisecond)
			if w.leader() != nil && w.notReady() != "" {
				w.checker.fail("not ready: %s", w.notReady())
			}
		}
	})
	if o.violation != "" {
		t.Fatalf("%s\n%s", o.violation, o.story)
	}
}

// The only node that is in has no default route, and a change of the mode restarts its test.
func TestARouteThatOnlyANodeThatIsOutHasIsMissedN5(t *testing.T) {
	o := onStrictSwitch(t, 2, "", outside{}, func(w *world) {
		w.air.change(func(a *air) { a.strict = false })
		w.operator.propose(w.leader(), cluster.Command{SetOut: &cluster.SetOut{Node: "n2", Out: true}}, map[string]string{"out n2": "true"})
		w.strike(func(w *world, n *node, _ time.Duration) func() {
			defer w.setMode("multicast")
			return routeLost(w, n, 0)
		}, w.all()[:1], nil, "has lost its default route")
	})
	if o.violation != "" {
		t.Fatalf("%s\n%s", o.violation, o.story)
	}
}
