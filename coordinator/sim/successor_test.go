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
func withSuccessors(t *testing.T, nodes int, play func(w *world)) {
	t.Helper()
	for _, seed := range testenv.Repeats[uint64](1, 5) { // those of runs with clients
		s := setting{seed: seed, nodes: nodes, lease: 300 * time.Millisecond, grace: map[uint64]time.Duration{1: cluster.NoGrace}[seed]}
		if nodes == 2 {
			s.quorumLoss = cluster.QuorumLossSurvive
		}
		o := bubble(t, s, func(w *world) {
			w.sendsPackets, w.drain = false, time.Minute
			if w.startCluster() && w.settle("the start", time.Minute) {
				time.Sleep(12 * w.timing.Lease)
				play(w)
			}
		})
		if o.violation != "" {
			t.Fatalf("seed %d: %s\n%s", seed, o.violation, o.story)
		}
	}
}

// A call is a packet that reaches all nodes at once, and is not sent again.
type call struct {
	packet
	sent time.Time
}

// callAll sends a packet into each of some buckets of a service.
func (w *world) callAll(service string, buckets hashmode.Set, change func(*packet)) (all []call) {
	v := w.traffic
	v.mu.Lock()
	defer v.mu.Unlock()
	for b := range buckets.All() {
		p := v.syn(service, b)
		p.life = time.Hour
		change(&p)
		for _, n := range w.all() {
			v.receive(n, p)
		}
		all = append(all, call{p, time.Now()})
	}
	return all
}

// callDuring calls into all buckets again and again, for three leases. The fault comes after the first.
func (w *world) callDuring(service string, change func(*packet), fault func()) (all []call) {
	buckets := setOf(service, 1<<64-1)
	for i := range 30 {
		if i == 10 {
			fault()
		}
		all = append(all, w.callAll(service, buckets, change)...)
		time.Sleep(w.timing.Lease / 10)
	}
	time.Sleep(2 * w.timing.Lease)
	return all
}

func plain(*packet) {}

// felt returns who answered a call first, and when its connection was reset.
func (w *world) felt(c call) (first acceptance, reset time.Time) {
	w.traffic.mu.Lock()
	defer w.traffic.mu.Unlock()
	return w.traffic.failovers.first[c.flow], w.traffic.failovers.resets[c.flow]
}

// unanswered counts the calls that no node has answered.
func (w *world) unanswered(calls []call) (n int) {
	for _, c := range calls {
		if first, _ := w.felt(c); first.node == nil {
			n++
		}
	}
	return n
}

// resetExactly demands that the connections of one node were reset, and no others.
func (w *world) resetExactly(calls []call, dead *node) {
	time.Sleep(w.grace)
	for _, c := range calls {
		if first, reset := w.felt(c); first.node != nil && (first.node == dead) == reset.IsZero() {
			w.checker.fail("K5: %v in bucket %d was answered by %s, and reset is %v", c.flow, c.bucket, first.node.name, !reset.IsZero())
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
		nodes  int
		leader bool
	}{
		"a follower": {3, false}, "the leader": {3, true}, "one of five": {5, false}, "the voter of two": {2, true}, "the other of two": {2, false},
	} {
		t.Run(name, func(t *testing.T) {
			withSuccessors(t, c.nodes, func(w *world) {
				dead := w.followers()[0]
				if c.leader {
					dead = w.leader()
				}
				idle := w.callAll("web", setOf("web", 1<<64-1), plain)
				time.Sleep(5 * time.Second)
				calls := w.callDuring("web", plain, func() { losesPower(dead) })
				if lost := w.unanswered(calls); lost > 0 {
					w.checker.fail("K2: %d of %d SYNs were not answered", lost, len(calls))
				}
				w.resetExactly(append(idle, calls...), dead)
			})
		})
	}
}

// After a node's return, long connections keep their former owners draining. Those are the successors then.
func TestAFormerOwnerIsASuccessorK2(t *testing.T) {
	withSuccessors(t, 2, func(w *world) {
		former, next := w.leader(), w.followers()[0]
		old := w.callAll("web", w.owned(former), plain)
		w.operator.pinAll(next)
		time.Sleep(4 * w.timing.Lease)
		if w.draining(former).Empty() {
			w.checker.fail("the script did not work: nothing drains")
		}
		calls := w.callDuring("web", plain, func() { losesPower(next) })
		if lost := w.unanswered(calls); lost > 0 {
			w.checker.fail("K2: %d of %d SYNs were not answered", lost, len(calls))
		}
		w.resetExactly(append(old, calls...), next)
	})
}

// At a death, a draining bucket goes back to its former owner. After the drain it may go to another node, which must
// know the connections from the time of the drain.
func TestConnectionsFromTheTimeOfADrainAreResetK1K5(t *testing.T) {
	withSuccessors(t, 3, func(w *world) {
		heir, former, dead := w.all()[0], w.all()[1], w.all()[2]
		bucket := slices.Collect(w.owned(former).All())[0]
		w.connect(hashmode.NewSet(bucket), 5*time.Second)
		w.operator.pin(w.leader(), int(bucket), dead)
		time.Sleep(3 * time.Second)
		idle, draining := w.callAll("web", hashmode.NewSet(bucket), plain), w.draining(former)
		w.within(time.Minute, "the end of the drain", func() bool { return w.draining(former).Empty() })
		time.Sleep(4 * w.timing.Lease)
		losesPower(dead)
		time.Sleep(4 * w.timing.Lease)
		if !draining.Has(bucket) || !w.owned(heir).Has(bucket) || w.unanswered(idle) > 0 {
			w.checker.fail("the script did not work: %s drained %v, and %s has %v", former.name, draining, heir.name, w.owned(heir))
		}
		w.resetExactly(idle, dead)
	})
}

// A SYN with data never passes, and neither does one that is old or whose connection has ended.
func TestWhichSYNsAreKeptK3(t *testing.T) {
	withSuccessors(t, 3, func(w *world) {
		dead := w.followers()[0]
		buckets := w.owned(dead)
		ended := w.callAll("web", buckets, plain)
		time.Sleep(10 * time.Millisecond)
		for _, c := range ended {
			w.callAll("web", hashmode.NewSet(c.bucket), func(p *packet) { p.flow, p.ends = c.flow, true })
		}
		withData := w.callAll("web", buckets, func(p *packet) { p.fastOpen = true })
		time.Sleep(10 * time.Millisecond)
		losesPower(dead)
		time.Sleep(4 * w.timing.Lease)
		w.resetExactly(ended, nil)
		w.resetExactly(withData, dead)
	})
	withSuccessors(t, 3, func(w *world) {
		leader, dead := w.leader(), w.followers()[0]
		buckets := w.owned(dead)
		var releases []func()
		for _, n := range w.all() {
			releases = append(releases, n.disk.stall())
		}
		losesPower(dead)
		old := w.callAll("web", buckets, plain)
		time.Sleep(2 * time.Second)
		for _, release := range releases {
			release()
		}
		w.within(time.Minute, "the failover", func() bool { return leader.running().store.State().Nodes[dead.name].Failed })
		time.Sleep(time.Second)
		if passed := len(old) - w.unanswered(old); passed > 0 {
			w.checker.fail("K3: %d SYNs passed after 2 s", passed)
		}
	})
}

// A successor gets buckets by moves, too. Their former owner lives, so nothing that it has answered is answered again.
func TestAMoveReleasesAndResetsNothingK4(t *testing.T) {
	withSuccessors(t, 2, func(w *world) {
		short := func(p *packet) { p.life = time.Millisecond } // its end is not heard
		calls := w.callDuring("web", short, func() { w.operator.pinAll(w.leader()) })
		w.within(time.Minute, "the end of the drain", func() bool { return w.draining(w.followers()[0]).Empty() })
		time.Sleep(time.Second)
		w.resetExactly(calls, nil)
	})
}

// Only a service with udp_repeat loses no datagram, and none is answered twice that is older than a failover.
func TestDatagramsAreKeptByChoiceK6(t *testing.T) {
	datagram := func(p *packet) { p.flow.Protocol = spec.UDP }
	for service, keeps := range map[string]bool{"web": false, "dns": true} {
		withSuccessors(t, 3, func(w *world) {
			dead := w.followers()[0]
			calls := w.callDuring(service, datagram, func() { losesPower(dead) })
			if lost, repeats := w.unanswered(calls), w.traffic.failovers.repeats; (lost == 0) != keeps || !keeps && repeats > 0 {
				w.checker.fail("K6: %s lost %d of %d datagrams, and answered %d twice", service, lost, len(calls), repeats)
			}
		})
	}
	withSuccessors(t, 3, func(w *world) {
		w.callAll("dns", setOf("dns", 1<<64-1), datagram)
		time.Sleep(2 * w.timing.Lease) // a SYN of that age is still there at the failover
		losesPower(w.followers()[0])
		time.Sleep(4 * w.timing.Lease)
		if repeats := w.traffic.failovers.repeats; repeats > 0 {
			w.checker.fail("K6: %d old datagrams were answered twice", repeats)
		}
	})
}
