package sim

import (
	"context"
	"fmt"
	"sync"
	"time"

	"earshot/coordinator/readiness/health"
	"earshot/raftstore/cause"
	"earshot/raftstore/cluster"
)

// With setting.manager, db has role_by: database. Each node has a copy with data, and a client writes at the virtual IP.

const (
	checkInterval = 200 * time.Millisecond
	writeInterval = 20 * time.Millisecond
)

// rows counts writes by the node that has acknowledged them.
type rows [mostNodes]int

// A dbServer is one node's database.
type dbServer struct {
	off        bool      // with its machine, until the agent starts
	ends       int       // faults that keep it down
	overloads  int       // faults under which it serves old sessions, and refuses the check
	recoversAt time.Time // it refuses all clients until then
	primary    bool
	// A primary has these. A replica has all, because replication loses nothing.
	rows      rows
	wasActive bool // since its promotion
}

func (s dbServer) listens() bool { return !s.off && s.ends == 0 }

func (s dbServer) runs() bool { return s.listens() && !time.Now().Before(s.recoversAt) }

func (s dbServer) takesWrites() bool { return s.runs() && s.primary }

func (s dbServer) verdict() health.Verdict {
	switch {
	case !s.listens():
		return health.Verdict{State: health.Failing, Reason: "connection refused"}
	case !s.runs():
		return health.Verdict{State: health.Failing, Reason: "the database system is starting up", Alive: true}
	case s.overloads > 0:
		return health.Verdict{State: health.Failing, Reason: "too many connections", Alive: true}
	case !s.primary:
		return health.Verdict{State: health.Failing, Reason: "read only", Alive: true, Replica: true}
	}
	return health.Verdict{State: health.Passing}
}

// database is all copies, and what their manager knows.
type database struct {
	mu           sync.Mutex
	servers      [mostNodes]dbServer
	acknowledged rows
	byOldState   rows          // acknowledged since the last rest, by a claimant that had missed a change
	recovery     time.Duration // of a server that starts
	managerState
}

func (d *database) change(n *node, do func(*dbServer)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	s := &d.servers[n.i]
	listened := s.listens()
	do(s)
	if s.listens() && !listened {
		s.recoversAt = time.Now().Add(d.recovery)
		d.wasAway[n.i] = true
	}
}

func (d *database) server(n *node) dbServer {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.servers[n.i]
}

// write has the client reach a node. It returns how many acknowledged writes that primary lacks, and how many of those
// are from a claim by an old state.
func (d *database) write(n *node) (lacks, byOldState int, wasActive bool) {
	claimsByOldState := n.claimsRoleByOldState()
	d.mu.Lock()
	defer d.mu.Unlock()
	s := &d.servers[n.i]
	if !s.takesWrites() {
		return 0, 0, false
	}
	for i, count := range d.acknowledged {
		lacks += count - s.rows[i]
		byOldState += min(count-s.rows[i], d.byOldState[i])
	}
	wasActive = s.wasActive
	d.acknowledged[n.i]++
	if claimsByOldState {
		d.byOldState[n.i]++
	}
	s.rows, s.wasActive = d.acknowledged, true
	return lacks, byOldState, wasActive
}

// soleRightPrimary is the only node that takes writes, if it has all of them and passes its check.
func (d *database) soleRightPrimary(all []*node) (sole *node) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, n := range all {
		s := d.servers[n.i]
		if !s.takesWrites() {
			continue
		}
		if sole != nil || s.rows != d.acknowledged || s.overloads > 0 {
			return nil
		}
		sole = n
	}
	return sole
}

// judgeWrite fails if the client reaches a primary that lacks a write which was acknowledged since its promotion.
func (sim *simCluster) judgeWrite(n *node) {
	lacks, byOldState, wasActive := sim.database.write(n)
	brief := time.Duration(lacks)*writeInterval <= 2*sim.timing.Lease+3*checkInterval
	switch {
	case lacks == 0:
	case sim.excusedIf(sim.maySplit(dbBucket, sim.healsIn), splitWriters):
	case sim.followsFromOverlap(dbBucket, n):
	case sim.excusedIf(lacks == byOldState, writesByOldState):
	case sim.excusedIf(n.claimsRoleByOldState(), failoverMissed):
	case sim.excusedIf(!wasActive && (brief || sim.burst.Load()), promotionUnseen):
	default:
		sim.checker.fail("O8: a client reaches %s, which lacks %d acknowledged writes", n.name, lacks)
	}
}

// unsettled says which copy is not as it must be at rest.
func (d *database) unsettled(sim *simCluster, st *cluster.State) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, n := range sim.all() {
		s := d.servers[n.i]
		if !n.witness && (!s.runs() || s.primary != (n.i == d.chosen)) {
			return fmt.Sprintf("the database of %s is %+v", n.name, s)
		}
		if !n.witness && !s.primary && st.Nodes[n.name].NotReady["db"] != cause.ReplicaText {
			return n.name + " is not known as a replica"
		}
	}
	if barred := st.Services["db"].Barred; len(barred) > 0 {
		return fmt.Sprintf("%v are barred", barred)
	}
	return ""
}

// databaseCheck asks a node's database at intervals, so the agent learns late of each change.
type databaseCheck struct {
	process *process

	mu      sync.Mutex
	verdict health.Verdict
	passes  uint64
}

func (c *databaseCheck) Run(ctx context.Context, changed func()) error {
	for c.process.pass() {
		if c.ask() {
			changed()
		}
		if wait(checkInterval, ctx.Done()) != nil {
			break
		}
	}
	return nil
}

func (c *databaseCheck) ask() (changed bool) {
	n := c.process.node
	v := n.sim.database.server(n).verdict()
	if v.State == health.Failing && n.kernel.answersAll() { // no log gets the fault of a claimant
		n.sim.roleFaults.note(n.name)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if v.State == health.Passing {
		c.passes++
	}
	changed, c.verdict = v != c.verdict, v
	return changed
}

func (c *databaseCheck) Verdicts() map[string]health.Verdict {
	c.mu.Lock()
	defer c.mu.Unlock()
	return map[string]health.Verdict{"db": c.verdict}
}

func (c *databaseCheck) Measure() map[string]health.Measured {
	c.mu.Lock()
	defer c.mu.Unlock()
	return map[string]health.Measured{"db": {Passes: c.passes}}
}
