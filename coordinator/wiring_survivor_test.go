package coordinator

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/event"
	"earshot/coordinator/readiness/health"
	"earshot/coordinator/status/summary"
	"earshot/coordinator/status/warning"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// greets has a machine hear that another machine serves web.
func (m *lanMachine) greets(to *lanMachine) {
	g := spec.Greeting{Node: m.name, ServerID: "id-" + m.name, Address: service("web", "").Address.Addr()}
	m.lan.locked(func() { to.agent.wire.greetings = []spec.Greeting{g} })
}

// events returns the node's own events of these types since the agent's start.
func (m *lanMachine) events(types ...event.Type) (all []event.Type) {
	for _, e := range m.facts().history.Latest(1000) {
		if slices.Contains(types, e.Type) {
			all = append(all, e.Type)
		}
	}
	return all
}

func TestWiredOneOfTwoServesUntilTheVoterReturnsS8S12(t *testing.T) {
	onLAN(t, "ab", webWith(cluster.QuorumLossSurvive), func(t *testing.T, l *lanCluster) {
		l.start()
		a, b := l.node("a"), l.node("b")
		b.assertView("answers")
		for _, beacon := range read(b, &b.agent.wire.sent) {
			require.Contains(t, string(beacon), "id-b", "the survivor sends beside the segment test, which names the sender")
		}
		a.powerOff()
		l.awaitShares("web", "b6")
		began := time.Now()
		time.Sleep(lanLease)
		b.assertView("answers alone waits claims survives=a claimant=b leaderless")
		b.setVerdict("web", health.Verdict{State: health.Failing, Reason: "too slow", Alive: true})
		s := b.status()
		if _, since := b.facts().ClaimsFor(); began.Sub(since).Abs() > lanPoll || s.Cluster.Survivor != "b" || s.Nodes[0].Alive {
			t.Errorf("it has claimed for %v, and the status is %+v", time.Since(since), s)
		}
		earlier := b.served()
		b.setVerdict("web", well)
		if now, was := b.served().Nodes["b"], earlier.Nodes["b"]; !now.Serves("web") || was.NotReady["web"] != "too slow" || !was.FallbackReady["web"] {
			t.Errorf("the status goes by %+v, and went by %+v", now, was)
		}

		a.start()
		l.await("a hears of the claim", func() bool { return a.view() == "waits peer-claims claimant=b" })
		l.throughout(4*lanLease, "web is served", func() bool { return l.shares("web") != "" && l.shares("web") != "a3 b6" })
		l.awaitShares("web", "a3 b3")
		a.assertView("answers")
		b.assertView("answers")
		assert.Equal(t, []event.Type{event.Survive, event.Survived}, b.events(event.Survive, event.Survived), "events")
	})
}

// A claim that expires and begins again is one for the operator.
func TestWiredRepeatedClaimPublishesNoNewEventS10(t *testing.T) {
	onLAN(t, "ab", webWith(cluster.QuorumLossSurvive), func(t *testing.T, l *lanCluster) {
		l.start()
		b := l.node("b")
		l.node("a").powerOff()
		l.awaitShares("web", "b6")
		time.Sleep(4 * lanLease)
		b.suffer(lanFaults{noLeases: true})
		time.Sleep(5 * lanLease)
		b.assertView("alone waits claims claimant=b leaderless")
		b.suffer(lanFaults{})
		l.awaitShares("web", "b6")
		time.Sleep(4 * lanLease)
		assert.Equal(t, []event.Type{event.Survive}, b.events(event.Survive, event.Survived), "events")
	})
}

// Only a node that leads or claims knows that a dead node must not answer.
func TestWiredDeadNodeThatAnswersIsWarnedOf(t *testing.T) {
	for _, names := range []string{"ab", "abc"} {
		onLAN(t, names, webWith(cluster.QuorumLossSurvive), func(t *testing.T, l *lanCluster) {
			if names == "abc" {
				l.history.Die("a")
			}
			for _, m := range l.machines[1:] {
				m.armed = true
				m.start()
				l.node("a").greets(m)
			}
			time.Sleep(4500 * time.Millisecond)
			for _, m := range l.machines[1:] {
				if warns := len(m.warns(warning.OtherCluster)) > 0; warns != (m.name == "b") {
					t.Errorf("%s of %s warns: %v", m.name, names, m.facts().Report().Problems)
				}
			}
		})
	}
}

// It has applied nothing, so it goes by its log: for its interfaces, its firewall, its checks and its hook.
func TestWiredOneOfTwoStartsAloneS8(t *testing.T) {
	services := []cluster.Definition{service("web", cluster.QuorumLossSurvive), service("mail", cluster.QuorumLossSurvive, only("a"))}
	onLAN(t, "ab", services, func(t *testing.T, l *lanCluster) {
		b := l.node("b")
		b.armed = true
		b.configure = func(c *Config) { c.Segment = nil } // promises would have it listen, too
		b.start()
		l.within(4*lanLease, "b takes over", func() bool { return l.shares("web") == "b6" })
		notReady := b.facts().Renewal().NotReady
		if w := b.agent.wire; !slices.Equal(w.interfaces, []string{"eth1"}) || len(w.readings) == 0 || notReady["mail"] != cluster.NotInNodes {
			t.Errorf("it listens on %q, has read the firewall for %v, and is not ready for %q", w.interfaces, w.readings, notReady)
		}
	})
}

func TestWiredNodeThatHasJustStartedReleasesNoKeptSYNK4(t *testing.T) {
	onLAN(t, "ab", webWith(cluster.QuorumLossSurvive), func(t *testing.T, l *lanCluster) {
		a, b := l.node("a"), l.node("b")
		l.start()
		l.awaitShares("web", "a3 b3")
		a.powerOff()
		b.powerOff()
		a.start()
		l.within(lanLease/2, "the kernel of b may serve by a claim", a.facts().peerClaims)
		l.within(lanLease, "such a claim has expired", func() bool { return !a.facts().peerClaims() })
	})
}

func TestWiredThirdNodeDoesNotJoinBesideAClaimS9(t *testing.T) {
	onLAN(t, "ab", webWith(cluster.QuorumLossSurvive), func(t *testing.T, l *lanCluster) {
		l.start()
		a, b := l.node("a"), l.node("b")
		mayGrow := func() bool { return a.agent.MayGrow() == nil }
		l.throughout(lanLease, "a node may join at rest", mayGrow)
		a.powerOff()
		l.awaitShares("web", "b6")
		assert.Error(t, b.agent.MayGrow(), "the claimant lets a node join")
		b.suffer(lanFaults{noTCP: true, noBeacons: true})
		a.start()
		l.await("a has the state", func() bool { return a.facts().store.State().OfTwo("a") })
		l.throughout(lanLease/2, "no node joins before a has listened", func() bool { return !mayGrow() })
		b.suffer(lanFaults{})
		l.awaitShares("web", "a3 b3")
		l.throughout(lanLease, "a node may join after the claim", mayGrow)
	})
}

func TestWiredNodeJoinsUnlessOneOfTwoWaitsForAClaimS9(t *testing.T) {
	for name, row := range map[string]struct {
		names, quorumLoss string
		before            func(*lanCluster)
		answers, mayBegin bool // the leader, when it is asked
	}{
		"the leader lacks only a lease": {
			names: "ab", quorumLoss: cluster.QuorumLossSurvive, mayBegin: true,
			before: func(l *lanCluster) { l.node("a").suffer(lanFaults{noLeases: true}) },
		},
		"the leader serves beside a silent peer": {
			names: "ab", quorumLoss: cluster.QuorumLossSurvive, answers: true,
			before: func(l *lanCluster) { l.node("b").powerOff() },
		},
		"the leader of three waits for a last node": {
			names: "abc", quorumLoss: cluster.QuorumLossLastNode,
			before: func(l *lanCluster) {
				l.node("a").powerOff()
				l.node("b").powerOff()
				l.awaitShares("web", "c6")
				l.node("c").suffer(lanFaults{noTCP: true})
				l.node("a").start()
				l.node("b").start()
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			onLAN(t, row.names, webWith(row.quorumLoss), func(t *testing.T, l *lanCluster) {
				l.start()
				row.before(l)
				a := l.node("a")
				l.await(name, func() bool {
					n := a.facts()
					return n.store.Leadership().Self && n.HasLease() == row.answers && n.survivor.MayBegin() == row.mayBegin
				})
				assert.NoError(t, a.agent.MayGrow())
			})
		})
	}
}

func TestWiredNodesThatHearNoBeaconsWarnS7(t *testing.T) {
	for names, quorumLoss := range map[string]string{"ab": cluster.QuorumLossSurvive, "abc": cluster.QuorumLossLastNode} {
		onLAN(t, names, webWith(quorumLoss), func(t *testing.T, l *lanCluster) {
			a := l.node("a")
			a.noBeacons = true
			l.start()
			warns := func() bool { return len(a.warns(warning.PeerUnheard)) == 1 }
			l.throughout(10*lanLease, "a is patient", func() bool { return a.warns(warning.PeerUnheard) == nil && !a.facts().Alone() })
			l.await("a warns", warns)
			a.assertWarnings(warning.FramesLost)
			a.suffer(lanFaults{})
			l.await("the warning ends", func() bool { return !warns() })
		})
	}
}

// claimsInTime is for the last node, whose peers have just died.
func (m *lanMachine) claimsInTime() {
	l := m.lan
	l.t.Helper()
	l.await("its lease ends", func() bool { return !m.kernel.leased() })
	l.throughout(5*lanLease, "it waits", func() bool { return !m.kernel.leased() })
	l.within(lanLease, "it takes over", func() bool { return l.shares("web") == m.name+"6" })
}

// Without a leader, no news of the store wakes the survivor.
func TestWiredLastNodeClaimsInTimeAfterPromisesL1(t *testing.T) {
	onLAN(t, "abc", webWith(cluster.QuorumLossLastNode), func(t *testing.T, l *lanCluster) {
		l.start()
		c := l.node("c")
		for _, m := range l.machines {
			m.suffer(lanFaults{noTCP: true})
		}
		l.keepsShares(2*lanLease, "web", "a2 b2 c2")
		take(c, &c.agent.wire.watched)
		l.await("the survivor makes a step with a fresh lease, and rests", func() bool {
			left, _ := c.kernel.LeaseLeft()
			return len(take(c, &c.agent.wire.watched)) == 1 && left > lanLease*2/3
		})
		l.node("a").powerOff()
		l.node("b").powerOff()
		c.claimsInTime()
	})
}

func TestWiredLastNodeServesUntilTheOthersReturnL1L6(t *testing.T) {
	grace := func(d *cluster.Definition) { d.Grace = time.Second }
	onLAN(t, "abc", []cluster.Definition{service("web", cluster.QuorumLossLastNode, grace)}, func(t *testing.T, l *lanCluster) {
		l.start()
		a, b, c := l.node("a"), l.node("b"), l.node("c")
		a.powerOff()
		b.powerOff()
		c.claimsInTime()
		time.Sleep(lanLease)
		c.assertView("answers alone waits claims as-last holds-back survives=a, b leaderless")

		b.suffer(lanFaults{noTCP: true})
		b.start()
		time.Sleep(lanLease)
		b.assertView("waits holds-back peer-claims last=c leaderless")
		if parts := b.facts(); !parts.hasClaimed("id-c") || parts.hasClaimed("id-a") {
			t.Errorf("c has claimed: %v, a has: %v", parts.hasClaimed("id-c"), parts.hasClaimed("id-a"))
		}
		l.keepsShares(3*lanLease, "web", "c6")

		b.suffer(lanFaults{})
		l.await("the log has the claim", func() bool { return l.state().Nodes["b"].Failed })
		l.awaitShares("web", "b3 c3")
		time.Sleep(3 * lanLease)
		c.assertView("answers")
	})
}

func TestWiredNodeThatOverhearsServedClientsDoesNotClaimL2(t *testing.T) {
	onLAN(t, "abc", webWith(cluster.QuorumLossLastNode), func(t *testing.T, l *lanCluster) {
		l.start()
		c := l.node("c")
		c.suffer(lanFaults{noTCP: true, noBeacons: true})
		time.Sleep(3 * lanLease)
		overhear := func(kinds ...spec.KeptKind) {
			for _, kind := range kinds {
				l.locked(func() { c.agent.wire.kept = []spec.KeptPacket{{Kind: kind, Service: "web"}} })
				time.Sleep(2 * lanLease)
			}
		}
		overhear(spec.KeptSYN, spec.KeptEnd)
		l.keepsShares(8*lanLease, "web", "a3 b3")
		if s := c.agent.server.Reporter.Status(t.Context()); !strings.Contains(strings.Join(s.Warnings, "\n"), "this node is isolated") {
			t.Errorf("the status says %q", s.Warnings)
		}
		overhear(spec.KeptSYN, spec.KeptSYN)
		l.await("c claims when a client fails", c.kernel.leased)
		c.suffer(lanFaults{noTCP: true, deaf: true})
		time.Sleep(lanLease)
		l.node("a").assertView("answers waits holds-back peer-claims")
	})
}

func TestWiredVoterThatFailsItsClientsStandsAsideS21(t *testing.T) {
	for name, row := range map[string]struct {
		fault     lanFaults
		configure func(*Config)
		want      string
	}{
		"no fault":        {want: "a6"},
		"closed ports":    {fault: lanFaults{portsClosed: true}, want: "b6"},
		"refused clients": {fault: lanFaults{refusesClients: true}, want: "b6"},
		"lost segments":   {fault: lanFaults{dropsSegments: true}, want: "b6"},
		"no client watch": {lanFaults{dropsSegments: true}, func(c *Config) { c.Handshakes = nil }, "a6"},
		"no other watch":  {lanFaults{}, func(c *Config) { c.Firewall, c.Segment = nil, nil }, "a6"},
	} {
		t.Run(name, func(t *testing.T) {
			onLAN(t, "ab", webWith(cluster.QuorumLossSurvive), func(t *testing.T, l *lanCluster) {
				a := l.node("a")
				a.configure = row.configure
				l.node("b").configure = row.configure
				l.start()
				a.suffer(lanFaults{noTCP: true})
				l.awaitShares("web", "a6")
				row.fault.noTCP = true
				a.suffer(row.fault)
				assert.False(t, a.facts().realSurvivor().PairEnded(l.state()), "the pair has ended")
				l.awaitShares("web", row.want)
				l.keepsShares(5*lanLease, "web", row.want)
			})
		})
	}
}

// The voter has declared its peer dead, although it was the one that was cut off.
func TestWiredPeerGetsItsBucketsBackAtOnceS19(t *testing.T) {
	onLAN(t, "ab", webWith(cluster.QuorumLossSurvive), func(t *testing.T, l *lanCluster) {
		a, b := l.node("a"), l.node("b")
		a.configure = func(c *Config) { c.Damping.Probation = time.Hour }
		l.start()
		a.suffer(lanFaults{noTCP: true, noBeacons: true, noClients: true})
		b.suffer(lanFaults{noClients: true})
		l.await("b is dead", func() bool { return l.state().Nodes["b"].Failed })
		time.Sleep(3 * lanLease)
		a.suffer(lanFaults{noClients: true})
		l.awaitShares("web", "a3 b3")
	})
}

// The voter has taken over while it was cut off, and hears its peer again before the peer claims.
func TestWiredVoterGivesWayWithoutAClaimS18(t *testing.T) {
	onLAN(t, "ab", webWith(cluster.QuorumLossSurvive), func(t *testing.T, l *lanCluster) {
		l.start()
		a := l.node("a")
		a.suffer(lanFaults{noTCP: true, noBeacons: true, noClients: true})
		l.await("b is dead", func() bool { return l.state().Nodes["b"].Failed })
		time.Sleep(l.timing.Renew * 3 / 2) // b may need that much longer to count its clients as reached
		a.suffer(lanFaults{noTCP: true})
		l.within(lanLease, "a gives way", func() bool { return !a.kernel.leased() })
		a.assertView("waits peer-claims claimant=b")
	})
}

// Only an agent lets new flows pass a guard.
func TestWiredAgentEndsOffGuardS17(t *testing.T) {
	onLAN(t, "ab", webWith(cluster.QuorumLossSurvive), func(t *testing.T, l *lanCluster) {
		l.timing.RestartLease = 0 // the wait for one would hide a missing wait for the kernel
		l.start()
		a := l.node("a")
		guarded := a.kernel.guarded
		a.suffer(lanFaults{noClients: true})
		l.node("b").powerOff()
		asked := time.Now()
		l.await("a is on guard", guarded)
		l.throughout(2*lanLease, "a late answer shows no contact", func() bool {
			a.agent.Confirmed(a.agent.store.Term(), "id-b", asked, nil)
			watched := read(a, &a.agent.wire.watched)
			return guarded() && len(watched[len(watched)-1]) > 0
		})
		took := a.end((*Coordinator).Leave)
		if guarded() || took > 3*lanLease {
			t.Errorf("it has ended after %v, on guard: %v", took, guarded())
		}
	})
}

func TestWiredVoterWhoseDiskHangsEndsOnlyIfThatHelpsP10(t *testing.T) {
	survive := []cluster.Definition{
		service("web", cluster.QuorumLossSurvive), service("mail", cluster.QuorumLossSurvive, only("a")), service("dns", cluster.QuorumLossSurvive, only("b")),
	}
	nothing := func(*lanCluster) {}
	for name, row := range map[string]struct {
		before      func(*lanCluster)
		fault       lanFaults
		well, other bool // its server runs; b has the fault
		ends        bool
	}{
		"its server is dead":    {before: nothing, ends: true},
		"it has no lease":       {before: nothing, fault: lanFaults{noLeases: true}, well: true, ends: true},
		"it serves":             {before: nothing, well: true},
		"it has no vote":        {before: nothing, other: true},
		"the peer is off":       {before: peerDiesUnlogged},
		"the peer is out":       {before: func(l *lanCluster) { l.commit(cluster.Command{SetOut: &cluster.SetOut{Node: "b", Out: true}}) }},
		"the peer is ill":       {before: func(l *lanCluster) { l.node("b").setVerdict("dns", ill); time.Sleep(lanLease) }},
		"the peer is not armed": {before: func(l *lanCluster) { l.node("b").suffer(lanFaults{noBeacons: true}); time.Sleep(3 * lanLease) }},
		"the peer claims":       {before: peerClaimsBeforeABoot},
		"no service survives":   {before: fenceAll},
	} {
		t.Run(name, func(t *testing.T) {
			onLAN(t, "ab", survive, func(t *testing.T, l *lanCluster) {
				l.start()
				row.before(l)
				m := l.node("a")
				if row.other {
					m = l.node("b")
				}
				agent := m.agent
				row.fault.diskHangs = time.Minute
				m.suffer(row.fault)
				if !row.well {
					m.setVerdict("web", ill)
				}
				time.Sleep(1500 * time.Millisecond)
				if ends := read(m, &m.agent) == nil; ends != row.ends || ends && !strings.Contains(agent.err.Error(), "cannot write to its disk") {
					t.Errorf("the agent ends: %v, with %v", ends, agent.err)
				}
			})
		})
	}
}

func peerDiesUnlogged(l *lanCluster) {
	l.node("a").suffer(lanFaults{diskHangs: time.Millisecond})
	l.node("b").powerOff()
	time.Sleep(2 * lanLease)
}

func peerClaimsBeforeABoot(l *lanCluster) {
	l.node("a").powerOff()
	l.awaitShares("web", "b6")
	l.node("a").start()
}

func fenceAll(l *lanCluster) {
	var changes []cluster.ServiceChange
	for name, v := range l.state().Services {
		was, now := v.Definition, v.Definition
		now.QuorumLoss = cluster.QuorumLossFence
		changes = append(changes, cluster.ServiceChange{Service: name, Was: &was, Definition: &now})
	}
	l.commit(cluster.Command{ChangeServices: &cluster.ChangeServices{Changes: changes}})
}

func TestWiredNodeWithoutTCPReportsAnOutageOnlyIfNoPeerServes(t *testing.T) {
	onLAN(t, "abc", webWith(cluster.QuorumLossFence), func(t *testing.T, l *lanCluster) {
		l.start()
		a, b, c := l.node("a"), l.node("b"), l.node("c")
		says := func(want summary.Word, when string) {
			t.Helper()
			time.Sleep(10 * lanLease)
			s := read(c, &c.agent).server.Reporter.Status(t.Context())
			assert.Equal(t, want, summary.Of(s).Word, when)
		}
		c.suffer(lanFaults{noTCP: true})
		says(summary.Unknown, "a and b serve")
		b.suffer(lanFaults{noTCP: true})
		says(summary.Outage, "no node has a quorum")
		a.suffer(lanFaults{noBeacons: true})
		says(summary.Unknown, "a is not heard")
	})
}
