package sim

import (
	"cmp"
	"math/bits"
	"net/netip"
	"slices"
	"time"

	"earshot/coordinator/readiness/health"
	"earshot/raftstore/cluster"
)

// roles reports whether db has role_by: hook, and the second address db6. That is so in half of the runs with db.
func (s setting) roles() bool {
	return s.one && s.manager == "" && s.seed > 2 && bits.OnesCount64(s.seed)%2 == 0
}

func (s setting) roleGrace() time.Duration { return cmp.Or(s.dbGrace, time.Duration(s.seed%3)*s.lease) }

func withRole(sim *simCluster, db cluster.Definition) []cluster.Definition {
	db.RoleBy, db.Grace = cluster.RoleByHook, sim.roleGrace()
	db6 := db
	db6.Name, db6.Address, db6.Follows = "db6", netip.MustParsePrefix("192.0.2.23/24"), "db"
	return []cluster.Definition{db, db6}
}

// byRole has both addresses of a role stand for each other, so that I1 holds across them (rule O10).
func byRole(sim *simCluster, mask uint64) uint64 {
	if both := uint64(roleBuckets); sim.roles() && mask&both != 0 {
		return mask | both
	}
	return mask
}

// serverBehavior is how the server that on_role starts misbehaves.
type serverBehavior struct {
	slow     time.Duration // to start and to stop
	stubborn bool          // it refuses to stop
	crashed  bool          // until the hook's next run
	failed   bool          // it has failed, or its node, so the next move is no planned one
}

// verdict is that of db's check, given that of the node's other servers.
func (ws *writerChecker) verdict(n *node, v health.Verdict) health.Verdict {
	if !n.sim.roles() {
		return v
	}
	ws.change(n, func(me *writerState) {
		if me.crashed {
			v = health.Verdict{State: health.Failing, Reason: "it has crashed"}
		}
		me.failed = me.failed || me.started && v.State == health.Failing
	})
	if v.State == health.Failing { // the node gives the role up before the log has that
		n.sim.roleFaults.note(n.name)
	}
	return v
}

// serverFaults meet the active node, while the role is moved to another one.
func serverFaults() []fault {
	with := func(name string, change func(w *writerState, on bool)) fault {
		return fault{name, bounded(1), func(sim *simCluster, to *node, _ time.Duration) func() {
			set := func(on bool) {
				for _, n := range sim.all() {
					sim.writers.change(n, func(me *writerState) { change(me, on) })
				}
			}
			set(true)
			if leader := sim.leader(); leader != nil {
				sim.operator.propose(leader, cluster.Command{Pin: &cluster.Pin{Service: "db", Buckets: "0", Node: to.name}}, nil)
			}
			return func() { set(false) }
		}}
	}
	return slices.Repeat([]fault{
		with("servers are slow", func(w *writerState, on bool) { w.slow = map[bool]time.Duration{true: time.Second}[on] }),
		with("servers refuse to stop", func(w *writerState, on bool) { w.stubborn = on }),
		with("a server crashes", func(w *writerState, on bool) { w.crashed = w.crashed || on && w.started }),
	}, 2)
}
