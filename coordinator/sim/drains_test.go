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
func withServers(t *testing.T, define func(*cluster.Definition), play func(w *world)) {
	t.Helper()
	seeds := []uint64{1, 5, 9} // those of runs with clients
	if testing.Short() {
		seeds = seeds[:1]
	}
	for _, seed := range seeds {
		o := bubble(t, setting{seed: seed, nodes: 3, lease: 300 * time.Millisecond}, func(w *world) {
			w.traffic.servers.define, w.sendsPackets, w.drain = define, false, 4*time.Second
			if w.startCluster() {
				w.sendsPackets = true // a SYN at the worst moment of each move
				time.Sleep(12 * w.timing.Lease)
				play(w)
			}
		})
		if o.violation != "" {
			t.Fatalf("seed %d: %s\n%s", seed, o.violation, o.story)
		}
	}
}

func unchanged(*cluster.Definition) {}

// within demands that something becomes true.
func (w *world) within(limit time.Duration, what string, done func() bool) {
	for end := time.Now().Add(limit); !done() && w.checker.ok(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			w.checker.fail("not within %v: %s", limit, what)
		}
	}
}

// webBucketsWhere are the buckets of the service web for whose slots a condition holds.
func (w *world) webBucketsWhere(condition func(cluster.Slot) bool) hashmode.Set {
	w.within(time.Minute, "a leader", func() bool { return w.leader() != nil })
	if w.leader() == nil {
		return hashmode.Set{}
	}
	m := w.leader().running().store.State().Services["web"].Map
	return m.Where(m.Buckets(), condition)
}

func (w *world) owned(n *node) hashmode.Set {
	return w.webBucketsWhere(func(s cluster.Slot) bool { return s.Owner == n.name })
}

func (w *world) draining(n *node) hashmode.Set {
	return w.webBucketsWhere(func(s cluster.Slot) bool { return s.Owner != n.name && s.Names(n.name) })
}

// connect opens a connection in each of some buckets.
func (w *world) connect(buckets hashmode.Set, life time.Duration) {
	v := w.traffic
	for b := range buckets.All() {
		v.mu.Lock()
		p := v.syn("web", b)
		v.mu.Unlock()
		p.life = life
		v.send(p, nil)
	}
	time.Sleep(w.timing.Lease)
}

func (w *world) takeOut(n *node) {
	w.operator.propose(w.leader(), cluster.Command{SetOut: &cluster.SetOut{Node: n.name, Out: true}}, map[string]string{"out " + n.name: "true"})
}

// rebalance has a node die and return, while the others get connections that last for an hour. The check
// of I3 in traffic.follow sees if one is given up. It returns a node that drains.
func (w *world) rebalance(away *node) *node {
	away.kill()
	w.within(10*time.Second, "the others take over", func() bool { return w.owned(away).Empty() })
	time.Sleep(w.timing.Lease)
	w.connect(hashmode.Range(0, webBuckets-1), time.Hour)
	away.start()
	w.within(20*time.Second, "the node gets its share", func() bool { return w.owned(away).Len() >= webBuckets/3 })
	time.Sleep(3 * w.drain)
	for _, n := range w.all() {
		if !w.draining(n).Empty() {
			return n
		}
	}
	w.checker.fail("P30: no node drains any more")
	return away
}

// endsAtTheLimit demands that a node's drains end after the drain time, and not before.
func (w *world) endsAtTheLimit(n *node, buckets hashmode.Set) {
	time.Sleep(w.drain - time.Second)
	if left := w.draining(n); !buckets.Within(left) {
		w.checker.fail("P30: of %s, %s drains only %s before the limit", buckets, n.name, left)
	}
	w.within(4*time.Second, "the drains end", func() bool { return w.draining(n).Intersect(buckets).Empty() })
}

// A drain that only evens out shares has no limit. The limit begins when an operator or a failed check
// wants the flows gone, however old the drain is by then.
func TestOnlyOperatorsAndChecksLimitADrainP30(t *testing.T) {
	testenv.Smoke(t)
	for name, begin := range map[string]func(*world, *node){
		"out":   (*world).takeOut,
		"check": func(w *world, n *node) { w.traffic.setServer(n, false, true) },
		"move": func(w *world, n *node) {
			w.operator.pinAll(w.all()[(n.i+1)%3])
		},
	} {
		t.Run(name, func(t *testing.T) {
			withServers(t, unchanged, func(w *world) {
				n := w.rebalance(w.followers()[0])
				old := w.draining(n)
				begin(w, n)
				w.endsAtTheLimit(n, old.Minus(w.owned(n)))
			})
		})
	}
}

// A check that fails for a moment leaves no limit behind, and neither does a restart of the agent.
func TestALimitEndsWithItsCauseP30(t *testing.T) {
	testenv.Smoke(t)
	withServers(t, unchanged, func(w *world) {
		n := w.rebalance(w.followers()[0])
		w.traffic.setServer(n, false, true)
		time.Sleep(time.Second)
		w.traffic.setServer(n, false, false)
		w.within(2*time.Second, "the node serves again", func() bool { return !w.owned(n).Empty() })
		time.Sleep(2 * w.drain)
		n.stop()
		n.start()
		time.Sleep(2 * w.drain)
	})
}

// Buckets that return to their pin after a reboot are not moved by an operator.
func TestAReturnToAPinHasNoLimitP30(t *testing.T) {
	testenv.Smoke(t)
	withServers(t, unchanged, func(w *world) {
		away := w.followers()[0]
		w.operator.pinAll(away)
		time.Sleep(2 * w.drain)
		w.rebalance(away)
	})
}

// stream sends a datagram every 20 ms in each of some buckets, always from the same port. Its result
// reports whether the latest datagrams of all flows reached a node other than the given one.
func (w *world) stream(buckets hashmode.Set) (left func(*node) bool) {
	v := w.traffic
	flows := map[spec.Flow][]int{} // the serials
	for b := range buckets.All() {
		v.mu.Lock()
		p := v.syn("web", b)
		v.mu.Unlock()
		p.flow.Protocol = spec.UDP
		w.timers.Go(func() {
			for wait(20*time.Millisecond, w.ended) == nil {
				v.mu.Lock()
				v.sent++
				p.serial = v.sent
				flows[p.flow] = append(flows[p.flow], p.serial)
				v.mu.Unlock()
				v.send(p, nil)
			}
		})
	}
	time.Sleep(w.timing.Lease)
	return func(n *node) bool {
		v.mu.Lock()
		defer v.mu.Unlock()
		for _, serials := range flows {
			if !slices.ContainsFunc(serials[len(serials)-3:], func(serial int) bool {
				d, got := v.servers.datagrams[serial]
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
		"hung, move_udp": {cluster.OnFailMoveUDP, false, true},
		"stopped, drain": {cluster.OnFailDrain, true, true},
		"hung, drain":    {cluster.OnFailDrain, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			withServers(t, func(d *cluster.Definition) { d.OnFail = c.onFail }, func(w *world) {
				n := w.all()[w.seed%3]
				own := w.owned(n)
				w.connect(own, 3*time.Second)
				left := w.stream(own)
				w.traffic.setServer(n, c.closed, true)
				end := time.Now().Add(2 * time.Second)
				if c.moves { // a single look may find the latest datagrams of a flow still under way
					w.within(time.Second, "the flows move", func() bool { return left(n) })
				}
				time.Sleep(time.Until(end))
				if !c.moves && left(n) {
					w.checker.fail("P31: the flows have moved")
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
			withServers(t, func(d *cluster.Definition) { d.OnFail, d.Drain = cluster.OnFailMoveUDP, time.Hour }, func(w *world) {
				n := w.all()[w.seed%3]
				left := w.stream(w.owned(n))
				w.takeOut(n)
				time.Sleep(2 * time.Second)
				if left(n) {
					w.checker.fail("I3: flows have left a server that works")
				}
				w.traffic.setServer(n, closed, !closed)
				if closed { // only a list of the flows shows that
					time.Sleep(time.Until(serverCheck{w.traffic, n}.server().rests))
				}
				w.within(drainLook+time.Second, "the flows move", func() bool { return left(n) })
			})
		})
	}
}

// The node has given its buckets away, so its requests end soon, whatever becomes of the other nodes.
func TestAShutdownDrainsWhileTheOtherServersFail(t *testing.T) {
	withServers(t, func(*cluster.Definition) {}, func(w *world) {
		n := w.followers()[0]
		w.connect(w.owned(n), 1500*time.Millisecond)
		w.checker.expect("no server is left", 0)
		w.after(w.timing.Lease, func() {
			for _, other := range w.all() {
				w.traffic.setServer(other, false, other != n)
			}
		})
		n.shutDown()
		for _, other := range w.all() {
			w.traffic.setServer(other, false, false)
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
	withServers(t, func(d *cluster.Definition) { d.OnFail = cluster.OnFailMoveUDP }, func(w *world) {
		n, next := w.followers()[0], w.followers()[1]
		w.connect(w.owned(n), 3*time.Second) // so the drains go on
		left := w.stream(w.owned(n))
		w.network.change(next.i, n.i, func(l *link) { l.slow = 230 * time.Millisecond })
		w.traffic.setServer(n, false, true)
		w.within(2*time.Second, "the flows move", func() bool { return left(n) })
		time.Sleep(time.Second)
	})
}

func whenIdle(d *cluster.Definition) { d.MoveWhen = cluster.MoveWhenIdle }

// Sessions keep their buckets through out and in, also those that begin while a bucket is handed over.
func TestSessionsKeepTheirBucketsP32(t *testing.T) {
	testenv.Smoke(t)
	withServers(t, whenIdle, func(w *world) {
		v := w.traffic
		v.mu.Lock()
		v.servers.sessions = true
		v.mu.Unlock()
		for _, n := range w.all() {
			w.connect(hashmode.Range(0, webBuckets/2), 1500*time.Millisecond)
			w.takeOut(n)
			w.within(3*w.drain, "the node drains", func() bool { return w.owned(n).Union(w.draining(n)).Empty() })
			w.operator.restore(n)
			w.within(time.Minute, "the node gets its share", func() bool { return w.owned(n).Len() >= webBuckets/3 })
		}
		v.mu.Lock()
		defer v.mu.Unlock()
		if v.servers.data == 0 {
			w.checker.fail("no data connection was opened")
		}
	})
}

// Two nodes swap buckets, and clients connect at the last moment. Each takes its bucket back, and needs the other's
// release for that.
func TestNodesThatTakeBackDoNotWaitForEachOtherP32(t *testing.T) {
	testenv.Smoke(t)
	withServers(t, whenIdle, func(w *world) {
		a, b := w.all()[0], w.all()[1]
		w.checker.expect("swaps", 2*w.timing.Lease)
		for range 12 {
			w.settle("a swap", time.Minute)
			w.moveOne(a, b) // b has one too many then, and gives one to a
			time.Sleep(2 * time.Second)
			a, b = b, a
		}
	})
}

// A bucket with a session moves when the drain time is over, and at once if the server fails.
func TestBusyBucketsMoveAtTheLimitP32(t *testing.T) {
	testenv.Smoke(t)
	withServers(t, whenIdle, func(w *world) {
		n, ill := w.all()[0], w.all()[1]
		own := w.owned(n)
		w.connect(hashmode.Range(0, webBuckets-1), time.Hour)
		w.takeOut(n)
		time.Sleep(w.drain - time.Second)
		if left := w.owned(n); !left.Equal(own) {
			w.checker.fail("P32: %s has %s of %s before the limit", n.name, left, own)
		}
		w.within(5*time.Second, "the node drains", func() bool { return w.owned(n).Union(w.draining(n)).Empty() })
		w.traffic.setServer(ill, true, true)
		w.within(time.Second, "a failed server loses its buckets", func() bool { return w.owned(ill).Empty() })
	})
}

// Random faults, with servers that fail meanwhile.
func TestRandomFaultsWithServersThatFail(t *testing.T) {
	rounds := 2
	if !testing.Short() {
		rounds = 12
	}
	withServers(t, withChecks, func(w *world) {
		w.timers.Go(w.traffic.run)
		for range rounds {
			n := w.pickNode()
			w.after(w.faultRandom.upTo(5*time.Second), func() {
				w.traffic.setServer(n, w.random.chance(0.5), true)
				w.after(w.random.upTo(2*w.drain), func() { w.traffic.setServer(n, false, false) })
			})
			if !w.severalFaults() {
				return
			}
		}
	})
}

// Each move makes the new owner ask about flows for another lease (rule P24). The checker takes all that
// time for one gap, although the clients are served.
func TestABucketThatKeepsMovingIsServed(t *testing.T) {
	o := bubble(t, setting{seed: 1, nodes: 3, lease: time.Second}, func(w *world) {
		if !w.startCluster() {
			return
		}
		w.checker.expect("moves", time.Minute)
		for move := range 5 {
			to := w.all()[move%3]
			w.operator.propose(w.leader(), cluster.Command{Pin: &cluster.Pin{Service: "web", Buckets: "0", Node: to.name}}, map[string]string{"pin 0": to.name})
			time.Sleep(slack)
			w.traffic.mu.Lock()
			syn := w.traffic.syn("web", 0)
			w.traffic.mu.Unlock()
			syn.life = 5 * w.timing.Lease // a random one might end before the test looks
			w.traffic.send(syn, nil)
			time.Sleep(w.timing.Lease/2 + 50*time.Millisecond) // the longest way of a packet
			w.traffic.mu.Lock()
			_, served := w.traffic.table(to).flows[syn.flow]
			w.traffic.mu.Unlock()
			if !served {
				w.checker.fail("%s does not serve a connection after move %d", to.name, move)
			}
		}
		w.settle("the moves", time.Minute)
	})
	o.report(t)
	if gap := o.worst["moves"]; gap < 3*o.lease {
		t.Errorf("the checker saw a gap of only %v: oneFault needs no allowance for commands", gap)
	}
}
