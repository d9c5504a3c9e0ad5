package leader

import (
	"iter"
	"sync"
	"sync/atomic"
	"time"

	"earshot/coordinator/protocol"
	"earshot/coordinator/status/warning"
	"earshot/raftstore/cluster"
)

// leaseTable has the leases of all nodes in one term. Its lock makes a grant and a declaration of death exclude each
// other (P4). All times are by this node's clock.
type leaseTable struct {
	timing  protocol.Timing
	claimed atomic.Bool // a node claims, and serves all buckets

	mu      sync.Mutex
	term    uint64 // 0: this node does not lead
	ready   bool   // an entry of the term is applied, so the state is current (P3)
	seenAll bool   // declareDead has seen all nodes: one without an entry has just joined
	commits commitTimes
	nodes   map[string]*nodeLease

	elected         time.Time // all leases of earlier terms began before this
	former          string    // the node that led before
	formerConfirmed time.Time // the former leader's own leases began before this
	noDeathBefore   time.Time
	starting        time.Time // the whole cluster may be starting until then

	// inheritedMove is the index of the last move before inheritedTerm: see noteInheritedMove.
	inheritedMove, inheritedTerm uint64
}

// nodeLease is what the leader knows of one node and its lease.
type nodeLease struct {
	serverID  string
	requested time.Time // when the newest granted request arrived
	until     time.Time // the node may have a lease until then

	declaredDead   bool
	replaced       bool   // declared dead because another server gets its name
	uncertainEpoch uint64 // the epoch of a proposed death whose outcome is unknown; otherwise 0

	lag

	noLeaseSince time.Time // the node has reported since then that it has no lease, less its time for maps
	hadLease     bool      // the node has reported in this term that it has one
	lastHeard    time.Time
	probation    probation

	// What the node has reported: see [protocol.Renewal]. Of renewals that overtake, the higher number counts.
	process    int64
	number     uint64
	restarting bool
	leaving    bool
	covered    bool
	lease      time.Duration
	version    string
	problems   []string
	tags       []warning.Tag
	notReady   map[string]string
	fallback   map[string]bool
	failed     map[string]protocol.FailedChecks
	holdDowns  map[string]time.Duration
	roles      map[string]protocol.Role
	stateIndex uint64 // the index of the state whose services notReady covers
	settings   *protocol.NodeSettings
	macs       map[string]string
	runQueue   float64
	foreign    protocol.ForeignFrames

	listen        string    // the node's address when it was last heard
	numberHeard   time.Time // when the renewal with the highest number arrived
	knownRestarts []int64

	readinessAt time.Time // when a change of its readiness was last proposed
}

// end closes the table: nothing is granted, and no node declared dead.
func (t *leaseTable) end() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.term, t.ready = 0, false
}

// endBefore closes the table if it is of an earlier term. The table of the present term stays open when Raft steps
// down: slow disks may keep the voters from electing anybody, and a majority still confirms each grant (P2).
func (t *leaseTable) endBefore(term uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.term != term {
		t.term, t.ready = 0, false
	}
}

// setReady says that an entry of the term has been applied.
func (t *leaseTable) setReady(term uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.ready = t.ready || t.term == term
}

// readyIn reports whether this node leads in the term and may grant leases.
func (t *leaseTable) readyIn(term uint64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.leadsReady(term)
}

// leadsReady is readyIn for callers that have the lock.
func (t *leaseTable) leadsReady(term uint64) bool { return t.ready && t.term == term }

// entry returns the node's entry, and creates it if there is none. A server with another disk gets a new one. The
// caller has the lock.
func (t *leaseTable) entry(now time.Time, n cluster.Node) *nodeLease {
	e := t.nodes[n.Name]
	if e == nil || e.serverID != n.ServerID {
		e = &nodeLease{serverID: n.ServerID}
		if n.RestartLease > 0 {
			// An earlier leader has granted the restart lease, perhaps just before the election.
			e.until = protocol.Latest(t.noDeathBefore, t.elected.Add(t.deadAfter(n))).Add(t.timing.DeadAfter(n.RestartLease))
		} else if t.seenAll {
			e.until = now.Add(t.deadAfter(n)) // it has just joined
		}
		t.nodes[n.Name] = e
	}
	return e
}

// entries are the nodes that were heard, in the order of their names. The caller has the lock.
func (t *leaseTable) entries(st *cluster.State) iter.Seq2[cluster.Node, *nodeLease] {
	return func(yield func(cluster.Node, *nodeLease) bool) {
		for _, name := range st.NodeNames() {
			n := st.Nodes[name]
			e := t.nodes[name]
			if e != nil && e.serverID == n.ServerID && !yield(n, e) {
				return
			}
		}
	}
}

// observe records what the node reports of itself. st is the leader's state.
func (e *nodeLease) observe(now time.Time, r protocol.Renewal, st *cluster.State, lease time.Duration) {
	switch {
	case !r.NoLease:
		e.noLeaseSince = time.Time{}
		e.hadLease = true
	case !e.hasNoLease() || now.Sub(e.lastHeard) > lease:
		e.noLeaseSince = now
	case r.Writing > 0 && r.Applied < st.Index: // its grants wait for the map (P3), and lag judges that time
		e.noLeaseSince = e.noLeaseSince.Add(now.Sub(e.lastHeard))
	}
	e.lastHeard = now
	e.probation.observe(now, r, e.process, e.until)
	newest := r.Process != e.process || r.Number >= e.number
	e.lag.observe(now, r, newest, st)
	if newest {
		e.version = r.Version
		e.problems = r.Problems
		e.tags = r.Tags
		e.notReady = r.NotReady
		e.fallback = r.FallbackReady
		e.failed = r.FailedChecks
		e.holdDowns = r.HoldDowns
		e.roles = r.Roles
		e.settings = r.Settings
		e.runQueue = r.Queue
		e.foreign = r.Foreign
		e.leaving = r.Leaving
		e.covered = r.Covered
		e.number = r.Number
		e.macs = r.MACs
		e.stateIndex = r.Knows
		e.numberHeard = now
	}
	e.process = r.Process
	e.restarting = r.Restarting
	e.lease = r.Lease
	e.listen = st.Nodes[r.Node].Listen
	e.knownRestarts = r.KnownRestarts
}

// hasNoLease reports whether the node's last renewal said that it has no lease.
func (e *nodeLease) hasNoLease() bool { return !e.noLeaseSince.IsZero() }

// inSync reports whether the node has a lease, and has applied its own last death or return.
func (e *nodeLease) inSync(now time.Time, n cluster.Node) bool {
	return !e.declaredDead && now.Before(e.until) && e.applied >= n.Changed
}
