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
func (sim *simCluster) wish(n *node, out bool) error {
	_, err := tell[struct{}](n, "/v1/wish", api.WishRequest{Out: out})
	sim.log.fault("operator: out %v on %s: %v", out, n.name, err)
	if err == nil {
		sim.operator.allowOut(n, allowedValues{acked: fmt.Sprint(out)})
	}
	return err
}

func (o *operator) allowOut(n *node, want allowedValues) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.wants["out "+n.name] = &want
}

func (sim *simCluster) comeIn(n *node) {
	err := sim.wish(n, false)
	if err != nil {
		sim.checker.fail("in on %s: %v", n.name, err)
	}
}

// leaveAlone takes a node out, and the power of all others away.
func (sim *simCluster) leaveAlone(n *node) (powerOn func()) {
	sim.checker.setBound("a node is out, and the others lose power", 0)
	sim.setOut(n, true)
	sim.drained(n)
	time.Sleep(time.Second) // the leader may pass its vote on
	return sim.onEach(sim.allBut(n), reboot)
}

// comeInAndServe counts the bound from the start of the command.
func (sim *simCluster) comeInAndServe(n *node) {
	began := time.Now()
	sim.comeIn(n)
	sim.awaitLastNode(inBound-time.Since(began), n)
}

func (sim *simCluster) statusOf(n *node) api.Status {
	s, err := tell[api.Status](n, "/v1/status", nil)
	if err != nil {
		sim.checker.fail("status of %s: %v", n.name, err)
	}
	return s
}

func (sim *simCluster) assertText(what, text, part string, has bool) {
	if strings.Contains(text, part) != has {
		sim.checker.fail("%s has %q: %v, in %q", what, part, !has, text)
	}
}

// assertOut demands that the log comes to have the node out or in, and keeps it so.
func (sim *simCluster) assertOut(n *node, out bool) {
	sim.checker.setBound("the others are back", 0)
	sim.comeToRest()
	time.Sleep(5 * time.Second)
	store := n.running().store
	if is := store.State().Nodes[n.name].Out; is != out || store.PendingIn() {
		sim.checker.fail("%s is out: %v, with a pending in: %v", n.name, is, store.PendingIn())
	}
	if serves := sim.serves(n)&everything != 0; serves == out {
		sim.checker.fail("%s is out: %v, and serves: %v", n.name, out, serves)
	}
}

// sitesOfAClaim plays a script on all kinds of cluster in which a node may serve alone.
func sitesOfAClaim(t *testing.T, play func(sim *simCluster)) {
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
				surviving(t, s, func(sim *simCluster) {
					n := map[bool]*node{true: sim.leader(), false: sim.followers()[0]}[leads]
					powerOn := sim.leaveAlone(n)
					time.Sleep(2 * inBound)
					sim.assertServes("while it is out", n, 0)
					said := strings.Join(sim.statusOf(n).Warnings, "\n")
					sim.assertText("the status", said, "`earshot in", true)
					sim.assertText("the status", said, "recover", false)

					sim.comeInAndServe(n)
					if sim.serves(n)&roleBuckets != 0 {
						sim.checker.fail("%s serves a service with fence", n.name)
					}
					time.Sleep(time.Second)
					sim.connect(hashmode.Range(0, webBuckets-1), 4*time.Second) // the checker of I3 follows them
					powerOn()
					sim.staysServed(5 * time.Second)
					sim.assertOut(n, false)
				})
			})
		}
	}
}

// The command begins while the node still takes the dead one for its leader.
func TestInRightAfterTheDeathS24(t *testing.T) {
	sitesOfAClaim(t, func(sim *simCluster) {
		n := sim.followers()[0]
		powerOn := sim.leaveAlone(n)
		sim.comeInAndServe(n)
		sim.comeIn(n) // a second one does no harm
		sim.awaitLastNode(0, n)
		powerOn()
		sim.assertOut(n, false)
	})
}

func TestInOnOneOfTheLastTwoS23S24(t *testing.T) {
	surviving(t, setting{nodes: 3, one: true, clients: true}, func(sim *simCluster) {
		voter, other, off, ok := sim.shrink()
		if !ok {
			return
		}
		sim.checker.setBound("one of the last two is out, and the other one dies", 0)
		sim.setOut(other, true)
		sim.drained(other)
		powerOn := reboot(sim, voter, 0)
		sim.comeInAndServe(other)
		if sim.serves(other)&dbBucket != 0 {
			sim.checker.fail("a claim has made %s the active node", other.name)
		}
		powerOn()
		off.start()
		sim.assertOut(other, false)
	})
}

// The checker of I8 follows the role.
func TestInGivesOneOfTwoTheRoleS24O12(t *testing.T) {
	for name, s := range map[string]setting{"by its check": {}, "by earshot": {asInit: true}, "by the hook": {seed: 3, dbGrace: time.Second}} {
		s.nodes, s.one, s.clients = 2, true, true
		t.Run(name, func(t *testing.T) {
			surviving(t, s, func(sim *simCluster) {
				n := sim.followers()[0]
				powerOn := sim.leaveAlone(n)
				sim.comeInAndServe(n)
				active := func() bool { return sim.serves(n)&dbBucket != 0 }
				sim.within(inBound, "it is active", active)
				time.Sleep(time.Second)
				powerOn()
				sim.assertOut(n, false)
				if !active() {
					sim.checker.fail("%s has lost the role", n.name)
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
		bubble(t, s, func(sim *simCluster) {
			sim.startCluster()
			n := sim.followers()[0]
			powerOn := sim.leaveAlone(n)
			time.Sleep(15 * time.Second)
			began := time.Now()
			sim.assertText("the refusal", fmt.Sprint(sim.wish(n, false)), want, true)
			if took := time.Since(began); took > 2*time.Second {
				sim.checker.fail("the refusal took %v", took)
			}
			sim.assertText("the status", strings.Join(sim.statusOf(n).Warnings, ""), "serve alone", false)
			powerOn()
			sim.assertOut(n, true)
		}).report(t)
	}
}

// Such a node could not tell whether its peer serves.
func TestInIsRefusedOnANodeThatNeverHeardItsPeerS7S24(t *testing.T) {
	surviving(t, setting{nodes: 2}, func(sim *simCluster) {
		n := sim.followers()[0]
		sim.checker.setBound("the switch isolates the nodes", 0)
		heal := sim.isolate(n, sim.leader(), false)
		sim.within(time.Minute, "it is not armed", func() bool { return !n.running().store.Armed() })
		powerOn := sim.leaveAlone(n)
		sim.assertText("the refusal", fmt.Sprint(sim.wish(n, false)), "did not hear its peers", true)
		heal()
		powerOn()
		sim.assertOut(n, true)
	})
}

func TestWithoutAQuorumANodeBringsOnlyItselfInS24(t *testing.T) {
	surviving(t, setting{nodes: 5, lastNode: true, clients: true}, func(sim *simCluster) {
		n, other := sim.followers()[0], sim.followers()[1]
		sim.checker.setBound("two nodes are out, and the others lose power", 0)
		sim.setOut(n, true)
		sim.setOut(other, true)
		sim.comeToRest()
		powerOn := sim.onEach(sim.allBut(n, other), reboot)
		_, err := tell[struct{}](other, "/v1/wish", api.WishRequest{Node: n.name})
		sim.assertText("the refusal", fmt.Sprint(err), "can only bring itself in", true)
		sim.comeInAndServe(n)
		sim.comeIn(other) // it stands by
		time.Sleep(inBound)
		sim.assertServes("beside the last node", other, 0)
		powerOn()
		sim.assertOut(n, false)
		sim.assertOut(other, false)
	})
}

func TestInOutlastsARestartAndARebootS24I5(t *testing.T) {
	sitesOfAClaim(t, func(sim *simCluster) {
		n := sim.followers()[0]
		powerOn := sim.leaveAlone(n)
		sim.comeIn(n)
		for _, ends := range []func(){func() { reboot(sim, n, 0) }, n.stop, n.kill} {
			ends()
			n.start()
			time.Sleep(inBound + time.Second)
			sim.awaitLastNode(0, n)
		}
		reboot(sim, n, 0)
		powerOn()
		time.Sleep(10 * time.Second)
		n.start()
		sim.assertOut(n, false)
	})
}

// Only a quorum can promise that no client comes. The next `out` must also hold when the node is alone again.
func TestOutAfterInWithoutQuorumS24(t *testing.T) {
	sitesOfAClaim(t, func(sim *simCluster) {
		n := sim.followers()[0]
		powerOn := sim.leaveAlone(n)
		sim.comeInAndServe(n)
		sim.assertText("out", fmt.Sprint(sim.wish(n, true)), "nothing can be changed", true)
		sim.awaitLastNode(0, n)
		powerOn()
		sim.assertOut(n, false)

		powerOn = sim.leaveAlone(n)
		reboot(sim, n, 0)()
		time.Sleep(2 * inBound)
		sim.assertServes("after a later out", n, 0)
		powerOn()
		sim.assertOut(n, true)
	})
}

// cutOffAndIn has the operator take a node whose port is blocked for the last one.
func (sim *simCluster) cutOffAndIn(n *node) (open func()) {
	sim.checker.setBound("a node is out, and its port is blocked", 0)
	sim.setOut(n, true)
	sim.drained(n)
	open = sim.onEach([]*node{n}, late(wrongVLAN))
	sim.comeIn(n)
	sim.within(inBound, "it claims", n.kernel.answersAll)
	return open
}

func TestInOnANodeThatWasOnlyCutOffS24(t *testing.T) {
	sitesOfAClaim(t, func(sim *simCluster) {
		n := sim.followers()[0]
		open := sim.cutOffAndIn(n)
		time.Sleep(time.Second)
		sim.connect(hashmode.Range(0, webBuckets-1), 4*time.Second) // the checker of I3 follows them
		open()
		sim.assertOut(n, false)
	})
}

// The second `out` changes no state, so only the log shows it. That is long, and reaches the node in several parts.
func TestALaterOutOfTheMajorityWinsS24(t *testing.T) {
	for _, inBetween := range []bool{false, true} {
		sitesOfAClaim(t, func(sim *simCluster) {
			n := sim.followers()[0]
			open := sim.cutOffAndIn(n)
			sim.within(time.Minute, "a leader", func() bool { return sim.leader() != nil })
			for range 300 {
				sim.setOut(sim.leader(), false)
			}
			if inBetween {
				sim.setOut(n, false)
			}
			sim.setOut(n, true)
			open()
			sim.assertOut(n, true)
		})
	}
}

// The node was off during the second `out`, so the order of the two commands is not known.
func TestAnOutThatTheNodeHasMissedEndsItsClaimS24(t *testing.T) {
	sitesOfAClaim(t, func(sim *simCluster) {
		n := sim.followers()[0]
		sim.checker.setBound("a node is out and off", 0)
		sim.setOut(n, true)
		sim.drained(n)
		reboot(sim, n, 0)
		time.Sleep(time.Second)
		sim.setOut(n, true)
		powerOn := sim.onEach(sim.allBut(n), reboot)
		n.start()
		time.Sleep(time.Second)
		sim.comeInAndServe(n)
		sim.operator.allowOut(n, allowedValues{acked: "true"})
		powerOn()
		sim.within(10*time.Second, "the others serve", func() bool { return sim.serves(n) == 0 && sim.checker.findGaps() == 0 })
		sim.assertOut(n, true)
	})
}

// Until TCP passes, the leader must not commit a claim that would leave the node without a bucket.
func TestVoterReturnsWithoutTCPAfterInWithoutQuorumS24(t *testing.T) {
	surviving(t, setting{nodes: 2, clients: true, grace: -1}, func(sim *simCluster) {
		n := sim.followers()[0]
		powerOn := sim.leaveAlone(n)
		sim.comeInAndServe(n)
		time.Sleep(time.Second)
		connect := cutOff(sim, n, 0)
		powerOn()
		sim.connect(hashmode.Range(0, webBuckets-1), 12*time.Second)
		sim.staysServed(5 * time.Second)
		voter := sim.allBut(n)[0]
		if voter.running().store.State().Nodes[voter.name].Failed {
			sim.checker.fail("the log has the claim of %s, which is out", n.name)
		}
		connect()
		sim.staysServed(5 * time.Second)
		sim.assertOut(n, false)
	})
}

// shortConnections opens a connection in each bucket, and has its client end it. That takes a lease.
func (sim *simCluster) shortConnections() {
	var all []packet
	for b := range hashmode.Range(0, webBuckets-1).All() {
		sim.traffic.mu.Lock()
		all = append(all, sim.traffic.syn("web", b))
		sim.traffic.mu.Unlock()
	}
	for _, ends := range []bool{false, true} {
		for _, p := range all {
			p.ends = ends
			sim.traffic.send(p, nil)
		}
		time.Sleep(sim.timing.Lease / 2)
	}
}

// A node that is out must overhear the clients as well as any other.
func TestAnIsolatedNodeDoesNotClaimAfterInL2S24(t *testing.T) {
	surviving(t, setting{nodes: 3, lastNode: true, clients: true}, func(sim *simCluster) {
		n := sim.followers()[0]
		sim.checker.setBound("a node is out and isolated", 0)
		sim.setOut(n, true)
		sim.drained(n)
		time.Sleep(time.Second)
		heal := sim.onEach(sim.allBut(n), func(sim *simCluster, other *node, _ time.Duration) func() { return sim.isolate(n, other, true) })
		for i := range 20 {
			sim.shortConnections()
			if i == 8 {
				sim.comeIn(n)
			}
			if n.kernel.answersAll() {
				sim.checker.fail("%s claims", n.name)
			}
		}
		heal()
		sim.assertOut(n, false)
	})
}

// faultsAfterAnIn is a step of the random schedules: faults and commands meet a node that was brought in while alone.
func (sim *simCluster) faultsAfterAnIn() bool {
	sim.checker.setBound("rest", 0)
	if !sim.comeToRest() {
		return false
	}
	n := sim.pickNode()
	sim.setOut(n, true)
	time.Sleep(4 * sim.timing.Lease)
	sim.checker.suspendBound("a node is out, and the others are gone")
	sim.burst.Store(true)
	sim.excuse(severalAtOnce)
	for _, other := range sim.allBut(n) {
		sim.begin(fault{name: "power lost", do: reboot}, other, 8*sim.timing.Lease+sim.faultRandom.upTo(12*sim.timing.Lease))
	}
	if n.running() != nil {
		_ = sim.wish(n, false) // a witness refuses
		// The burst may take the only disk that has the command. An `out` in it is acknowledged later, and must hold.
		sim.operator.allowOut(n, allowedValues{acked: "false", maybe: []string{"true"}})
	}
	time.Sleep(sim.faultRandom.upTo(14 * sim.timing.Lease))
	return sim.severalFaults()
}
