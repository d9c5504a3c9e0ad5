package sim

import (
	"cmp"
	"math/bits"
	"net/netip"
	"slices"
	"time"

	"earshot/coordinator/health"
	"earshot/raftstore/cluster"
)

// roles reports whether db has role_by: hook, and the second address db6. That is so in half of the runs with db.
func (s setting) roles() bool {
	return s.one && s.manager == "" && s.seed > 2 && bits.OnesCount64(s.seed)%2 == 0
}

func (s setting) roleGrace() time.Duration { return cmp.Or(s.dbGrace, time.Duration(s.seed%3)*s.lease) }

func withRole(w *world, db cluster.Definition) []cluster.Definition {
	db.RoleBy, db.Grace = cluster.RoleByHook, w.roleGrace()
	db6 := db
	db6.Name, db6.Address, db6.Follows = "db6", netip.MustParsePrefix("192.0.2.23/24"), "db"
	return []cluster.Definition{db, db6}
}

// byRole has both addresses of a role stand for each other, so that I1 holds across them (rule O10).
func byRole(w *world, mask uint64) uint64 {
	if both := uint64(roleBuckets); w.roles() && mask&both != 0 {
		return mask | both
	}
	return mask
}

// temper is how the server that on_role starts misbehaves.
type temper struct {
	slow     time.Duration // to start and to stop
	stubborn bool          // it refuses to stop
	crashed  bool          // until the hook's next run
	failed   bool          // it has failed, or its node, so the next move is no planned one
}

// verdict is that of db's check, given that of the node's other servers.
func (ws *writers) verdict(n *node, v health.Verdict) health.Verdict {
	if !n.world.roles() {
		return v
	}
	ws.change(n, func(me *writer) {
		if me.crashed {
			v = health.Verdict{State: health.Failing, Reason: "it has crashed"}
		}
		me.failed = me.failed || me.started && v.State == health.Failing
	})
	return v
}

// serverFaults meet the active node, while the role is moved to another one.
func serverFaults() []fault {
	with := func(name string, change func(w *writer, on bool)) fault {
		return fault{name, bounded(1), func(w *world, to *node, _ time.Duration) func() {
			set := func(on bool) {
				for _, n := range w.all() {
					w.writers.change(n, func(me *writer) { change(me, on) })
				}
			}
			set(true)
			if leader := w.leader(); leader != nil {
				w.operator.propose(leader, cluster.Command{Pin: &cluster.Pin{Service: "db", Buckets: "0", Node: to.name}}, nil)
			}
			return func() { set(false) }
		}}
	}
	return slices.Repeat([]fault{
		with("servers are slow", func(w *writer, on bool) { w.slow = map[bool]time.Duration{true: time.Second}[on] }),
		with("servers refuse to stop", func(w *writer, on bool) { w.stubborn = on }),
		with("a server crashes", func(w *writer, on bool) { w.crashed = w.crashed || on && w.started }),
	}, 2)
}
