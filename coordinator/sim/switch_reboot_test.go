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
func throughReboot(t *testing.T, s setting, around outside, length time.Duration, how func(*world) switchReboot) {
	t.Helper()
	s.lease, s.debug = 300*time.Millisecond, option[bool]("debug")
	name := fmt.Sprintf("%d nodes, %s, last node %v, unicast %v, gateway %v", s.nodes, s.quorumLoss, s.lastNode, s.unicast, !around.noGateway)
	t.Run(name, func(t *testing.T) {
		bubble(t, s, func(w *world) {
			w.drain, w.air.outside = time.Minute, around
			if !w.startCluster() {
				return
			}
			time.Sleep(20 * s.lease)
			w.connect(hashmode.Range(0, webBuckets-1), length+20*time.Second)
			w.site.rest()
			w.checker.expect(switchReboots, 0)
			open := how(w).begin(w)
			time.Sleep(length)
			open()
			time.Sleep(15 * time.Second)
			w.wantWhole(webBuckets)
			w.settle(switchReboots, time.Minute)
		}).report(t)
	})
}

// wantWhole demands that the nodes have so many connections, and that none is cut.
func (w *world) wantWhole(want int) {
	whole := 0
	for _, n := range w.all() {
		all, cut := w.connections(n)
		whole += all - cut
	}
	if whole != want {
		w.checker.fail("%d connections are whole, want %d", whole, want)
	}
}

// inTurn has the ports open a second apart. The leader's is the first or the last.
func (w *world) inTurn(leaderFirst bool) (opens [mostNodes]time.Duration) {
	order := append(w.followers(), w.leader())
	if leaderFirst {
		order = append([]*node{w.leader()}, w.followers()...)
	}
	for i, n := range order {
		opens[n.i] = time.Duration(i) * time.Second
	}
	return opens
}

func TestASwitchRebootBreaksNoConnectionG3(t *testing.T) {
	for name, c := range map[string]struct {
		how          func(w *world) switchReboot
		needsGateway bool
	}{
		"the leader's port opens first": {how: func(w *world) switchReboot { return switchReboot{opens: w.inTurn(true)} }},
		"the leader's port opens last":  {how: func(w *world) switchReboot { return switchReboot{opens: w.inTurn(false)} }},
		"ports send before they open": {how: func(w *world) switchReboot {
			return switchReboot{opens: w.inTurn(true), sendsFirst: 500 * time.Millisecond}
		}},
		"a guest beside each node": {how: func(w *world) switchReboot { return switchReboot{guests: w.all()} }, needsGateway: true},
		"guests, and ports that open in turn": {needsGateway: true, how: func(w *world) switchReboot {
			return switchReboot{guests: w.all(), opens: w.inTurn(true)}
		}},
		"a majority stays together": {how: func(w *world) switchReboot { return switchReboot{together: w.allBut(w.followers()[0])} }},
		"and has a guest": {needsGateway: true, how: func(w *world) switchReboot {
			return switchReboot{together: w.allBut(w.followers()[0]), guests: []*node{w.leader()}}
		}},
		"the carriers go": {how: func(w *world) switchReboot { return switchReboot{carrier: true, opens: w.inTurn(true)} }},
		"the carriers go, and the agents talk": {how: func(w *world) switchReboot {
			return switchReboot{carrier: true, management: true, opens: w.inTurn(true)}
		}},
		"a majority stays together, and the agents talk": {how: func(w *world) switchReboot {
			return switchReboot{management: true, together: w.allBut(w.followers()[0])}
		}},
		"the ports block, and the agents talk": {how: func(w *world) switchReboot { return switchReboot{management: true, opens: w.inTurn(false)} }},
	} {
		t.Run(name, func(t *testing.T) {
			for _, s := range testenv.Repeats(switchSites()...) {
				throughReboot(t, s, outside{}, 14*time.Second, c.how)
				if !c.needsGateway {
					throughReboot(t, s, outside{noGateway: true}, 14*time.Second, c.how)
				}
			}
		})
	}
}

// Without a gateway, each claimant takes its guest for the clients, and its peers' grace ends. The log never has that.
func TestAPeerThatIsHeardAgainKeepsItsConnectionsG6(t *testing.T) {
	for _, s := range testenv.Repeats(setting{nodes: 3}, setting{nodes: 5}, setting{nodes: 3, unicast: true}) {
		s.quorumLoss, s.lastNode = cluster.QuorumLossSurvive, true
		throughReboot(t, s, outside{noGateway: true}, 14*time.Second, func(w *world) switchReboot { return switchReboot{guests: w.all()} })
	}
}

// The seeds of the sites with db decide about its role_by.
const (
	seedWithoutRoleBy = 2
	seedWithHook      = 6
)

// activeOn makes a node the active one of db, without a pin.
func (w *world) activeOn(n *node) {
	for _, pin := range []string{n.name, ""} {
		w.operator.propose(w.leader(), cluster.Command{Pin: &cluster.Pin{Service: "db", Buckets: "0", Node: pin}}, nil)
		w.settle("a move of db", time.Minute)
	}
	w.site.rest()
}

// One of the other nodes has a guest, so the log gets its claim. The check of a healthy site sees each reset of db.
func TestAClaimMovesOnlyItsOwnServicesL6(t *testing.T) {
	for _, s := range []setting{{seed: seedWithoutRoleBy}, {seed: seedWithoutRoleBy, asInit: true}, {seed: seedWithHook}} {
		s.nodes, s.quorumLoss, s.lastNode, s.one, s.fencedDB = 3, cluster.QuorumLossSurvive, true, true, true
		for _, length := range testenv.Repeats(3*time.Second, 14*time.Second) {
			throughReboot(t, s, outside{}, length, func(w *world) switchReboot {
				w.activeOn(w.all()[0])
				return switchReboot{guests: w.all()[2:]}
			})
		}
	}
}

// The voter gives way to a peer that has had a guest.
func TestAClaimOfOneOfTwoLeavesAFencedRoleS12(t *testing.T) {
	s := setting{seed: seedWithoutRoleBy, nodes: 2, quorumLoss: cluster.QuorumLossSurvive, one: true, fencedDB: true}
	throughReboot(t, s, outside{}, 3*time.Second, func(w *world) switchReboot {
		voter := w.leader()
		w.activeOn(voter)
		resets := w.resetsOf(voter)
		w.after(10*time.Second, func() {
			if !w.over() && (w.resetsOf(voter) != resets || w.serves(voter)&dbBucket == 0) {
				w.checker.fail("%s has lost the role or its connections", voter.name)
			}
		})
		return switchReboot{guests: w.followers()}
	})
}

func (w *world) resetsOf(n *node) (resets int) {
	w.writers.change(n, func(me *writer) { resets = me.resets })
	return resets
}

func TestASwitchRebootMovesNoRoleO9(t *testing.T) {
	const survive = cluster.QuorumLossSurvive
	for name, how := range map[string]func(w *world, active *node) switchReboot{
		"the other ports open first": func(_ *world, active *node) (r switchReboot) {
			r.opens[active.i] = 2 * time.Second
			return r
		},
		"the others stay together": func(w *world, active *node) switchReboot { return switchReboot{together: w.allBut(active)} },
		"the carriers go, and the active node's port opens last": func(_ *world, active *node) switchReboot {
			r := switchReboot{carrier: true}
			r.opens[active.i] = 2 * time.Second
			return r
		},
		"the carriers go, and its port opens first": func(w *world, active *node) switchReboot {
			r := switchReboot{carrier: true}
			for _, n := range w.allBut(active) {
				r.opens[n.i] = 2 * time.Second
			}
			return r
		},
		"the carriers go, and the agents talk": func(_ *world, active *node) switchReboot {
			r := switchReboot{carrier: true, management: true}
			r.opens[active.i] = 2 * time.Second
			return r
		},
	} {
		t.Run(name, func(t *testing.T) {
			for _, s := range testenv.Repeats(setting{nodes: 3, quorumLoss: survive, lastNode: true, fencedDB: true}, setting{nodes: 2}, setting{nodes: 2, quorumLoss: survive}) {
				for _, leads := range []bool{true, false} {
					s.seed, s.one, s.dbGrace = seedWithHook, true, cluster.DefaultGrace
					throughReboot(t, s, outside{}, 14*time.Second, func(w *world) switchReboot {
						active := map[bool]*node{true: w.leader(), false: w.followers()[0]}[leads]
						w.activeOn(active)
						return how(w, active)
					})
				}
			}
		})
	}
}

// The management switch is back first, port by port. The log still has the last node as ready.
func TestARebootOfBothSwitchesMovesNoRoleO9(t *testing.T) {
	s := setting{seed: seedWithHook, nodes: 3, one: true, dbGrace: cluster.DefaultGrace}
	for last := range 2 {
		throughReboot(t, s, outside{}, 16*time.Second, func(w *world) switchReboot {
			w.activeOn(w.all()[0])
			late := w.all()[1+last]
			for _, n := range w.allBut(late) {
				w.after(8*time.Second, cutOff(w, n, 0))
			}
			w.after(10*time.Second, cutOff(w, late, 0))
			return switchReboot{carrier: true, management: true}
		})
	}
}

// Rule O4 closes the service of a primary that cannot serve. Its connections must outlast that.
func TestAPrimaryWithoutACarrierKeepsItsConnectionsO4(t *testing.T) {
	s := setting{nodes: 3, one: true, manager: sentinel, dbGrace: time.Second}
	throughReboot(t, s, outside{}, 14*time.Second, func(*world) switchReboot { return switchReboot{carrier: true, management: true} })
}

// The router has run on the machine that has died. Clients on the nodes' own network get their resets in time, but
// the log keeps the grace for those that a switch may keep away.
func TestASilentGatewayDelaysOnlyTheEndOfAGraceInTheLogG3(t *testing.T) {
	bubble(t, setting{nodes: 3, lease: time.Second}, func(w *world) {
		w.drain = time.Hour
		if !w.startCluster() {
			return
		}
		time.Sleep(12 * w.timing.Lease)
		w.connect(hashmode.Range(0, webBuckets-1), time.Hour)
		dead := w.followers()[0]
		had := w.owned(dead).Len()
		w.checker.expect("a node and the gateway die", 0)
		w.air.change(func(a *air) { a.outside.silentGateway = true })
		defer stop(w, dead, 0)()
		time.Sleep(w.grace)
		w.wantConnections(dead, had, 0)
		time.Sleep(4 * time.Second)
		w.wantConnections(dead, had, had)
		time.Sleep(4 * time.Minute)
		w.within(0, "the log has the grace", func() bool { return w.draining(dead).Len() == had })
		w.within(time.Minute+w.grace, "it ends there, too", func() bool { return w.draining(dead).Empty() })
	}).report(t)
}

// The default route names a host that does not exist, so its silence says nothing about the switch.
func TestAGatewayThatHasNeverRepliedDelaysNoGraceG3(t *testing.T) {
	bubble(t, setting{nodes: 3, lease: time.Second}, func(w *world) {
		w.drain, w.air.outside = time.Hour, outside{noGateway: true}
		if !w.startCluster() {
			return
		}
		w.air.change(func(a *air) { a.outside = outside{silentGateway: true} })
		time.Sleep(12 * w.timing.Lease)
		w.connect(hashmode.Range(0, webBuckets-1), time.Hour)
		dead := w.all()[0] // it asks the gateway for all
		had := w.owned(dead).Len()
		w.checker.expect("a node dies", 0)
		defer stop(w, dead, 0)()
		time.Sleep(w.grace + 6*time.Second)
		w.wantConnections(dead, had, had)
	}).report(t)
}

// The router has run beside the active node. Hosts on the nodes' own network still reach the others.
func TestARoleDoesNotWaitForADeadGatewayWhileClientsComeO9(t *testing.T) {
	for _, s := range []setting{{nodes: 3}, {nodes: 2, quorumLoss: cluster.QuorumLossSurvive}} {
		s.seed, s.lease, s.one, s.dbGrace = seedWithHook, 300*time.Millisecond, true, cluster.DefaultGrace
		bubble(t, s, func(w *world) {
			if !w.startCluster() {
				return
			}
			dead := w.leader()
			w.activeOn(dead)
			w.site.disturb()
			w.checker.expect("the active node and the gateway die", 0)
			w.air.change(func(a *air) { a.outside.silentGateway = true })
			defer reboot(w, dead, 0)()
			w.awaitOtherActive(dead, s.dbGrace+3*time.Second)
		}).report(t)
	}
}

func (w *world) awaitOtherActive(than *node, limit time.Duration) {
	isActive := func(n *node) bool { return w.serves(n)&dbBucket != 0 }
	w.within(limit, "another node is active", func() bool { return slices.ContainsFunc(w.allBut(than), isActive) })
}

// Each time, the node is back before its grace is over.
func TestAFaultThatComesAgainDoesNotRenewTheGraceOfARoleO9(t *testing.T) {
	for name, c := range map[string]struct {
		fault      func(*world, *node, time.Duration) func()
		away, back time.Duration
		within     time.Duration
		// withoutTCP: only beacons pass in between.
		withoutTCP bool
	}{
		"a bad cable":        {fault: wrongVLAN, away: 1500 * time.Millisecond, back: 300 * time.Millisecond, within: 8 * time.Second, withoutTCP: true},
		"a port that blocks": {fault: together(wrongVLAN, cutOff), away: 3 * time.Second, back: 2 * time.Second, within: 18 * time.Second},
		"a carrier":          {fault: noCarrier, away: 4 * time.Second, back: time.Second, within: 12 * time.Second},
		"frequent stops":     {fault: stop, away: 4 * time.Second, back: 2 * time.Second, within: 18 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			s := setting{seed: seedWithHook, nodes: 3, lease: 300 * time.Millisecond, one: true, dbGrace: cluster.DefaultGrace}
			bubble(t, s, func(w *world) {
				if !w.startCluster() {
					return
				}
				active := w.followers()[0]
				w.activeOn(active)
				w.site.disturb()
				w.checker.expect(name, 0)
				if c.withoutTCP {
					defer cutOff(w, active, 0)()
				}
				for began := time.Now(); time.Since(began) < c.within; time.Sleep(c.back) {
					repair := c.fault(w, active, c.away)
					time.Sleep(c.away)
					repair()
				}
				w.awaitOtherActive(active, time.Second)
			}).report(t)
		})
	}
}
