package sim

import (
	"slices"
	"testing"
	"time"

	"earshot/hashmode"
	"earshot/internal/devtools/testenv"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// withSuccessors runs a schedule in which only it sends packets. Two nodes survive each other.
func withSuccessors(t *testing.T, nodes int, play func(sim *simCluster)) {
	t.Helper()
	for _, seed := range testenv.Repeats[uint64](1, 5) { // those of runs with clients
		s := setting{seed: seed, nodes: nodes, lease: 300 * time.Millisecond, grace: map[uint64]time.Duration{1: cluster.NoGrace}[seed]}
		if nodes == 2 {
			s.quorumLoss = cluster.QuorumLossSurvive
		}
		o := bubble(t, s, func(sim *simCluster) {
			sim.sendsPackets, sim.drain = false, time.Minute
			if sim.startCluster() && sim.settle("the start", time.Minute) {
				time.Sleep(12 * sim.timing.Lease)
				play(sim)
			}
		})
		if o.violation != "" {
			t.Fatalf("seed %d: %s\n%s", seed, o.violation, o.story)
		}
	}
}

// probePacket is a packet that reaches all nodes at once, and is not sent again.
type probePacket struct {
	packet
	sent time.Time
}

// callAll sends a packet into each of some buckets of a service.
func (sim *simCluster) callAll(service string, buckets hashmode.Set, change func(*packet)) (all []probePacket) {
	tm := sim.traffic
	tm.mu.Lock()
	defer tm.mu.Unlock()
	for b := range buckets.All() {
		p := tm.syn(service, b)
		p.life = time.Hour
		change(&p)
		for _, n := range sim.all() {
			tm.receive(n, p)
		}
		all = append(all, probePacket{p, time.Now()})
	}
	return all
}

// callDuring calls into all buckets again and again, for three leases. The fault comes after the first.
func (sim *simCluster) callDuring(service string, change func(*packet), fault func()) (all []probePacket) {
	buckets := setOf(service, 1<<64-1)
	for i := range 30 {
		if i == 10 {
			fault()
		}
		all = append(all, sim.callAll(service, buckets, change)...)
		time.Sleep(sim.timing.Lease / 10)
	}
	time.Sleep(2 * sim.timing.Lease)
	return all
}

func plain(*packet) {}

// felt returns who answered a call first, and when its connection was reset.
func (sim *simCluster) felt(c probePacket) (first acceptance, reset time.Time) {
	sim.traffic.mu.Lock()
	defer sim.traffic.mu.Unlock()
	return sim.traffic.failovers.first[c.flow], sim.traffic.failovers.resets[c.flow]
}

// unanswered counts the calls that no node has answered.
func (sim *simCluster) unanswered(calls []probePacket) (n int) {
	for _, c := range calls {
		if first, _ := sim.felt(c); first.node == nil {
			n++
		}
	}
	return n
}

// resetExactly demands that the connections of one node were reset, and no others.
func (sim *simCluster) resetExactly(calls []probePacket, dead *node) {
	time.Sleep(sim.grace)
	for _, c := range calls {
		if first, reset := sim.felt(c); first.node != nil && (first.node == dead) == reset.IsZero() {
			sim.checker.fail("K5: %v in bucket %d was answered by %s, and reset is %v", c.flow, c.bucket, first.node.name, !reset.IsZero())
		}
	}
}

// losesPower is silent at once: the kernel's lease goes with it.
func losesPower(n *node) {
	n.kill()
	n.kernel.reboot()
}

// Whichever node loses its power, each SYN is answered without a retransmission. The node's older connections are reset.
func TestAFailoverLosesNoConnectionK1K2K5(t *testing.T) {
	for name, c := range map[string]struct {
		nodes      int
		leaderDies bool
	}{
		"a follower":       {nodes: 3, leaderDies: false},
		"the leader":       {nodes: 3, leaderDies: true},
		"one of five":      {nodes: 5, leaderDies: false},
		"the voter of two": {nodes: 2, leaderDies: true},
		"the other of two": {nodes: 2, leaderDies: false},
	} {
		t.Run(name, func(t *testing.T) {
			withSuccessors(t, c.nodes, func(sim *simCluster) {
				dead := sim.followers()[0]
				if c.leaderDies {
					dead = sim.leader()
				}
				idle := sim.callAll("web", setOf("web", 1<<64-1), plain)
				time.Sleep(5 * time.Second)
				calls := sim.callDuring("web", plain, func() { losesPower(dead) })
				if lost := sim.unanswered(calls); lost > 0 {
					sim.checker.fail("K2: %d of %d SYNs were not answered", lost, len(calls))
				}
				sim.resetExactly(append(idle, calls...), dead)
			})
		})
	}
}

// After a node's return, long connections keep their former owners draining. Those are the successors then.
func TestAFormerOwnerIsASuccessorK2(t *testing.T) {
	withSuccessors(t, 2, func(sim *simCluster) {
		former, next := sim.leader(), sim.followers()[0]
		old := sim.callAll("web", sim.owned(former), plain)
		sim.operator.pinAll(next)
		time.Sleep(4 * sim.timing.Lease)
		if sim.draining(former).Empty() {
			sim.checker.fail("the script did not work: nothing drains")
		}
		calls := sim.callDuring("web", plain, func() { losesPower(next) })
		if lost := sim.unanswered(calls); lost > 0 {
			sim.checker.fail("K2: %d of %d SYNs were not answered", lost, len(calls))
		}
		sim.resetExactly(append(old, calls...), next)
	})
}

// At a death, a draining bucket goes back to its former owner. After the drain it may go to another node, which must
// know the connections from the time of the drain.
func TestConnectionsFromTheTimeOfADrainAreResetK1K5(t *testing.T) {
	withSuccessors(t, 3, func(sim *simCluster) {
		heir, former, dead := sim.all()[0], sim.all()[1], sim.all()[2]
		bucket := slices.Collect(sim.owned(former).All())[0]
		sim.connect(hashmode.NewSet(bucket), 5*time.Second)
		sim.operator.pin(sim.leader(), int(bucket), dead)
		time.Sleep(3 * time.Second)
		idle, draining := sim.callAll("web", hashmode.NewSet(bucket), plain), sim.draining(former)
		sim.within(time.Minute, "the end of the drain", func() bool { return sim.draining(former).Empty() })
		time.Sleep(4 * sim.timing.Lease)
		losesPower(dead)
		time.Sleep(4 * sim.timing.Lease)
		if !draining.Has(bucket) || !sim.owned(heir).Has(bucket) || sim.unanswered(idle) > 0 {
			sim.checker.fail("the script did not work: %s drained %v, and %s has %v", former.name, draining, heir.name, sim.owned(heir))
		}
		sim.resetExactly(idle, dead)
	})
}

// A SYN with data never passes, and neither does one that is old or whose connection has ended.
func TestWhichSYNsAreKeptK3(t *testing.T) {
	withSuccessors(t, 3, func(sim *simCluster) {
		dead := sim.followers()[0]
		buckets := sim.owned(dead)
		ended := sim.callAll("web", buckets, plain)
		time.Sleep(10 * time.Millisecond)
		for _, c := range ended {
			sim.callAll("web", hashmode.NewSet(c.bucket), func(p *packet) { p.flow, p.ends = c.flow, true })
		}
		withData := sim.callAll("web", buckets, func(p *packet) { p.fastOpen = true })
		time.Sleep(10 * time.Millisecond)
		losesPower(dead)
		time.Sleep(4 * sim.timing.Lease)
		sim.resetExactly(ended, nil)
		sim.resetExactly(withData, dead)
	})
	withSuccessors(t, 3, func(sim *simCluster) {
		leader, dead := sim.leader(), sim.followers()[0]
		buckets := sim.owned(dead)
		var releases []func()
		for _, n := range sim.all() {
			releases = append(releases, n.disk.stall())
		}
		losesPower(dead)
		old := sim.callAll("web", buckets, plain)
		time.Sleep(2 * time.Second)
		for _, release := range releases {
			release()
		}
		sim.within(time.Minute, "the failover", func() bool { return leader.running().store.State().Nodes[dead.name].Failed })
		time.Sleep(time.Second)
		if passed := len(old) - sim.unanswered(old); passed > 0 {
			sim.checker.fail("K3: %d SYNs passed after 2 s", passed)
		}
	})
}

// A successor gets buckets by moves, too. Their former owner lives, so nothing that it has answered is answered again.
func TestAMoveReleasesAndResetsNothingK4(t *testing.T) {
	withSuccessors(t, 2, func(sim *simCluster) {
		short := func(p *packet) { p.life = time.Millisecond } // its end is not heard
		calls := sim.callDuring("web", short, func() { sim.operator.pinAll(sim.leader()) })
		sim.within(time.Minute, "the end of the drain", func() bool { return sim.draining(sim.followers()[0]).Empty() })
		time.Sleep(time.Second)
		sim.resetExactly(calls, nil)
	})
}

// Only a service with udp_repeat loses no datagram, and none is answered twice that is older than a failover.
func TestDatagramsAreKeptByChoiceK6(t *testing.T) {
	datagram := func(p *packet) { p.flow.Protocol = spec.UDP }
	for service, keeps := range map[string]bool{"web": false, "dns": true} {
		withSuccessors(t, 3, func(sim *simCluster) {
			dead := sim.followers()[0]
			calls := sim.callDuring(service, datagram, func() { losesPower(dead) })
			if lost, repeats := sim.unanswered(calls), sim.traffic.failovers.repeats; (lost == 0) != keeps || !keeps && repeats > 0 {
				sim.checker.fail("K6: %s lost %d of %d datagrams, and answered %d twice", service, lost, len(calls), repeats)
			}
		})
	}
	withSuccessors(t, 3, func(sim *simCluster) {
		sim.callAll("dns", setOf("dns", 1<<64-1), datagram)
		time.Sleep(2 * sim.timing.Lease) // a SYN of that age is still there at the failover
		losesPower(sim.followers()[0])
		time.Sleep(4 * sim.timing.Lease)
		if repeats := sim.traffic.failovers.repeats; repeats > 0 {
			sim.checker.fail("K6: %d old datagrams were answered twice", repeats)
		}
	})
}
