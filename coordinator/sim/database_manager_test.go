package sim

import (
	"slices"
	"time"

	"earshot/raftstore/cluster"
)

// A manager promotes and demotes the copies of the database. Earshot only follows it.
type manager string

const (
	sentinel manager = "sentinel" // promotes, and demotes the old primary later
	patroni  manager = "patroni"  // demotes first, also a primary that returns
	dba      manager = "dba"      // stops the old primary first, and is slow
	scripted manager = "script"   // the test does it
)

var managers = []manager{sentinel, patroni, dba}

// delays are how long it takes to replace a dead primary, and to demote a second one.
func (m manager) delays() (failover, demotion time.Duration) {
	switch m {
	case sentinel:
		return 500 * time.Millisecond, 2 * time.Second
	case patroni:
		return time.Second, 0
	}
	return 2 * time.Second, 4 * time.Second
}

// management is what the manager knows. The lock of the database guards it.
type management struct {
	chosen    int       // the node that is to be the primary
	ran       time.Time // when its server last ran
	sole      time.Time // when no second primary ran beside it
	promoteAt time.Time
	// These are since the cluster was at rest.
	promotions int
	wasAway    [mostNodes]bool
}

// promote makes a node the primary, and demotes none. The caller holds the lock.
func (d *database) promote(n *node) {
	n.world.log.note(n, "database: promoted")
	s := &d.servers[n.i]
	s.primary, s.rows, s.wasActive = true, d.acknowledged, false
	d.chosen, d.ran, d.sole = n.i, time.Now(), time.Now()
	d.promotions++
}

// demote makes a node a replica of the chosen one, which gets its writes. The caller holds the lock.
func (d *database) demote(n *node) {
	n.world.log.note(n, "database: demoted")
	d.servers[n.i].primary = false
	for i, count := range d.servers[n.i].rows {
		d.servers[d.chosen].rows[i] = max(d.servers[d.chosen].rows[i], count)
	}
}

// manage is one step of the manager.
func (d *database) manage(w *world) {
	all, now := w.all(), time.Now()
	failover, demotion := w.manager.delays()
	d.mu.Lock()
	defer d.mu.Unlock()
	chosen := d.servers[d.chosen]
	replica := slices.IndexFunc(all, d.isReplica)
	second := slices.IndexFunc(all, func(n *node) bool { return n.i != d.chosen && d.servers[n.i].takesWrites() })
	if chosen.runs() {
		d.ran = now
	}
	if second < 0 {
		d.sole = now
	}
	switch {
	case now.Sub(d.ran) > failover && replica >= 0:
		d.promote(all[replica])
	case !chosen.runs():
	case !chosen.primary && now.After(d.promoteAt):
		d.promote(all[d.chosen])
	case second >= 0 && now.Sub(d.sole) >= demotion:
		d.demote(all[second])
	}
}

// isReplica reports whether the node can be promoted. The caller holds the lock.
func (d *database) isReplica(n *node) bool {
	return !n.witness && d.servers[n.i].runs() && !d.servers[n.i].primary
}

// switchover has the manager make a replica the primary.
func switchover(w *world, to *node, _ time.Duration) func() {
	d, all := &w.database, w.all()
	d.mu.Lock()
	defer d.mu.Unlock()
	switch old := all[d.chosen]; {
	case !d.isReplica(to):
	case w.manager == sentinel:
		d.promote(to)
	default:
		d.chosen, d.promoteAt = to.i, time.Now().Add(w.faultRandom.upTo(2*checkInterval))
		d.demote(old)
		if w.manager == dba {
			d.servers[old.i].recoversAt = time.Now().Add(2 * time.Second)
		}
	}
	return func() {}
}

func databaseEnds(w *world, n *node, _ time.Duration) func() {
	w.database.change(n, func(s *dbServer) { s.ends++ })
	return func() { w.database.change(n, func(s *dbServer) { s.ends-- }) }
}

func databaseOverloaded(w *world, n *node, _ time.Duration) func() {
	w.database.change(n, func(s *dbServer) { s.overloads++ })
	return func() { w.database.change(n, func(s *dbServer) { s.overloads-- }) }
}

func databaseFaults() []fault {
	return slices.Repeat([]fault{
		{"database switchover", bounded(2), switchover},
		{"database ends", bounded(2), databaseEnds},
		{"database overloaded", bounded(2), databaseOverloaded},
		{"reboot", bounded(4), reboot},
	}, 4)
}

// needsForce reports whether a primary is barred, and may stay so until an operator acts. After a single promotion
// that must not be needed, unless its agent or server was away, or the incumbent was forgotten before it stepped down.
func (w *world) needsForce(primary *node) bool {
	w.database.mu.Lock()
	unproven := w.database.promotions > 1 || w.database.wasAway[primary.i]
	w.database.mu.Unlock()
	severalFaults := w.burst.Load() || w.olderDisks.Load()
	return severalFaults && (unproven || w.checker.lostIncumbent()) && w.checker.isBarred(primary)
}

// lostIncumbent reports that the node which had the clients of db last has left the cluster.
func (j *checker) lostIncumbent() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.log.Services["db"].Map.At(0).Owner == ""
}

// isBarred reports whether the log bars a node from db.
func (j *checker) isBarred(n *node) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return slices.Contains(j.log.Services["db"].Barred, n.name)
}

// forcePrimary is the operator who compares the copies, and ends a bar with `move --force`.
func (w *world) forcePrimary(primary *node) {
	leader := w.leader()
	if leader != nil && w.excusedIf(w.needsForce(primary), primaryUnproven) {
		w.operator.propose(leader, cluster.Command{Pin: &cluster.Pin{Service: "db", Buckets: "0", Node: primary.name, Force: true}}, nil)
	}
}

// rest forgets what may have kept Earshot from seeing a replica.
func (d *database) rest() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.promotions, d.wasAway = 0, [mostNodes]bool{}
}
