package leader

import (
	"errors"
	"fmt"
	"iter"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"earshot/coordinator/protocol"
	"earshot/internal/warning"
	"earshot/raftstore/cluster"
)

// The reasons for which the leader grants no lease, beside errDeclaredDead.
var (
	errBehind       = errors.New("the node does not follow the cluster's state")
	errNoLease      = errors.New("the node reports no lease although it was granted some: check the path from the leader to the node")
	errLeaseUnknown = errors.New("the length of the node's lease is not in the cluster's state yet")
)

// leaseTable has the leases of all nodes in one term. Its lock makes a grant and a declaration of
// death exclude each other (rule P4). All times are by this node's clock.
type leaseTable struct {
	timing  protocol.Timing
	claimed atomic.Bool // one of two nodes answers for both

	mu      sync.Mutex
	term    uint64 // 0: this node does not lead
	ready   bool   // an entry of the term is applied (rule P3)
	seenAll bool   // declareDead has seen all nodes: one without an entry has just joined
	commits commitTimes
	nodes   map[string]*nodeLease

	elected         time.Time // leases of earlier terms were asked for before this
	former          string    // the node that led before
	formerConfirmed time.Time // leases for that one were asked for before this
	noDeathBefore   time.Time
	starting        time.Time // the whole cluster may be starting until then

	inheritedMove, inheritedTerm uint64 // see inherit; the second is a term
}

// nodeLease is what the leader knows of one node and its lease.
type nodeLease struct {
	serverID  string
	requested time.Time // when the newest request came in that was granted
	until     time.Time // the node may have a lease until then

	declaredDead   bool
	replaced       bool   // declared dead because another server gets its name
	uncertainEpoch uint64 // the epoch from which its death was planned, if that may still come through

	lag

	noLeaseSince time.Time // the node has reported without a break since then that it has no lease
	hadLease     bool      // the node has reported in this term that it has one
	lastHeard    time.Time
	probation    probation

	// The node's own words. A renewal may overtake another: the one with the higher number counts.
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
	holdDowns  map[string]time.Duration
	roles      map[string]protocol.Role
	stateIndex uint64 // the index of the state that these two are about
	settings   *protocol.NodeSettings
	macs       map[string]string
	runQueue   float64
	foreign    protocol.ForeignFrames

	listen        string    // the node's address when it was last heard
	numberHeard   time.Time // when number came
	knownRestarts []int64

	readinessAt time.Time // when its readiness was last handed on to be committed
}

// end closes the table: nothing is granted, and no node declared dead.
func (t *leaseTable) end() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.term, t.ready = 0, false
}

// endBefore closes the table of an earlier term. That of the present term stays open when Raft steps down:
// slow disks may keep the voters from electing anybody, and each grant has their confirmation (rule P2).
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

// stateLog is the part of the store that a grant needs.
type stateLog interface {
	State() *cluster.State
	LastChange() uint64
}

// grant grants a lease for a request that came at the given time. A majority has confirmed this
// leader for it.
func (l *Leader) grant(arrived time.Time, term uint64, r protocol.Renewal) (protocol.Grant, error) {
	err := l.leases.checkSender(arrived, l.store.State(), r)
	if err != nil {
		return protocol.Grant{}, err
	}
	if l.grantsHeld.Load() {
		return protocol.Grant{}, protocol.ErrNotReady
	}
	err = l.checkLastNode(time.Now(), r)
	if err != nil {
		return protocol.Grant{}, err
	}
	l.cutServedRoles(r)
	if r.Claims && !r.LastNode {
		l.claimedRoles.Store(new(protocol.Claimed(r.Roles)))
		if !l.claimEntered(r) {
			return protocol.Grant{}, errClaims
		}
	}
	if l.store.State().Pair.Excludes(r.Node) && (!l.node.Answers() || l.claimant() != "") {
		return protocol.Grant{}, errPairUnsettled
	}
	err = l.states.check(l.store.Digest(), r)
	if errors.Is(err, errOutvoted) {
		l.outvoted.Store(true)
		protocol.Signal(l.wake)
	} else if err != nil {
		return protocol.Grant{}, err
	}
	awaitsClaim := r.HoldsBack || r.Node == l.quorum.node && l.claimant() != ""
	if r.NoLease && awaitsClaim {
		l.leases.holdsBack(time.Now(), r.Node)
	}
	bound, err := l.leases.grant(arrived, time.Now(), term, l.store, r)
	if err != nil {
		return protocol.Grant{}, err
	}
	n := l.store.State().Nodes[r.Node]
	readinessChanged := !maps.Equal(n.NotReady, r.NotReady) || !maps.Equal(n.FallbackReady, r.FallbackReady)
	if readinessChanged || len(r.MACs) > 0 {
		protocol.Signal(l.wake)
	}
	// As a new owner, this node may have heard of a release that no renewal has told (rule V2).
	bound = max(bound, min(l.progress.All()[r.Node].Applied, l.store.LastChange()))
	l.progress.Learn(protocol.ProgressOfAll{r.Node: r.Progress})
	if index := l.installing.Load(); index > 0 && r.Applied >= index {
		protocol.Signal(l.wake) // the next step may begin
	}
	g := protocol.Grant{Term: term, Bound: bound, Progress: l.progress.All()}
	g.QuorumEnds, g.Uncovered = l.restarts(time.Now())
	if !g.QuorumEnds && r.Covered {
		l.leases.uncover(r.Node)
	}
	return g, nil
}

// grant enters a lease for a request that came in at the given time, and returns the index of the
// map that the node needs for it (rule P3). A quorum has confirmed this leader since then (rule
// P2). The state is read under the lock: an older one might not know yet that the node restarts,
// and would cut its restart lease short.
func (t *leaseTable) grant(arrived, now time.Time, term uint64, log stateLog, r protocol.Renewal) (bound uint64, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.term == 0 || t.term != term:
		return 0, protocol.ErrNotLeader
	case !t.ready:
		return 0, protocol.ErrNotReady
	}
	st := log.State()
	n, known := st.Nodes[r.Node]
	if !known || n.ServerID != r.ServerID {
		return 0, notMember(r)
	}
	e := t.entry(now, n)
	if e.declaredDead {
		return 0, errDeclaredDead
	}
	err = e.checkSender(arrived, n, r)
	if err != nil {
		return 0, err
	}
	t.noteInheritedMove(st)
	lease := t.leaseOf(n)
	e.observe(now, r, st, lease)
	switch {
	case r.Lease > lease: // the next leader would not wait for it
		return 0, fmt.Errorf("%w: of %v, and the cluster knows of %v", errLeaseUnknown, r.Lease, lease)
	case !r.Claims && t.tooFarBehind(now, st, n.Name, e, lease): // a claimant follows the map when it has a grant
		return 0, fmt.Errorf("%w: it has map %d, %d is due", errBehind, e.applied, e.due)
	}
	// A request may overtake an earlier one, which then extends nothing. A slow leader keeps all
	// nodes waiting: their next requests will take as long, so they have that much more time.
	e.requested = protocol.Latest(e.requested, arrived)
	until := protocol.Latest(e.requested.Add(t.timing.DeadAfter(max(r.RestartLease, lease))), now.Add(t.timing.HoldFor(lease)))
	// A restarting node reads its log under the restart lease and has no other: a refusal must not
	// make it dead sooner. A failed node opens nothing by its leases, and must show that it gets
	// them. While the cluster starts, nobody is declared dead: a refusal would only keep a node silent
	// that was slow with its first map.
	underRestartLease := n.Restarting() && !until.After(e.until)
	losesGrants := e.hasNoLease() && now.Sub(e.noLeaseSince) > lease
	if losesGrants && !underRestartLease && !n.Failed && !now.Before(t.earliestDeath(n)) {
		return 0, errNoLease
	}
	if until.After(e.until) || e.restartOver(n) {
		e.until = until
	}
	// What a node that lives opens by an older map, other nodes leave to it until it has a newer one
	// (rule P13). So a large map may take longer than a lease.
	ordinaryRenewal := r.GoesOn && !r.Claims && r.RestartLease == 0
	aliveSinceItsMap := !n.Failed && r.Applied >= n.Changed
	if ordinaryRenewal && aliveSinceItsMap {
		// After a rollback with RAM, it may have released buckets by a newer map than it has (rule V2).
		return min(max(e.applied, t.inheritedMove), log.LastChange()), nil
	}
	return log.LastChange(), nil
}

// entry returns what is known of the node. A server with another disk begins anew.
func (t *leaseTable) entry(now time.Time, n cluster.Node) *nodeLease {
	e := t.nodes[n.Name]
	if e == nil || e.serverID != n.ServerID {
		e = &nodeLease{serverID: n.ServerID}
		if n.RestartLease > 0 {
			// An earlier leader granted it.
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

// observe takes in what the node says of itself. st is the newest state here.
func (e *nodeLease) observe(now time.Time, r protocol.Renewal, st *cluster.State, lease time.Duration) {
	switch {
	case !r.NoLease:
		e.noLeaseSince = time.Time{}
		e.hadLease = true
	case !e.hasNoLease() || now.Sub(e.lastHeard) > lease:
		e.noLeaseSince = now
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

// hasNoLease reports whether the node says that it has none.
func (e *nodeLease) hasNoLease() bool { return !e.noLeaseSince.IsZero() }

// inSync reports whether the node has a lease and a map in which the state has it as it is.
func (e *nodeLease) inSync(now time.Time, n cluster.Node) bool {
	return !e.declaredDead && now.Before(e.until) && e.applied >= n.Changed
}
