package sim

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"earshot/hashmode"
	"earshot/internal/devtools/testenv"
	"earshot/raftstore/cluster"
)

// switchSites are clusters of each size, quorum_loss and mac_mode.
func switchSites() (all []setting) {
	const survive = cluster.QuorumLossSurvive
	for _, unicast := range []bool{false, true} {
		all = append(all,
			setting{nodes: 3, quorumLoss: survive, lastNode: true, unicast: unicast},
			setting{nodes: 2, quorumLoss: survive, unicast: unicast},
			setting{nodes: 3, quorumLoss: survive, unicast: unicast},
			setting{nodes: 2, unicast: unicast},
		)
	}
	return append(all, setting{nodes: 5, quorumLoss: survive, lastNode: true})
}

// throughReboot gives each bucket a long connection, and makes the fault. No connection may break.
func throughReboot(t *testing.T, s setting, env lanEnvironment, length time.Duration, how func(*simCluster) switchReboot) {
	t.Helper()
	s.lease, s.debug = 300*time.Millisecond, option[bool]("debug")
	name := fmt.Sprintf("%d nodes, %s, last node %v, unicast %v, gateway %v", s.nodes, s.quorumLoss, s.lastNode, s.unicast, !env.noGateway)
	t.Run(name, func(t *testing.T) {
		bubble(t, s, func(sim *simCluster) {
			sim.drain, sim.lan.env = time.Minute, env
			if !sim.startCluster() {
				return
			}
			time.Sleep(20 * s.lease)
			sim.connect(hashmode.Range(0, webBuckets-1), length+20*time.Second)
			sim.ports.rest()
			sim.checker.setBound(switchReboots, 0)
			open := how(sim).begin(sim)
			time.Sleep(length)
			open()
			time.Sleep(15 * time.Second)
			sim.assertNoneCut(webBuckets)
			sim.settle(switchReboots, time.Minute)
		}).report(t)
	})
}

// assertNoneCut demands that the nodes have so many connections, and that none is cut.
func (sim *simCluster) assertNoneCut(want int) {
	whole := 0
	for _, n := range sim.all() {
		all, cut := sim.connections(n)
		whole += all - cut
	}
	if whole != want {
		sim.checker.fail("%d connections are whole, want %d", whole, want)
	}
}

// inTurn has the ports open a second apart. The leader's is the first or the last.
func (sim *simCluster) inTurn(leaderFirst bool) (opens [mostNodes]time.Duration) {
	order := append(sim.followers(), sim.leader())
	if leaderFirst {
		order = append([]*node{sim.leader()}, sim.followers()...)
	}
	for i, n := range order {
		opens[n.i] = time.Duration(i) * time.Second
	}
	return opens
}

func TestASwitchRebootBreaksNoConnectionG3(t *testing.T) {
	for name, c := range map[string]struct {
		how          func(sim *simCluster) switchReboot
		needsGateway bool
	}{
		"the leader's port opens first": {how: func(sim *simCluster) switchReboot { return switchReboot{opens: sim.inTurn(true)} }},
		"the leader's port opens last":  {how: func(sim *simCluster) switchReboot { return switchReboot{opens: sim.inTurn(false)} }},
		"ports send before they open": {how: func(sim *simCluster) switchReboot {
			return switchReboot{opens: sim.inTurn(true), sendsFirst: 500 * time.Millisecond}
		}},
		"a guest beside each node": {how: func(sim *simCluster) switchReboot { return switchReboot{guests: sim.all()} }, needsGateway: true},
		"guests, and ports that open in turn": {needsGateway: true, how: func(sim *simCluster) switchReboot {
			return switchReboot{guests: sim.all(), opens: sim.inTurn(true)}
		}},
		"a majority stays together": {how: func(sim *simCluster) switchReboot { return switchReboot{together: sim.allBut(sim.followers()[0])} }},
		"and has a guest": {needsGateway: true, how: func(sim *simCluster) switchReboot {
			return switchReboot{together: sim.allBut(sim.followers()[0]), guests: []*node{sim.leader()}}
		}},
		"the carriers go": {how: func(sim *simCluster) switchReboot { return switchReboot{carrier: true, opens: sim.inTurn(true)} }},
		"the carriers go, and the agents talk": {how: func(sim *simCluster) switchReboot {
			return switchReboot{carrier: true, management: true, opens: sim.inTurn(true)}
		}},
		"a majority stays together, and the agents talk": {how: func(sim *simCluster) switchReboot {
			return switchReboot{management: true, together: sim.allBut(sim.followers()[0])}
		}},
		"the ports block, and the agents talk": {how: func(sim *simCluster) switchReboot { return switchReboot{management: true, opens: sim.inTurn(false)} }},
	} {
		t.Run(name, func(t *testing.T) {
			for _, s := range testenv.Repeats(switchSites()...) {
				throughReboot(t, s, lanEnvironment{}, 14*time.Second, c.how)
				if !c.needsGateway {
					throughReboot(t, s, lanEnvironment{noGateway: true}, 14*time.Second, c.how)
				}
			}
		})
	}
}

// The guests have made the voter waive its peer's grace. The checker looks only at new rules, so the test has it look
// when the peer's first beacon has come.
func TestAWaiverEndsAsSoonAsThePeerIsHeardG3(t *testing.T) {
	const length, firstBeacon = 9 * time.Second, 55 * time.Millisecond
	for phase := time.Duration(0); phase < 100*time.Millisecond; phase += 25 * time.Millisecond {
		throughReboot(t, setting{nodes: 2, quorumLoss: cluster.QuorumLossSurvive}, lanEnvironment{}, length+phase, func(sim *simCluster) switchReboot {
			voter := sim.leader()
			sim.after(length+phase+firstBeacon, func() {
				sim.traffic.mu.Lock()
				defer sim.traffic.mu.Unlock()
				sim.traffic.judgeResets(voter)
			})
			return switchReboot{guests: sim.all()}
		})
	}
}

// Without a gateway, each claimant takes its guest for the clients, and its peers' grace ends. The log never has that.
func TestAPeerThatIsHeardAgainKeepsItsConnectionsG6(t *testing.T) {
	for _, s := range testenv.Repeats(setting{nodes: 3}, setting{nodes: 5}, setting{nodes: 3, unicast: true}) {
		s.quorumLoss, s.lastNode = cluster.QuorumLossSurvive, true
		throughReboot(t, s, lanEnvironment{noGateway: true}, 14*time.Second, func(sim *simCluster) switchReboot { return switchReboot{guests: sim.all()} })
	}
}

// The seeds of the sites with db decide about its role_by.
const (
	seedWithoutRoleBy = 2
	seedWithHook      = 6
)

// activeOn makes a node the active one of db, without a pin.
func (sim *simCluster) activeOn(n *node) {
	for _, pin := range []string{n.name, ""} {
		sim.operator.propose(sim.leader(), cluster.Command{Pin: &cluster.Pin{Service: "db", Buckets: "0", Node: pin}}, nil)
		sim.settle("a move of db", time.Minute)
	}
	sim.ports.rest()
}

// One of the other nodes has a guest, so the log gets its claim. The check of a healthy site sees each reset of db.
func TestAClaimMovesOnlyItsOwnServicesL6(t *testing.T) {
	for _, s := range []setting{{seed: seedWithoutRoleBy}, {seed: seedWithoutRoleBy, asInit: true}, {seed: seedWithHook}} {
		s.nodes, s.quorumLoss, s.lastNode, s.one, s.fencedDB = 3, cluster.QuorumLossSurvive, true, true, true
		for _, length := range testenv.Repeats(3*time.Second, 14*time.Second) {
			throughReboot(t, s, lanEnvironment{}, length, func(sim *simCluster) switchReboot {
				sim.activeOn(sim.all()[0])
				return switchReboot{guests: sim.all()[2:]}
			})
		}
	}
}

// The voter gives way to a peer that has had a guest.
func TestAClaimOfOneOfTwoLeavesAFencedRoleS12(t *testing.T) {
	s := setting{seed: seedWithoutRoleBy, nodes: 2, quorumLoss: cluster.QuorumLossSurvive, one: true, fencedDB: true}
	throughReboot(t, s, lanEnvironment{}, 3*time.Second, func(sim *simCluster) switchReboot {
		voter := sim.leader()
		sim.activeOn(voter)
		resets := sim.resetsOf(voter)
		sim.after(10*time.Second, func() {
			if !sim.over() && (sim.resetsOf(voter) != resets || sim.serves(voter)&dbBucket == 0) {
				sim.checker.fail("%s has lost the role or its connections", voter.name)
			}
		})
		return switchReboot{guests: sim.followers()}
	})
}

func (sim *simCluster) resetsOf(n *node) (resets int) {
	sim.writers.change(n, func(me *writerState) { resets = me.resets })
	return resets
}

func TestASwitchRebootMovesNoRoleO9(t *testing.T) {
	const survive = cluster.QuorumLossSurvive
	for name, how := range map[string]func(sim *simCluster, active *node) switchReboot{
		"the other ports open first": func(_ *simCluster, active *node) (r switchReboot) {
			r.opens[active.i] = 2 * time.Second
			return r
		},
		"the others stay together": func(sim *simCluster, active *node) switchReboot { return switchReboot{together: sim.allBut(active)} },
		"the carriers go, and the active node's port opens last": func(_ *simCluster, active *node) switchReboot {
			r := switchReboot{carrier: true}
			r.opens[active.i] = 2 * time.Second
			return r
		},
		"the carriers go, and its port opens first": func(sim *simCluster, active *node) switchReboot {
			r := switchReboot{carrier: true}
			for _, n := range sim.allBut(active) {
				r.opens[n.i] = 2 * time.Second
			}
			return r
		},
		"the carriers go, and the agents talk": func(_ *simCluster, active *node) switchReboot {
			r := switchReboot{carrier: true, management: true}
			r.opens[active.i] = 2 * time.Second
			return r
		},
	} {
		t.Run(name, func(t *testing.T) {
			for _, s := range testenv.Repeats(setting{nodes: 3, quorumLoss: survive, lastNode: true, fencedDB: true}, setting{nodes: 2}, setting{nodes: 2, quorumLoss: survive}) {
				for _, leads := range []bool{true, false} {
					s.seed, s.one, s.dbGrace = seedWithHook, true, cluster.DefaultGrace
					throughReboot(t, s, lanEnvironment{}, 14*time.Second, func(sim *simCluster) switchReboot {
						active := map[bool]*node{true: sim.leader(), false: sim.followers()[0]}[leads]
						sim.activeOn(active)
						return how(sim, active)
					})
				}
			}
		})
	}
}

// A short grace ends while the voter still commits, and the log has its silent peer as ready.
func TestAShortGraceKeepsTheRoleOfAVoterWithoutACarrierO9(t *testing.T) {
	for _, grace := range testenv.Repeats(300*time.Millisecond, 600*time.Millisecond) {
		s := setting{seed: seedWithHook, nodes: 2, quorumLoss: cluster.QuorumLossSurvive, one: true, dbGrace: grace}
		throughReboot(t, s, lanEnvironment{}, 14*time.Second, func(sim *simCluster) switchReboot {
			sim.activeOn(sim.leader())
			return switchReboot{carrier: true}
		})
	}
}

// The management switch is back first, port by port. The log still has the last node as ready.
func TestARebootOfBothSwitchesMovesNoRoleO9(t *testing.T) {
	s := setting{seed: seedWithHook, nodes: 3, one: true, dbGrace: cluster.DefaultGrace}
	for last := range 2 {
		throughReboot(t, s, lanEnvironment{}, 16*time.Second, func(sim *simCluster) switchReboot {
			sim.activeOn(sim.all()[0])
			late := sim.all()[1+last]
			for _, n := range sim.allBut(late) {
				sim.after(8*time.Second, cutOff(sim, n, 0))
			}
			sim.after(10*time.Second, cutOff(sim, late, 0))
			return switchReboot{carrier: true, management: true}
		})
	}
}

// Rule O4 closes the service of a primary that cannot serve. Its connections must outlast that.
func TestAPrimaryWithoutACarrierKeepsItsConnectionsO4(t *testing.T) {
	s := setting{nodes: 3, one: true, manager: sentinel, dbGrace: time.Second}
	throughReboot(t, s, lanEnvironment{}, 14*time.Second, func(*simCluster) switchReboot { return switchReboot{carrier: true, management: true} })
}

// The router has run on the machine that has died. Clients on the nodes' own network get their resets in time, but
// the log keeps the grace for those that a switch may keep away.
func TestASilentGatewayDelaysOnlyTheEndOfAGraceInTheLogG3(t *testing.T) {
	bubble(t, setting{nodes: 3, lease: time.Second}, func(sim *simCluster) {
		sim.drain = time.Hour
		if !sim.startCluster() {
			return
		}
		time.Sleep(12 * sim.timing.Lease)
		sim.connect(hashmode.Range(0, webBuckets-1), time.Hour)
		dead := sim.followers()[0]
		had := sim.owned(dead).Len()
		sim.checker.setBound("a node and the gateway die", 0)
		sim.lan.change(func(lan *clientLAN) { lan.env.silentGateway = true })
		defer stop(sim, dead, 0)()
		time.Sleep(sim.grace)
		sim.assertConnections(dead, had, 0)
		time.Sleep(4 * time.Second)
		sim.assertConnections(dead, had, had)
		time.Sleep(4 * time.Minute)
		sim.within(0, "the log has the grace", func() bool { return sim.draining(dead).Len() == had })
		sim.within(time.Minute+sim.grace, "it ends there, too", func() bool { return sim.draining(dead).Empty() })
	}).report(t)
}

// The default route names a host that does not exist, so its silence says nothing about the switch.
func TestAGatewayThatHasNeverRepliedDelaysNoGraceG3(t *testing.T) {
	bubble(t, setting{nodes: 3, lease: time.Second}, func(sim *simCluster) {
		sim.drain, sim.lan.env = time.Hour, lanEnvironment{noGateway: true}
		if !sim.startCluster() {
			return
		}
		sim.lan.change(func(lan *clientLAN) { lan.env = lanEnvironment{silentGateway: true} })
		time.Sleep(12 * sim.timing.Lease)
		sim.connect(hashmode.Range(0, webBuckets-1), time.Hour)
		dead := sim.all()[0] // it asks the gateway for all
		had := sim.owned(dead).Len()
		sim.checker.setBound("a node dies", 0)
		defer stop(sim, dead, 0)()
		time.Sleep(sim.grace + 6*time.Second)
		sim.assertConnections(dead, had, had)
	}).report(t)
}

// The router has run beside the active node. Hosts on the nodes' own network still reach the others.
func TestARoleDoesNotWaitForADeadGatewayWhileClientsComeO9(t *testing.T) {
	for _, s := range []setting{{nodes: 3}, {nodes: 2, quorumLoss: cluster.QuorumLossSurvive}} {
		s.seed, s.lease, s.one, s.dbGrace = seedWithHook, 300*time.Millisecond, true, cluster.DefaultGrace
		bubble(t, s, func(sim *simCluster) {
			if !sim.startCluster() {
				return
			}
			dead := sim.leader()
			sim.activeOn(dead)
			sim.ports.disturb()
			sim.checker.setBound("the active node and the gateway die", 0)
			sim.lan.change(func(lan *clientLAN) { lan.env.silentGateway = true })
			defer reboot(sim, dead, 0)()
			sim.awaitOtherActive(dead, s.dbGrace+3*time.Second)
		}).report(t)
	}
}

func (sim *simCluster) awaitOtherActive(than *node, limit time.Duration) {
	isActive := func(n *node) bool { return sim.serves(n)&dbBucket != 0 }
	sim.within(limit, "another node is active", func() bool { return slices.ContainsFunc(sim.allBut(than), isActive) })
}

// Each time, the node is back before its grace is over.
func TestAFaultThatComesAgainDoesNotRenewTheGraceOfARoleO9(t *testing.T) {
	for name, c := range map[string]struct {
		fault      func(*simCluster, *node, time.Duration) func()
		away, back time.Duration
		within     time.Duration
		// withoutTCP: only beacons pass in between.
		withoutTCP bool
	}{
		"a bad cable":        {fault: wrongVLAN, away: 1500 * time.Millisecond, back: 300 * time.Millisecond, within: 8 * time.Second, withoutTCP: true},
		"a port that blocks": {fault: together(wrongVLAN, cutOff), away: 3 * time.Second, back: 2 * time.Second, within: 30 * time.Second},
		"a carrier":          {fault: noCarrier, away: 4 * time.Second, back: time.Second, within: 20 * time.Second},
		"frequent stops":     {fault: stop, away: 4 * time.Second, back: 2 * time.Second, within: 30 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			s := setting{seed: seedWithHook, nodes: 3, lease: 300 * time.Millisecond, one: true, dbGrace: cluster.DefaultGrace}
			bubble(t, s, func(sim *simCluster) {
				if !sim.startCluster() {
					return
				}
				active := sim.followers()[0]
				sim.activeOn(active)
				sim.ports.disturb()
				sim.checker.setBound(name, 0)
				if c.withoutTCP {
					defer cutOff(sim, active, 0)()
				}
				for began := time.Now(); time.Since(began) < c.within; time.Sleep(c.back) {
					repair := c.fault(sim, active, c.away)
					time.Sleep(c.away)
					repair()
				}
				sim.awaitOtherActive(active, time.Second)
			}).report(t)
		})
	}
}

// whileDraining gives each bucket a long connection, and takes a node out. It calls then with that node and the number
// of its connections.
func whileDraining(t *testing.T, s setting, choose func(*simCluster) *node, then func(sim *simCluster, n *node, had int)) {
	t.Helper()
	s.lease = 300 * time.Millisecond
	bubble(t, s, func(sim *simCluster) {
		sim.drain = 2 * time.Minute
		if !sim.startCluster() {
			return
		}
		time.Sleep(10 * time.Second)
		sim.connect(hashmode.Range(0, webBuckets-1), time.Hour)
		n := choose(sim)
		had := sim.owned(n).Len()
		sim.takeOut(n)
		time.Sleep(7 * time.Second)
		sim.ports.disturb()
		sim.checker.setBound("the draining node loses its carrier", 0)
		then(sim, n, had)
	}).report(t)
}

func aFollower(sim *simCluster) *node { return sim.followers()[0] }

// The node keeps its flows while it has no lease, so its peers must end its grace.
func TestTheClientsOfAnUnpluggedNodeThatDrainsAreResetG3(t *testing.T) {
	for _, s := range testenv.Repeats(switchSites()...) {
		whileDraining(t, s, aFollower, func(sim *simCluster, n *node, had int) {
			defer unplug(sim, n, 0)()
			time.Sleep(sim.grace + time.Second)
			sim.assertConnections(n, had, had)
		})
	}
}

// The peer has reset the clients in a claim, of which the log has no end of a grace.
func TestADrainDoesNotWaitForClientsThatAClaimantHasResetG4(t *testing.T) {
	for _, uplink := range []time.Duration{0, 5 * time.Second} { // opens that much later than the voter's port
		whileDraining(t, setting{nodes: 2, quorumLoss: cluster.QuorumLossSurvive}, (*simCluster).leader, func(sim *simCluster, voter *node, _ int) {
			replug := unplug(sim, voter, 0)
			time.Sleep(2 * sim.grace)
			open := deadUplink(sim, nil, 0)
			replug()
			sim.after(uplink, open)
			sim.within(3*time.Second, "the drain ends", func() bool { return sim.draining(voter).Empty() })
			time.Sleep(uplink)
		})
	}
}

// The node alone has lost its carrier, and the management network fails again and again.
func TestALapsingLeaseDoesNotRenewTheGraceOfADrainG3(t *testing.T) {
	whileDraining(t, setting{nodes: 3}, aFollower, func(sim *simCluster, n *node, _ int) {
		defer noCarrier(sim, n, 0)()
		for began := time.Now(); time.Since(began) < sim.grace+time.Second; {
			time.Sleep(3 * time.Second)
			heal := cutOff(sim, n, 0)
			time.Sleep(time.Second)
			heal()
		}
		if all, cut := sim.connections(n); all > cut {
			sim.checker.fail("%s keeps %d connections after the grace", n.name, all-cut)
		}
	})
}

// The dead node cannot say whether it has reset the clients, and the drain does not wait for it.
func TestASwitchRebootEndsNoDrainWhileANodeIsOffG4(t *testing.T) {
	whileDraining(t, setting{nodes: 5}, aFollower, func(sim *simCluster, n *node, had int) {
		others := slices.DeleteFunc(sim.followers(), func(peer *node) bool { return peer == n })
		defer reboot(sim, others[0], 0)()
		time.Sleep(2 * sim.grace)
		open := switchReboot{carrier: true}.begin(sim)
		time.Sleep(14 * time.Second)
		open()
		time.Sleep(3 * sim.grace)
		sim.assertConnections(n, had, 0)
	})
}

// No leader is left to log that the other nodes have lost their carriers, too.
func TestASwitchRebootEndsNoDrainG3(t *testing.T) {
	for _, s := range testenv.Repeats(switchSites()...) {
		throughReboot(t, s, lanEnvironment{}, 14*time.Second, func(sim *simCluster) switchReboot {
			from, to := sim.leader(), sim.followers()[0]
			moved := sim.owned(from)
			sim.operator.propose(from, cluster.Command{Pin: &cluster.Pin{Service: "web", Buckets: moved.String(), Node: to.name}}, nil)
			time.Sleep(3 * sim.timing.Lease)
			sim.within(0, "the buckets drain", func() bool { return !moved.Empty() && sim.draining(from).Len() == moved.Len() })
			sim.ports.rest()
			return switchReboot{carrier: true}
		})
	}
}
