package sim

import (
	"slices"
	"time"

	"earshot/raftstore/cluster"
)

// databaseManager promotes and demotes the copies of the database. Earshot only follows it.
type databaseManager string

const (
	sentinel databaseManager = "sentinel" // promotes, and demotes the old primary later
	patroni  databaseManager = "patroni"  // demotes first, also a primary that returns
	dba      databaseManager = "dba"      // stops the old primary first, and is slow
	scripted databaseManager = "script"   // the test does it
)

var managers = []databaseManager{sentinel, patroni, dba}

// delays are how long it takes to replace a dead primary, and to demote a second one.
func (m databaseManager) delays() (failover, demotion time.Duration) {
	switch m {
	case sentinel:
		return 500 * time.Millisecond, 2 * time.Second
	case patroni:
		return time.Second, 0
	}
	return 2 * time.Second, 4 * time.Second
}

// managerState is what the manager knows. The lock of the database guards it.
type managerState struct {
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
	n.sim.log.note(n, "database: promoted")
	s := &d.servers[n.i]
	s.primary, s.rows, s.wasActive = true, d.acknowledged, false
	d.chosen, d.ran, d.sole = n.i, time.Now(), time.Now()
	d.promotions++
}

// demote makes a node a replica of the chosen one, which gets its writes. The caller holds the lock.
func (d *database) demote(n *node) {
	n.sim.log.note(n, "database: demoted")
	d.servers[n.i].primary = false
	for i, count := range d.servers[n.i].rows {
		d.servers[d.chosen].rows[i] = max(d.servers[d.chosen].rows[i], count)
	}
}

// manage is one step of the manager.
func (d *database) manage(sim *simCluster) {
	all, now := sim.all(), time.Now()
	failover, demotion := sim.manager.delays()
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
func switchover(sim *simCluster, to *node, _ time.Duration) func() {
	d, all := &sim.database, sim.all()
	d.mu.Lock()
	defer d.mu.Unlock()
	switch old := all[d.chosen]; {
	case !d.isReplica(to):
	case sim.manager == sentinel:
		d.promote(to)
	default:
		d.chosen, d.promoteAt = to.i, time.Now().Add(sim.faultRandom.upTo(2*checkInterval))
		d.demote(old)
		if sim.manager == dba {
			d.servers[old.i].recoversAt = time.Now().Add(2 * time.Second)
		}
	}
	return func() {}
}

func databaseEnds(sim *simCluster, n *node, _ time.Duration) func() {
	sim.database.change(n, func(s *dbServer) { s.ends++ })
	return func() { sim.database.change(n, func(s *dbServer) { s.ends-- }) }
}

func databaseOverloaded(sim *simCluster, n *node, _ time.Duration) func() {
	sim.database.change(n, func(s *dbServer) { s.overloads++ })
	return func() { sim.database.change(n, func(s *dbServer) { s.overloads-- }) }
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
func (sim *simCluster) needsForce(primary *node) bool {
	sim.database.mu.Lock()
	unproven := sim.database.promotions > 1 || sim.database.wasAway[primary.i]
	sim.database.mu.Unlock()
	severalFaults := sim.burst.Load() || sim.olderDisks.Load()
	return severalFaults && (unproven || sim.checker.lostIncumbent()) && sim.checker.isBarred(primary)
}

// lostIncumbent reports that a node has left the cluster while it had the role, since the cluster was at rest. The bars
// that it leaves outlast the next node that gets the role.
func (c *checker) lostIncumbent() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.incumbentLeft
}

// lacksIncumbent reports that no member has had the clients of db last.
func lacksIncumbent(st *cluster.State) bool {
	db, defined := st.Services["db"]
	return defined && db.Map.At(0).Owner == ""
}

// isBarred reports whether the log bars a node from db.
func (c *checker) isBarred(n *node) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Contains(c.log.Services["db"].Barred, n.name)
}

// forcePrimary is the operator who compares the copies, and ends a bar with `move --force`.
func (sim *simCluster) forcePrimary(primary *node) {
	leader := sim.leader()
	if leader != nil && sim.excusedIf(sim.needsForce(primary), primaryUnproven) {
		sim.operator.propose(leader, cluster.Command{Pin: &cluster.Pin{Service: "db", Buckets: "0", Node: primary.name, Force: true}}, nil)
	}
}

// rest forgets what may have kept Earshot from seeing a replica.
func (d *database) rest() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.promotions, d.wasAway = 0, [mostNodes]bool{}
	d.byOldState = rows{}
}
