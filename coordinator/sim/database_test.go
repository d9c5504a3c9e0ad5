package sim

import (
	"testing"
	"time"
)

// withActiveNode plays a script on a cluster with db. If that is a database, the first node is its primary.
func withActiveNode(t *testing.T, s setting, play func(w *world, first, second *node)) {
	t.Helper()
	s.lease, s.one, s.noClients = 300*time.Millisecond, true, true
	o := bubble(t, s, func(w *world) {
		if w.startCluster() {
			time.Sleep(12 * w.timing.Lease)
			play(w, w.all()[0], w.all()[1])
		}
	})
	if o.violation != "" {
		t.Fatalf("%s\n%s", o.violation, o.story)
	}
}

// twoAndAWitness has no manager but the script.
var twoAndAWitness = setting{seed: 3, nodes: 3, manager: scripted}

func (w *world) promote(n *node) { w.database.change(n, func(*dbServer) { w.database.promote(n) }) }

func (w *world) demote(n *node) { w.database.change(n, func(*dbServer) { w.database.demote(n) }) }

// failOver ends the first node, and has the second one take writes.
func (w *world) failOver(first, second *node) (boot func()) {
	boot = reboot(w, first, 0)
	w.promote(second)
	w.awaitActive(second)
	time.Sleep(time.Second)
	return boot
}

// The old primary fails its check for a while, in each way that does not show that it has caught up.
func TestAStalePrimaryGetsNoClientO8(t *testing.T) {
	readOnly := func(w *world, n *node, _ time.Duration) func() {
		w.database.change(n, func(s *dbServer) { s.primary = false })
		return func() { w.database.change(n, func(s *dbServer) { s.primary = true }) }
	}
	for name, c := range map[string]struct {
		fault  func(*world, *node, time.Duration) func()
		beside bool // the new primary runs meanwhile
	}{
		"it recovers":            {databaseEnds, false},
		"it is overloaded":       {databaseOverloaded, true},
		"it starts as read-only": {readOnly, false},
	} {
		t.Run(name, func(t *testing.T) {
			withActiveNode(t, twoAndAWitness, func(w *world, old, promoted *node) {
				boot := w.failOver(old, promoted)
				if !c.beside {
					reboot(w, promoted, 0)
				}
				repair := c.fault(w, old, 0)
				boot()
				time.Sleep(8 * time.Second)
				reboot(w, promoted, 0)
				repair()
				time.Sleep(8 * time.Second)
				promoted.start()
				w.awaitActive(promoted)
			})
		})
	}
}

// A replica is promoted, but the active node goes on with its writes, and then dies.
func TestAPrimaryBesideTheActiveOneDoesNotSucceedItO8(t *testing.T) {
	for name, blind := range map[string]func(*world, *node, time.Duration) func(){
		"in sight":          func(*world, *node, time.Duration) func() { return func() {} },
		"without its agent": kill,
		"overloaded":        databaseOverloaded,
	} {
		t.Run(name, func(t *testing.T) {
			withActiveNode(t, twoAndAWitness, func(w *world, active, second *node) {
				repair := blind(w, second, 0)
				w.promote(second)
				time.Sleep(5 * time.Second)
				databaseEnds(w, active, 0)
				repair()
				time.Sleep(5 * time.Second)
			})
		})
	}
}

func TestASwitchoverThereAndBackIsServedO8(t *testing.T) {
	for _, m := range managers {
		t.Run(string(m), func(t *testing.T) {
			withActiveNode(t, setting{seed: 3, nodes: 3, manager: m}, func(w *world, first, second *node) {
				w.checker.expect("switchover", bounded(2)(w))
				for _, to := range []*node{second, first, second} {
					w.within(5*time.Second, "a replica", func() bool { return w.database.server(to).verdict().Replica })
					time.Sleep(2 * checkInterval) // a check must see it
					if m == dba {                 // who waits for healthy
						w.settle("the last switchover", time.Minute)
					}
					switchover(w, to, 0)
					w.awaitActive(to)
				}
			})
		})
	}
}

// All agents restart between the promotion and the demotion.
func TestAPromotedReplicaIsKnownAfterARestartO8(t *testing.T) {
	withActiveNode(t, twoAndAWitness, func(w *world, first, second *node) {
		w.promote(second)
		time.Sleep(3 * time.Second)
		w.allGo(time.Millisecond, time.Second, (*node).kill)
		w.awaitActive(first)
		w.demote(first)
		w.awaitActive(second)
	})
}

// The primary dies while the replica is unknown. Only one that has run all the time has its last writes.
func TestAReplicaThatWasOffIsNotTrustedO8(t *testing.T) {
	for served, absence := range map[bool]func(*world, *node, time.Duration) func(){true: databaseOverloaded, false: reboot} {
		withActiveNode(t, twoAndAWitness, func(w *world, first, second *node) {
			repair := absence(w, second, 0)
			time.Sleep(5 * time.Second)
			databaseEnds(w, first, 0)
			repair()
			time.Sleep(5 * time.Second)
			w.promote(second)
			time.Sleep(5 * time.Second)
			if got := w.serves(second)&dbBucket != 0; got != served {
				w.checker.fail("O8: %s serves: %v", second.name, got)
			}
		})
	}
}

// The log has no bar of a node that was forgotten. It joins anew while the primary is down.
func TestAForgottenPrimaryGetsNoClientO8(t *testing.T) {
	withActiveNode(t, setting{seed: 4, nodes: 3, manager: scripted}, func(w *world, old, promoted *node) {
		boot := w.failOver(old, promoted)
		w.within(5*time.Second, "forgotten", func() bool { return w.operator.forgetOnce(w.leader(), old) })
		old.wipe()
		databaseEnds(w, promoted, 0)
		boot()
		w.within(20*time.Second, "it has a lease", func() bool { return w.serves(old) != 0 })
		time.Sleep(5 * time.Second)
	})
}

// A replica returns as a primary, and the active node is read-only for a while. Nobody has switched over.
func TestAReplicaThatReturnsAsAPrimaryIsNoSwitchoverO8(t *testing.T) {
	for _, absence := range []func(*world, *node, time.Duration) func(){databaseEnds, reboot} {
		withActiveNode(t, twoAndAWitness, func(w *world, active, second *node) {
			repair := absence(w, second, 0)
			w.promote(second)
			time.Sleep(5 * time.Second)
			repair()
			time.Sleep(5 * time.Second)
			w.database.change(active, func(s *dbServer) { s.primary = false })
			time.Sleep(5 * time.Second)
		})
	}
}

// The voter of two drops all input. Its peer has only a replica, but can serve all other services.
func TestAReplicaTakesTheOtherServicesOverS21(t *testing.T) {
	surviving(t, setting{seed: 4, nodes: 2, one: true, clients: true, manager: scripted}, func(w *world) {
		voter, peer := w.leader(), w.followers()[0]
		w.demote(w.all()[0])
		w.promote(voter)
		w.settle("the voter is the primary", time.Minute)
		repair := amidClients(4*time.Second, dropInput)(w, voter, 10*time.Second)
		defer repair()
		w.within(handshakeBound(w), "the peer serves", func() bool { return w.serves(peer) == everything })
	})
}
