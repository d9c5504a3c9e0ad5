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
	"earshot/coordinator/status/warning"
	"earshot/raftstore/cluster"
)

// The reasons for which the leader grants no lease, beside errDeclaredDead.
var (
	errBehind       = errors.New("the node does not follow the cluster's state")
	errNoLease      = errors.New("the node reports no lease although it was granted some: check the path from the leader to the node")
	errLeaseUnknown = errors.New("the length of the node's lease is not in the cluster's state yet")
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

// stateLog is the part of the store that a grant needs.
type stateLog interface {
	State() *cluster.State
	LastChange() uint64
}

// grant decides about a request that arrived at the given time. A majority has confirmed this leader for it. The checks
// that need more than the lease table come first.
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
	if r.Claims && !r.LastNode { // a grant would end the claim, so the log must have the claim first (S12)
		l.claimRequests.note(protocol.Claimed(r.Roles))
		if !l.claimEntered(r) {
			return protocol.Grant{}, errClaims
		}
	}
	if l.store.State().Pair.Excludes(r.Node) && (!l.node.HasLease() || l.claimant() != "") {
		return protocol.Grant{}, errPairUnsettled
	}
	err = l.states.check(l.store.Digest(), r)
	if errors.Is(err, errOutvoted) {
		l.outvoted.Store(true)
		protocol.Signal(l.wake)
	} else if err != nil {
		return protocol.Grant{}, err
	}
	// A node that leaves its grants unused because of a claim has no lease, but that is no fault.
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
		protocol.Signal(l.wake) // the loop commits these reports
	}
	// As a new owner, this node may know of a release that no renewal has reported. The lease needs that map (V2).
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

// grant records a lease for a request that arrived at the given time. It returns bound, the index of the map that the
// node's kernel must have before it uses the lease (P3).
//
// The state is read under the lock: an older one might not know yet that the node restarts, and would cut its restart
// lease short.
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
	case r.Lease > lease: // the next leader would not wait for so long a lease
		return 0, fmt.Errorf("%w: of %v, and the cluster knows of %v", errLeaseUnknown, r.Lease, lease)
	case !r.Claims && t.tooFarBehind(now, st, n.Name, e, lease): // a claimant follows the map when it has a grant
		return 0, fmt.Errorf("%w: it has map %d, %d is due", errBehind, e.applied, e.due)
	}
	// A request may overtake an earlier one, which then extends nothing. A slow leader keeps all
	// nodes waiting: their next requests will take as long, so they have that much more time.
	e.requested = protocol.Latest(e.requested, arrived)
	until := protocol.Latest(e.requested.Add(t.timing.DeadAfter(max(r.RestartLease, lease))), now.Add(t.timing.HoldFor(lease)))
	// A node that is granted leases but keeps reporting none is refused, and so declared dead (P5). There are three
	// exceptions. A restarting node reads its log under the restart lease, which a refusal must not cut short. A failed
	// node has no buckets, and needs grants to show that it gets them. And before earliestDeath, a refusal would only
	// keep a node silent that was slow with its first map.
	underRestartLease := n.Restarting() && !until.After(e.until)
	losesGrants := e.hasNoLease() && now.Sub(e.noLeaseSince) > lease
	if losesGrants && !underRestartLease && !n.Failed && !now.Before(t.earliestDeath(n)) {
		return 0, errNoLease
	}
	if until.After(e.until) || e.restartOver(n) {
		e.until = until
	}
	// A living node may go on under the map that it has, because no other node opens its buckets before it has released
	// them (P13). So a large map may take longer than a lease to install.
	ordinaryRenewal := r.GoesOn && !r.Claims && r.RestartLease == 0
	aliveSinceItsMap := !n.Failed && r.Applied >= n.Changed
	if ordinaryRenewal && aliveSinceItsMap {
		// After a rollback with RAM, the node may have released buckets by a newer map than its kernel has (V2).
		return min(max(e.applied, t.inheritedMove), log.LastChange()), nil
	}
	return log.LastChange(), nil
}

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
