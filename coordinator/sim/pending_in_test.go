package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"earshot/coordinator/api"
	"earshot/hashmode"
	"earshot/internal/devtools/testenv"
	"earshot/raftstore/cluster"
)

// inBound is how long clients may wait after `earshot in` on a node that is left alone.
const inBound = 3 * time.Second

// wish is `earshot in` or `earshot out` on a node, for itself.
func (w *world) wish(n *node, out bool) error {
	_, err := tell[struct{}](n, "/v1/wish", api.WishRequest{Out: out})
	w.log.fault("operator: out %v on %s: %v", out, n.name, err)
	if err == nil {
		w.operator.expectOut(n, wanted{acked: fmt.Sprint(out)})
	}
	return err
}

func (o *operator) expectOut(n *node, want wanted) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.wants["out "+n.name] = &want
}

func (w *world) comeIn(n *node) {
	err := w.wish(n, false)
	if err != nil {
		w.checker.fail("in on %s: %v", n.name, err)
	}
}

// leaveAlone takes a node out, and the power of all others away.
func (w *world) leaveAlone(n *node) (powerOn func()) {
	w.checker.expect("a node is out, and the others lose power", 0)
	w.setOut(n, true)
	w.drained(n)
	time.Sleep(time.Second) // the leader may pass its vote on
	return w.onEach(w.allBut(n), reboot)
}

// comeInAndServe counts the bound from the start of the command.
func (w *world) comeInAndServe(n *node) {
	began := time.Now()
	w.comeIn(n)
	w.awaitLastNode(inBound-time.Since(began), n)
}

func (w *world) statusOf(n *node) api.Status {
	s, err := tell[api.Status](n, "/v1/status", nil)
	if err != nil {
		w.checker.fail("status of %s: %v", n.name, err)
	}
	return s
}

func (w *world) wantText(what, text, part string, has bool) {
	if strings.Contains(text, part) != has {
		w.checker.fail("%s has %q: %v, in %q", what, part, !has, text)
	}
}

// wantOut demands that the log comes to have the node out or in, and keeps it so.
func (w *world) wantOut(n *node, out bool) {
	w.checker.expect("the others are back", 0)
	w.comeToRest()
	time.Sleep(5 * time.Second)
	store := n.running().store
	if is := store.State().Nodes[n.name].Out; is != out || store.PendingIn() {
		w.checker.fail("%s is out: %v, with a pending in: %v", n.name, is, store.PendingIn())
	}
	if serves := w.serves(n)&everything != 0; serves == out {
		w.checker.fail("%s is out: %v, and serves: %v", n.name, out, serves)
	}
}

// sitesOfAClaim plays a script on all kinds of cluster in which a node may serve alone.
func sitesOfAClaim(t *testing.T, play func(w *world)) {
	t.Helper()
	for _, s := range []setting{{nodes: 2}, {nodes: 3, lastNode: true, joined: true}} {
		for _, unicast := range testenv.Repeats(false, true) {
			s.clients, s.unicast = true, unicast
			t.Run(fmt.Sprintf("%d nodes, unicast %v", s.nodes, unicast), func(t *testing.T) { surviving(t, s, play) })
		}
	}
}

// Without a grace, a connection ends if the log lacks its bucket for a moment.
func TestInEndsTheOutageOfANodeThatIsLeftS24(t *testing.T) {
	for _, s := range []setting{
		{nodes: 2}, {nodes: 2, unicast: true, joined: true}, {nodes: 2, grace: -1},
		{nodes: 3, lastNode: true, grace: -1}, {nodes: 5, lastNode: true, unicast: true}, {nodes: 3, lastNode: true, one: true, fencedDB: true},
	} {
		s.clients = true
		for _, leads := range testenv.Repeats(false, true) {
			t.Run(fmt.Sprintf("%d nodes, unicast %v, grace %v, leads %v", s.nodes, s.unicast, s.grace, leads), func(t *testing.T) {
				surviving(t, s, func(w *world) {
					n := map[bool]*node{true: w.leader(), false: w.followers()[0]}[leads]
					powerOn := w.leaveAlone(n)
					time.Sleep(2 * inBound)
					w.wantServes("while it is out", n, 0)
					said := strings.Join(w.statusOf(n).Warnings, "\n")
					w.wantText("the status", said, "`earshot in", true)
					w.wantText("the status", said, "recover", false)

					w.comeInAndServe(n)
					if w.serves(n)&roleBuckets != 0 {
						w.checker.fail("%s serves a service with fence", n.name)
					}
					time.Sleep(time.Second)
					w.connect(hashmode.Range(0, webBuckets-1), 4*time.Second) // the checker of I3 follows them
					powerOn()
					w.staysServed(5 * time.Second)
					w.wantOut(n, false)
				})
			})
		}
	}
}

// The command begins while the node still takes the dead one for its leader.
func TestInRightAfterTheDeathS24(t *testing.T) {
	sitesOfAClaim(t, func(w *world) {
		n := w.followers()[0]
		powerOn := w.leaveAlone(n)
		w.comeInAndServe(n)
		w.comeIn(n) // a second one does no harm
		w.awaitLastNode(0, n)
		powerOn()
		w.wantOut(n, false)
	})
}

func TestInOnOneOfTheLastTwoS23S24(t *testing.T) {
	surviving(t, setting{nodes: 3, one: true, clients: true}, func(w *world) {
		voter, other, off, ok := w.shrink()
		if !ok {
			return
		}
		w.checker.expect("one of the last two is out, and the other one dies", 0)
		w.setOut(other, true)
		w.drained(other)
		powerOn := reboot(w, voter, 0)
		w.comeInAndServe(other)
		if w.serves(other)&dbBucket != 0 {
			w.checker.fail("a claim has made %s the active node", other.name)
		}
		powerOn()
		off.start()
		w.wantOut(other, false)
	})
}

// The checker of I8 follows the role.
func TestInGivesOneOfTwoTheRoleS24O12(t *testing.T) {
	for name, s := range map[string]setting{"by its check": {}, "by earshot": {asInit: true}, "by the hook": {seed: 3, dbGrace: time.Second}} {
		s.nodes, s.one, s.clients = 2, true, true
		t.Run(name, func(t *testing.T) {
			surviving(t, s, func(w *world) {
				n := w.followers()[0]
				powerOn := w.leaveAlone(n)
				w.comeInAndServe(n)
				active := func() bool { return w.serves(n)&dbBucket != 0 }
				w.within(inBound, "it is active", active)
				time.Sleep(time.Second)
				powerOn()
				w.wantOut(n, false)
				if !active() {
					w.checker.fail("%s has lost the role", n.name)
				}
			})
		})
	}
}

func TestInIsRefusedWhereItWouldServeNobodyS24(t *testing.T) {
	for want, s := range map[string]setting{
		"quorum_loss: fence":           {nodes: 2},
		"lacks quorum_loss: last_node": {nodes: 3, quorumLoss: cluster.QuorumLossSurvive},
	} {
		s.lease = 300 * time.Millisecond
		bubble(t, s, func(w *world) {
			w.startCluster()
			n := w.followers()[0]
			powerOn := w.leaveAlone(n)
			time.Sleep(15 * time.Second)
			began := time.Now()
			w.wantText("the refusal", fmt.Sprint(w.wish(n, false)), want, true)
			if took := time.Since(began); took > 2*time.Second {
				w.checker.fail("the refusal took %v", took)
			}
			w.wantText("the status", strings.Join(w.statusOf(n).Warnings, ""), "serve alone", false)
			powerOn()
			w.wantOut(n, true)
		}).report(t)
	}
}

// Such a node could not tell whether its peer serves.
func TestInIsRefusedOnANodeThatNeverHeardItsPeerS7S24(t *testing.T) {
	surviving(t, setting{nodes: 2}, func(w *world) {
		n := w.followers()[0]
		w.checker.expect("the switch isolates the nodes", 0)
		heal := w.isolate(n, w.leader(), false)
		w.within(time.Minute, "it is not armed", func() bool { return !n.running().store.Armed() })
		powerOn := w.leaveAlone(n)
		w.wantText("the refusal", fmt.Sprint(w.wish(n, false)), "did not hear its peers", true)
		heal()
		powerOn()
		w.wantOut(n, true)
	})
}

func TestWithoutAQuorumANodeBringsOnlyItselfInS24(t *testing.T) {
	surviving(t, setting{nodes: 5, lastNode: true, clients: true}, func(w *world) {
		n, other := w.followers()[0], w.followers()[1]
		w.checker.expect("two nodes are out, and the others lose power", 0)
		w.setOut(n, true)
		w.setOut(other, true)
		w.comeToRest()
		powerOn := w.onEach(w.allBut(n, other), reboot)
		_, err := tell[struct{}](other, "/v1/wish", api.WishRequest{Node: n.name})
		w.wantText("the refusal", fmt.Sprint(err), "can only bring itself in", true)
		w.comeInAndServe(n)
		w.comeIn(other) // it stands by
		time.Sleep(inBound)
		w.wantServes("beside the last node", other, 0)
		powerOn()
		w.wantOut(n, false)
		w.wantOut(other, false)
	})
}

func TestInOutlastsARestartAndARebootS24I5(t *testing.T) {
	sitesOfAClaim(t, func(w *world) {
		n := w.followers()[0]
		powerOn := w.leaveAlone(n)
		w.comeIn(n)
		for _, ends := range []func(){func() { reboot(w, n, 0) }, n.stop, n.kill} {
			ends()
			n.start()
			time.Sleep(inBound + time.Second)
			w.awaitLastNode(0, n)
		}
		reboot(w, n, 0)
		powerOn()
		time.Sleep(10 * time.Second)
		n.start()
		w.wantOut(n, false)
	})
}

// Only a quorum can promise that no client comes. The next `out` must also hold when the node is alone again.
func TestOutAfterSuchAnInS24(t *testing.T) {
	sitesOfAClaim(t, func(w *world) {
		n := w.followers()[0]
		powerOn := w.leaveAlone(n)
		w.comeInAndServe(n)
		w.wantText("out", fmt.Sprint(w.wish(n, true)), "nothing can be changed", true)
		w.awaitLastNode(0, n)
		powerOn()
		w.wantOut(n, false)

		powerOn = w.leaveAlone(n)
		reboot(w, n, 0)()
		time.Sleep(2 * inBound)
		w.wantServes("after a later out", n, 0)
		powerOn()
		w.wantOut(n, true)
	})
}

// cutOffAndIn has the operator take a node whose port is blocked for the last one.
func (w *world) cutOffAndIn(n *node) (open func()) {
	w.checker.expect("a node is out, and its port is blocked", 0)
	w.setOut(n, true)
	w.drained(n)
	open = w.onEach([]*node{n}, late(wrongVLAN))
	w.comeIn(n)
	w.within(inBound, "it claims", n.kernel.answersAll)
	return open
}

func TestInOnANodeThatWasOnlyCutOffS24(t *testing.T) {
	sitesOfAClaim(t, func(w *world) {
		n := w.followers()[0]
		open := w.cutOffAndIn(n)
		time.Sleep(time.Second)
		w.connect(hashmode.Range(0, webBuckets-1), 4*time.Second) // the checker of I3 follows them
		open()
		w.wantOut(n, false)
	})
}

// The second `out` changes no state, so only the log shows it. That is long, and reaches the node in several parts.
func TestALaterOutOfTheMajorityWinsS24(t *testing.T) {
	for _, inBetween := range []bool{false, true} {
		sitesOfAClaim(t, func(w *world) {
			n := w.followers()[0]
			open := w.cutOffAndIn(n)
			w.within(time.Minute, "a leader", func() bool { return w.leader() != nil })
			for range 300 {
				w.setOut(w.leader(), false)
			}
			if inBetween {
				w.setOut(n, false)
			}
			w.setOut(n, true)
			open()
			w.wantOut(n, true)
		})
	}
}

// The node was off during the second `out`, so the order of the two commands is not known.
func TestAnOutThatTheNodeHasMissedEndsItsClaimS24(t *testing.T) {
	sitesOfAClaim(t, func(w *world) {
		n := w.followers()[0]
		w.checker.expect("a node is out and off", 0)
		w.setOut(n, true)
		w.drained(n)
		reboot(w, n, 0)
		time.Sleep(time.Second)
		w.setOut(n, true)
		powerOn := w.onEach(w.allBut(n), reboot)
		n.start()
		time.Sleep(time.Second)
		w.comeInAndServe(n)
		w.operator.expectOut(n, wanted{acked: "true"})
		powerOn()
		w.within(10*time.Second, "the others serve", func() bool { return w.serves(n) == 0 && w.checker.findGaps() == 0 })
		w.wantOut(n, true)
	})
}

// Until TCP passes, the leader must not commit a claim that would leave the node without a bucket.
func TestTheVoterReturnsWithoutTCPAfterSuchAnInS24(t *testing.T) {
	surviving(t, setting{nodes: 2, clients: true, grace: -1}, func(w *world) {
		n := w.followers()[0]
		powerOn := w.leaveAlone(n)
		w.comeInAndServe(n)
		time.Sleep(time.Second)
		connect := cutOff(w, n, 0)
		powerOn()
		w.connect(hashmode.Range(0, webBuckets-1), 12*time.Second)
		w.staysServed(5 * time.Second)
		voter := w.allBut(n)[0]
		if voter.running().store.State().Nodes[voter.name].Failed {
			w.checker.fail("the log has the claim of %s, which is out", n.name)
		}
		connect()
		w.staysServed(5 * time.Second)
		w.wantOut(n, false)
	})
}

// shortConnections opens a connection in each bucket, and has its client end it. That takes a lease.
func (w *world) shortConnections() {
	var all []packet
	for b := range hashmode.Range(0, webBuckets-1).All() {
		w.traffic.mu.Lock()
		all = append(all, w.traffic.syn("web", b))
		w.traffic.mu.Unlock()
	}
	for _, ends := range []bool{false, true} {
		for _, p := range all {
			p.ends = ends
			w.traffic.send(p, nil)
		}
		time.Sleep(w.timing.Lease / 2)
	}
}

// A node that is out must overhear the clients as well as any other.
func TestAnIsolatedNodeDoesNotClaimAfterInL2S24(t *testing.T) {
	surviving(t, setting{nodes: 3, lastNode: true, clients: true}, func(w *world) {
		n := w.followers()[0]
		w.checker.expect("a node is out and isolated", 0)
		w.setOut(n, true)
		w.drained(n)
		time.Sleep(time.Second)
		heal := w.onEach(w.allBut(n), func(w *world, other *node, _ time.Duration) func() { return w.isolate(n, other, true) })
		for i := range 20 {
			w.shortConnections()
			if i == 8 {
				w.comeIn(n)
			}
			if n.kernel.answersAll() {
				w.checker.fail("%s claims", n.name)
			}
		}
		heal()
		w.wantOut(n, false)
	})
}

// faultsAfterAnIn is a step of the random schedules: faults and commands meet a node that was brought in while alone.
func (w *world) faultsAfterAnIn() bool {
	w.checker.expect("rest", 0)
	if !w.comeToRest() {
		return false
	}
	n := w.pickNode()
	w.setOut(n, true)
	time.Sleep(4 * w.timing.Lease)
	w.checker.expectSeveral("a node is out, and the others are gone")
	w.burst.Store(true)
	w.excuse(severalAtOnce)
	for _, other := range w.allBut(n) {
		w.begin(fault{name: "power lost", do: reboot}, other, 8*w.timing.Lease+w.faultRandom.upTo(12*w.timing.Lease))
	}
	if n.running() != nil {
		_ = w.wish(n, false) // a witness refuses
		// The burst may take the only disk that has the command. An `out` in it is acknowledged later, and must hold.
		w.operator.expectOut(n, wanted{acked: "false", maybe: []string{"true"}})
	}
	time.Sleep(w.faultRandom.upTo(14 * w.timing.Lease))
	return w.severalFaults()
}
