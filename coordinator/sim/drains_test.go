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

// withServers runs a schedule on three nodes with health checks and with packet queues. Only the schedule
// sends packets.
func withServers(t *testing.T, define func(*cluster.Definition), play func(sim *simCluster)) {
	t.Helper()
	seeds := []uint64{1, 5, 9} // those of runs with clients
	if testing.Short() {
		seeds = seeds[:1]
	}
	for _, seed := range seeds {
		o := bubble(t, setting{seed: seed, nodes: 3, lease: 300 * time.Millisecond}, func(sim *simCluster) {
			sim.traffic.servers.define, sim.sendsPackets, sim.drain = define, false, 4*time.Second
			if sim.startCluster() {
				sim.sendsPackets = true // a SYN at the worst moment of each move
				time.Sleep(12 * sim.timing.Lease)
				play(sim)
			}
		})
		if o.violation != "" {
			t.Fatalf("seed %d: %s\n%s", seed, o.violation, o.story)
		}
	}
}

func unchanged(*cluster.Definition) {}

// within demands that something becomes true.
func (sim *simCluster) within(limit time.Duration, what string, done func() bool) {
	for end := time.Now().Add(limit); !done() && sim.checker.ok(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			sim.checker.fail("not within %v: %s", limit, what)
		}
	}
}

// webBucketsWhere are the buckets of the service web for whose slots a condition holds.
func (sim *simCluster) webBucketsWhere(condition func(cluster.Slot) bool) hashmode.Set {
	sim.within(time.Minute, "a leader", func() bool { return sim.leader() != nil })
	if sim.leader() == nil {
		return hashmode.Set{}
	}
	m := sim.leader().running().store.State().Services["web"].Map
	return m.Where(m.Buckets(), condition)
}

func (sim *simCluster) owned(n *node) hashmode.Set {
	return sim.webBucketsWhere(func(s cluster.Slot) bool { return s.Owner == n.name })
}

func (sim *simCluster) draining(n *node) hashmode.Set {
	return sim.webBucketsWhere(func(s cluster.Slot) bool { return s.Owner != n.name && s.Names(n.name) })
}

// connect opens a connection in each of some buckets.
func (sim *simCluster) connect(buckets hashmode.Set, life time.Duration) {
	tm := sim.traffic
	for b := range buckets.All() {
		tm.mu.Lock()
		p := tm.syn("web", b)
		tm.mu.Unlock()
		p.life = life
		tm.send(p, nil)
	}
	time.Sleep(sim.timing.Lease)
}

func (sim *simCluster) takeOut(n *node) {
	sim.operator.propose(sim.leader(), cluster.Command{SetOut: &cluster.SetOut{Node: n.name, Out: true}}, map[string]string{"out " + n.name: "true"})
}

// rebalance has a node die and return, while the others get connections that last for an hour. The check
// of I3 in traffic.follow sees if one is given up. It returns a node that drains.
func (sim *simCluster) rebalance(away *node) *node {
	away.kill()
	sim.within(10*time.Second, "the others take over", func() bool { return sim.owned(away).Empty() })
	time.Sleep(sim.timing.Lease)
	sim.connect(hashmode.Range(0, webBuckets-1), time.Hour)
	away.start()
	sim.within(20*time.Second, "the node gets its share", func() bool { return sim.owned(away).Len() >= webBuckets/3 })
	time.Sleep(3 * sim.drain)
	for _, n := range sim.all() {
		if !sim.draining(n).Empty() {
			return n
		}
	}
	sim.checker.fail("P30: no node drains any more")
	return away
}

// endsAtTheLimit demands that a node's drains end after the drain time, and not before.
func (sim *simCluster) endsAtTheLimit(n *node, buckets hashmode.Set) {
	time.Sleep(sim.drain - time.Second)
	if left := sim.draining(n); !buckets.Within(left) {
		sim.checker.fail("P30: of %s, %s drains only %s before the limit", buckets, n.name, left)
	}
	sim.within(4*time.Second, "the drains end", func() bool { return sim.draining(n).Intersect(buckets).Empty() })
}

// A drain that only evens out shares has no limit. The limit begins when an operator or a failed check
// wants the flows gone, however old the drain is by then.
func TestOnlyOperatorsAndChecksLimitADrainP30(t *testing.T) {
	testenv.Smoke(t)
	for name, begin := range map[string]func(*simCluster, *node){
		"out":   (*simCluster).takeOut,
		"check": func(sim *simCluster, n *node) { sim.traffic.setServer(n, false, true) },
		"move": func(sim *simCluster, n *node) {
			sim.operator.pinAll(sim.all()[(n.i+1)%3])
		},
	} {
		t.Run(name, func(t *testing.T) {
			withServers(t, unchanged, func(sim *simCluster) {
				n := sim.rebalance(sim.followers()[0])
				old := sim.draining(n)
				begin(sim, n)
				sim.endsAtTheLimit(n, old.Minus(sim.owned(n)))
			})
		})
	}
}

// A check that fails for a moment leaves no limit behind, and neither does a restart of the agent.
func TestDrainLimitEndsWithItsCauseP30(t *testing.T) {
	testenv.Smoke(t)
	withServers(t, unchanged, func(sim *simCluster) {
		n := sim.rebalance(sim.followers()[0])
		sim.traffic.setServer(n, false, true)
		time.Sleep(time.Second)
		sim.traffic.setServer(n, false, false)
		sim.within(2*time.Second, "the node serves again", func() bool { return !sim.owned(n).Empty() })
		time.Sleep(2 * sim.drain)
		n.stop()
		n.start()
		time.Sleep(2 * sim.drain)
	})
}

// Buckets that return to their pin after a reboot are not moved by an operator.
func TestAReturnToAPinHasNoLimitP30(t *testing.T) {
	testenv.Smoke(t)
	withServers(t, unchanged, func(sim *simCluster) {
		away := sim.followers()[0]
		sim.operator.pinAll(away)
		time.Sleep(2 * sim.drain)
		sim.rebalance(away)
	})
}

// stream sends a datagram every 20 ms in each of some buckets, always from the same port. Its result
// reports whether the latest datagrams of all flows reached a node other than the given one.
func (sim *simCluster) stream(buckets hashmode.Set) (left func(*node) bool) {
	tm := sim.traffic
	flows := map[spec.Flow][]int{} // the serials
	for b := range buckets.All() {
		tm.mu.Lock()
		p := tm.syn("web", b)
		tm.mu.Unlock()
		p.flow.Protocol = spec.UDP
		sim.timers.Go(func() {
			for wait(20*time.Millisecond, sim.ended) == nil {
				tm.mu.Lock()
				tm.sent++
				p.serial = tm.sent
				flows[p.flow] = append(flows[p.flow], p.serial)
				tm.mu.Unlock()
				tm.send(p, nil)
			}
		})
	}
	time.Sleep(sim.timing.Lease)
	return func(n *node) bool {
		tm.mu.Lock()
		defer tm.mu.Unlock()
		for _, serials := range flows {
			if !slices.ContainsFunc(serials[len(serials)-3:], func(serial int) bool {
				d, got := tm.servers.datagrams[serial]
				return got && d.node != n
			}) {
				return false
			}
		}
		return true
	}
}

// UDP flows leave within a second of the failed check, and connections stay.
func TestUDPFlowsLeaveAFailedServerP31(t *testing.T) {
	testenv.Smoke(t)
	for name, c := range map[string]struct {
		onFail        string
		closed, moves bool
	}{
		"hung, move_udp": {onFail: cluster.OnFailMoveUDP, closed: false, moves: true},
		"stopped, drain": {onFail: cluster.OnFailDrain, closed: true, moves: true},
		"hung, drain":    {onFail: cluster.OnFailDrain, closed: false, moves: false},
	} {
		t.Run(name, func(t *testing.T) {
			withServers(t, func(d *cluster.Definition) { d.OnFail = c.onFail }, func(sim *simCluster) {
				n := sim.all()[sim.seed%3]
				own := sim.owned(n)
				sim.connect(own, 3*time.Second)
				left := sim.stream(own)
				sim.traffic.setServer(n, c.closed, true)
				end := time.Now().Add(2 * time.Second)
				if c.moves { // a single look may find the latest datagrams of a flow still under way
					sim.within(time.Second, "the flows move", func() bool { return left(n) })
				}
				time.Sleep(time.Until(end))
				if !c.moves && left(n) {
					sim.checker.fail("P31: the flows have moved")
				}
			})
		})
	}
}

// The new owner remembers for 10 s whose flows they are. It has to be told.
func TestUDPFlowsLeaveADrainThatIsUnderWayP31(t *testing.T) {
	testenv.Smoke(t)
	for name, closed := range map[string]bool{"the check fails": false, "the server stops, and has no check": true} {
		t.Run(name, func(t *testing.T) {
			withServers(t, func(d *cluster.Definition) { d.OnFail, d.Drain = cluster.OnFailMoveUDP, time.Hour }, func(sim *simCluster) {
				n := sim.all()[sim.seed%3]
				left := sim.stream(sim.owned(n))
				sim.takeOut(n)
				time.Sleep(2 * time.Second)
				if left(n) {
					sim.checker.fail("I3: flows have left a server that works")
				}
				sim.traffic.setServer(n, closed, !closed)
				if closed { // only a list of the flows shows that
					time.Sleep(time.Until(serverCheck{sim.traffic, n}.server().rests))
				}
				sim.within(drainLook+time.Second, "the flows move", func() bool { return left(n) })
			})
		})
	}
}

// The node has given its buckets away, so its requests end soon, whatever becomes of the other nodes.
func TestAShutdownDrainsWhileTheOtherServersFail(t *testing.T) {
	withServers(t, func(*cluster.Definition) {}, func(sim *simCluster) {
		n := sim.followers()[0]
		sim.connect(sim.owned(n), 1500*time.Millisecond)
		sim.checker.setBound("no server is left", 0)
		sim.after(sim.timing.Lease, func() {
			for _, other := range sim.all() {
				sim.traffic.setServer(other, false, other != n)
			}
		})
		n.shutDown()
		for _, other := range sim.all() {
			sim.traffic.setServer(other, false, false)
		}
		n.start()
	})
}

// drainLook is how often a node looks at the flows of a drain.
const drainLook = 1100 * time.Millisecond

// The new owner's questions are slow. They are about datagrams that the former owner has answered, and
// arrive after it has given up their flows.
func TestDatagramsThatWaitAreNotAnsweredTwiceP31(t *testing.T) {
	testenv.Smoke(t)
	withServers(t, func(d *cluster.Definition) { d.OnFail = cluster.OnFailMoveUDP }, func(sim *simCluster) {
		n, next := sim.followers()[0], sim.followers()[1]
		sim.connect(sim.owned(n), 3*time.Second) // so the drains go on
		left := sim.stream(sim.owned(n))
		sim.network.change(next.i, n.i, func(l *link) { l.slow = 230 * time.Millisecond })
		sim.traffic.setServer(n, false, true)
		sim.within(2*time.Second, "the flows move", func() bool { return left(n) })
		time.Sleep(time.Second)
	})
}

func whenIdle(d *cluster.Definition) { d.MoveWhen = cluster.MoveWhenIdle }

// Sessions keep their buckets through out and in, also those that begin while a bucket is handed over.
func TestSessionsKeepTheirBucketsP32(t *testing.T) {
	testenv.Smoke(t)
	// A bucket moves with its sessions when the drain time is over. Sessions that follow each other must not last so long.
	const drain = time.Minute
	define := func(d *cluster.Definition) {
		whenIdle(d)
		d.Drain = drain
	}
	withServers(t, define, func(sim *simCluster) {
		tm := sim.traffic
		tm.mu.Lock()
		tm.servers.sessions = true
		tm.mu.Unlock()
		for _, n := range sim.all() {
			sim.connect(hashmode.Range(0, webBuckets/2), 1500*time.Millisecond)
			sim.takeOut(n)
			sim.within(drain-time.Second, "the node drains before its limit", func() bool { return sim.owned(n).Union(sim.draining(n)).Empty() })
			sim.operator.restore(n)
			sim.within(time.Minute, "the node gets its share", func() bool { return sim.owned(n).Len() >= webBuckets/3 })
		}
		tm.mu.Lock()
		defer tm.mu.Unlock()
		if tm.servers.data == 0 {
			sim.checker.fail("no data connection was opened")
		}
	})
}

// Two nodes swap buckets, and clients connect at the last moment. Each takes its bucket back, and needs the other's
// release for that.
func TestNodesThatTakeBackDoNotWaitForEachOtherP32(t *testing.T) {
	testenv.Smoke(t)
	withServers(t, whenIdle, func(sim *simCluster) {
		a, b := sim.all()[0], sim.all()[1]
		sim.checker.setBound("swaps", 2*sim.timing.Lease)
		for range 12 {
			sim.settle("a swap", time.Minute)
			sim.moveOne(a, b) // b has one too many then, and gives one to a
			time.Sleep(2 * time.Second)
			a, b = b, a
		}
	})
}

// A bucket with a session moves when the drain time is over, and at once if the server fails.
func TestBusyBucketsMoveAtTheLimitP32(t *testing.T) {
	testenv.Smoke(t)
	withServers(t, whenIdle, func(sim *simCluster) {
		n, ill := sim.all()[0], sim.all()[1]
		own := sim.owned(n)
		sim.connect(hashmode.Range(0, webBuckets-1), time.Hour)
		sim.takeOut(n)
		time.Sleep(sim.drain - time.Second)
		if left := sim.owned(n); !left.Equal(own) {
			sim.checker.fail("P32: %s has %s of %s before the limit", n.name, left, own)
		}
		sim.within(5*time.Second, "the node drains", func() bool { return sim.owned(n).Union(sim.draining(n)).Empty() })
		sim.traffic.setServer(ill, true, true)
		sim.within(time.Second, "a failed server loses its buckets", func() bool { return sim.owned(ill).Empty() })
	})
}

// Random faults, with servers that fail meanwhile.
func TestRandomFaultsWithServersThatFail(t *testing.T) {
	rounds := 2
	if !testing.Short() {
		rounds = 12
	}
	withServers(t, withChecks, func(sim *simCluster) {
		sim.timers.Go(sim.traffic.run)
		for range rounds {
			n := sim.pickNode()
			sim.after(sim.faultRandom.upTo(5*time.Second), func() {
				sim.traffic.setServer(n, sim.random.chance(0.5), true)
				sim.after(sim.random.upTo(2*sim.drain), func() { sim.traffic.setServer(n, false, false) })
			})
			if !sim.severalFaults() {
				return
			}
		}
	})
}

// Each move makes the new owner ask about flows for another lease (rule P24). The checker takes all that
// time for one gap, although the clients are served.
func TestABucketThatKeepsMovingIsServed(t *testing.T) {
	o := bubble(t, setting{seed: 1, nodes: 3, lease: time.Second}, func(sim *simCluster) {
		if !sim.startCluster() {
			return
		}
		sim.checker.setBound("moves", time.Minute)
		for move := range 5 {
			to := sim.all()[move%3]
			sim.operator.propose(sim.leader(), cluster.Command{Pin: &cluster.Pin{Service: "web", Buckets: "0", Node: to.name}}, map[string]string{"pin 0": to.name})
			time.Sleep(slack)
			sim.traffic.mu.Lock()
			syn := sim.traffic.syn("web", 0)
			sim.traffic.mu.Unlock()
			syn.life = 5 * sim.timing.Lease // a random one might end before the test looks
			sim.traffic.send(syn, nil)
			time.Sleep(sim.timing.Lease/2 + 50*time.Millisecond) // the longest way of a packet
			sim.traffic.mu.Lock()
			_, served := sim.traffic.table(to).flows[syn.flow]
			sim.traffic.mu.Unlock()
			if !served {
				sim.checker.fail("%s does not serve a connection after move %d", to.name, move)
			}
		}
		sim.settle("the moves", time.Minute)
	})
	o.report(t)
	if gap := o.worst["moves"]; gap < 3*o.lease {
		t.Errorf("the checker saw a gap of only %v: oneFault needs no allowance for commands", gap)
	}
}
