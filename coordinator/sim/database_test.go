package sim

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/raftstore/cause"
)

// withActiveNode plays a script on a cluster with db. If that is a database, the first node is its primary.
func withActiveNode(t *testing.T, s setting, play func(sim *simCluster, first, second *node)) {
	t.Helper()
	s.lease, s.one, s.noClients = 300*time.Millisecond, true, true
	o := bubble(t, s, func(sim *simCluster) {
		if sim.startCluster() {
			time.Sleep(12 * sim.timing.Lease)
			play(sim, sim.all()[0], sim.all()[1])
		}
	})
	if o.violation != "" {
		t.Fatalf("%s\n%s", o.violation, o.story)
	}
}

// twoAndAWitness has no manager but the script.
var twoAndAWitness = setting{seed: 3, nodes: 3, manager: scripted}

func (sim *simCluster) promote(n *node) {
	sim.database.change(n, func(*dbServer) { sim.database.promote(n) })
}

func (sim *simCluster) demote(n *node) {
	sim.database.change(n, func(*dbServer) { sim.database.demote(n) })
}

// failOver ends the first node, and has the second one take writes.
func (sim *simCluster) failOver(first, second *node) (boot func()) {
	boot = reboot(sim, first, 0)
	sim.promote(second)
	sim.awaitActive(second)
	time.Sleep(time.Second)
	return boot
}

// The old primary fails its check for a while, in each way that does not show that it has caught up.
func TestAStalePrimaryGetsNoClientO8(t *testing.T) {
	readOnly := func(sim *simCluster, n *node, _ time.Duration) func() {
		sim.database.change(n, func(s *dbServer) { s.primary = false })
		return func() { sim.database.change(n, func(s *dbServer) { s.primary = true }) }
	}
	for name, c := range map[string]struct {
		fault  func(*simCluster, *node, time.Duration) func()
		beside bool // the new primary runs meanwhile
	}{
		"it recovers":            {fault: databaseEnds, beside: false},
		"it is overloaded":       {fault: databaseOverloaded, beside: true},
		"it starts as read-only": {fault: readOnly, beside: false},
	} {
		t.Run(name, func(t *testing.T) {
			withActiveNode(t, twoAndAWitness, func(sim *simCluster, old, promoted *node) {
				boot := sim.failOver(old, promoted)
				if !c.beside {
					reboot(sim, promoted, 0)
				}
				repair := c.fault(sim, old, 0)
				boot()
				time.Sleep(8 * time.Second)
				reboot(sim, promoted, 0)
				repair()
				time.Sleep(8 * time.Second)
				promoted.start()
				sim.awaitActive(promoted)
			})
		})
	}
}

// A replica is promoted, but the active node goes on with its writes, and then dies.
func TestAPrimaryBesideTheActiveOneDoesNotSucceedItO8(t *testing.T) {
	for name, blind := range map[string]func(*simCluster, *node, time.Duration) func(){
		"in sight":          func(*simCluster, *node, time.Duration) func() { return func() {} },
		"without its agent": kill,
		"overloaded":        databaseOverloaded,
	} {
		t.Run(name, func(t *testing.T) {
			withActiveNode(t, twoAndAWitness, func(sim *simCluster, active, second *node) {
				repair := blind(sim, second, 0)
				sim.promote(second)
				time.Sleep(5 * time.Second)
				databaseEnds(sim, active, 0)
				repair()
				time.Sleep(5 * time.Second)
			})
		})
	}
}

func TestASwitchoverThereAndBackIsServedO8(t *testing.T) {
	for _, m := range managers {
		t.Run(string(m), func(t *testing.T) {
			withActiveNode(t, setting{seed: 3, nodes: 3, manager: m}, func(sim *simCluster, first, second *node) {
				sim.checker.setBound("switchover", bounded(2)(sim))
				for _, to := range []*node{second, first, second} {
					sim.within(5*time.Second, "a replica", func() bool { return sim.database.server(to).verdict().Replica })
					time.Sleep(2 * checkInterval) // a check must see it
					if m == dba {                 // who waits for healthy
						sim.settle("the last switchover", time.Minute)
					}
					switchover(sim, to, 0)
					sim.awaitActive(to)
				}
			})
		})
	}
}

// All agents restart between the promotion and the demotion.
func TestAPromotedReplicaIsKnownAfterARestartO8(t *testing.T) {
	withActiveNode(t, twoAndAWitness, func(sim *simCluster, first, second *node) {
		sim.promote(second)
		time.Sleep(3 * time.Second)
		sim.allGo(time.Millisecond, time.Second, (*node).kill)
		sim.awaitActive(first)
		sim.demote(first)
		sim.awaitActive(second)
	})
}

// The primary dies while the replica is unknown. Only one that has run all the time has its last writes.
func TestAReplicaThatWasOffIsNotTrustedO8(t *testing.T) {
	for served, absence := range map[bool]func(*simCluster, *node, time.Duration) func(){true: databaseOverloaded, false: reboot} {
		withActiveNode(t, twoAndAWitness, func(sim *simCluster, first, second *node) {
			repair := absence(sim, second, 0)
			time.Sleep(5 * time.Second)
			databaseEnds(sim, first, 0)
			repair()
			time.Sleep(5 * time.Second)
			sim.promote(second)
			time.Sleep(5 * time.Second)
			if got := sim.serves(second)&dbBucket != 0; got != served {
				sim.checker.fail("O8: %s serves: %v", second.name, got)
			}
		})
	}
}

// The log has no bar of a node that was forgotten. It joins anew while the primary is down.
func TestAForgottenPrimaryGetsNoClientO8(t *testing.T) {
	withActiveNode(t, setting{seed: 4, nodes: 3, manager: scripted}, func(sim *simCluster, old, promoted *node) {
		boot := sim.failOver(old, promoted)
		sim.within(5*time.Second, "forgotten", func() bool { return sim.operator.forgetOnce(sim.leader(), old) })
		old.wipe()
		databaseEnds(sim, promoted, 0)
		boot()
		sim.within(20*time.Second, "it has a lease", func() bool { return sim.serves(old) != 0 })
		time.Sleep(5 * time.Second)
	})
}

// The replica is promoted while its check gets no answer. The old primary is forgotten, joins anew, has the role again,
// and becomes a replica. No check has seen the promotion, so the operator must end the bar.
func TestAnUnseenPromotionBesideAForgottenPrimaryNeedsForceO8(t *testing.T) {
	withActiveNode(t, setting{seed: 4, nodes: 3, manager: scripted}, func(sim *simCluster, old, promoted *node) {
		sim.randomFaults = true // so that I2 counts from the last repair
		sim.burst.Store(true)
		sim.checker.suspendBound("several faults")
		repair := databaseOverloaded(sim, promoted, 0)
		sim.within(5*time.Second, "barred", func() bool { return sim.checker.isBarred(promoted) })
		old.kill()
		sim.within(5*time.Second, "a leader", func() bool { return sim.leader() != nil })
		sim.within(5*time.Second, "forgotten", func() bool { return sim.operator.forgetOnce(sim.leader(), old) })
		sim.promote(promoted)
		old.wipe()
		old.start()
		sim.awaitActive(old)
		sim.demote(old)
		time.Sleep(time.Second)
		repair()
		sim.settle("several faults", time.Minute)
		sim.count(func(c *coverage) { assert.Positive(t, c.Excuses[primaryUnproven], "no force was needed") })
	})
}

// A fault that begins before a check has seen the replica is no first fault: a promotion may then need force.
func TestAClusterIsAtRestOnlyWhenItKnowsItsReplicas(t *testing.T) {
	withActiveNode(t, twoAndAWitness, func(sim *simCluster, _, replica *node) {
		reason := func() string { return sim.leader().running().store.State().Nodes[replica.name].NotReady["db"] }
		repair := databaseOverloaded(sim, replica, 0)
		sim.within(5*time.Second, "its check fails", func() bool { return reason() != cause.ReplicaText })
		repair()
		sim.settle("the overload", time.Minute)
		assert.Equal(t, cause.ReplicaText, reason())
	})
}

// A replica returns as a primary, and the active node is read-only for a while. Nobody has switched over.
func TestAReplicaThatReturnsAsAPrimaryIsNoSwitchoverO8(t *testing.T) {
	for _, absence := range []func(*simCluster, *node, time.Duration) func(){databaseEnds, reboot} {
		withActiveNode(t, twoAndAWitness, func(sim *simCluster, active, second *node) {
			repair := absence(sim, second, 0)
			sim.promote(second)
			time.Sleep(5 * time.Second)
			repair()
			time.Sleep(5 * time.Second)
			sim.database.change(active, func(s *dbServer) { s.primary = false })
			time.Sleep(5 * time.Second)
		})
	}
}

// The voter of two drops all input. Its peer has only a replica, but can serve all other services.
func TestAReplicaTakesTheOtherServicesOverS21(t *testing.T) {
	surviving(t, setting{seed: 4, nodes: 2, one: true, clients: true, manager: scripted}, func(sim *simCluster) {
		voter, peer := sim.leader(), sim.followers()[0]
		sim.demote(sim.all()[0])
		sim.promote(voter)
		sim.settle("the voter is the primary", time.Minute)
		repair := amidClients(4*time.Second, dropInput)(sim, voter, 10*time.Second)
		defer repair()
		sim.within(handshakeBound(sim), "the peer serves", func() bool { return sim.serves(peer) == everything })
	})
}
