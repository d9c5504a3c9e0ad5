package switchover

import (
	"slices"
	"sync"
	"time"

	"earshot/coordinator/internal/active"
	"earshot/coordinator/protocol"
	"earshot/coordinator/readiness"
	"earshot/hashmode"
	"earshot/internal/cause"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// A service with one active node knows no drain: every move is a cut (rule O2). The applier and the goroutines of
// post_loop.go take a node through these stages in turn, so that no slow step keeps a map from the kernel.
type stage int

const (
	serving  stage = iota // the kernel has the bucket open
	closed                // it has not; connections may be left
	reset                 // their clients are told, for which the node has kept the address
	released              // the address is gone; local programs may have connected until then
	idle                  // nothing is left: the bucket may open, or the end of the drain be told
)

// A serviceRole is this node's part in such a service.
type serviceRole struct {
	wakeCut, wakeHook chan struct{} // wake the goroutines
	kernelState
	target  hookRole
	reached hookRole // what the last run of the hook that has ended was told
	// outdated: another node may have served since the post opened, although no map says so (rule O11).
	outdated bool
	// doubted: the same may have happened while this node had no link. The post rests until the peer tells, or is taken for dead.
	doubted   bool
	waitedOut predecessor     // the last one that needs no more waiting
	failedOn  map[string]bool // the nodes whose last server has failed
	// servedByClaim: the post has been open under the claim that still runs.
	servedByClaim bool
	serverState
}

// kernelState is what the applier knows of a post.
type kernelState struct {
	stage   stage
	hasVIP  bool // the node has the address
	claimed bool // the bucket is open by a claim
	// claimedAt is the index of the state of the claim that has opened it, until the log has the role (rule O12).
	claimedAt        uint64
	wanted           bool // the node is to be active
	predecessor      predecessor
	formerOwnerAt    uint64 // the index of a state in which the node is a former owner; 0 if it is none
	allowed          bool   // by the service's nodes
	removed          bool   // the last ruleset lacks the service
	hookStartsServer bool   // it has role_by: hook
	follows          bool   // another service has the role
	// stopDelay is how long the server runs on without a lease; 0 for a service without role_by (rule R6).
	stopDelay time.Duration
}

// A hookRole is the role active or standby. turn counts its changes, and is 0 while it is not known. So the hook runs again if
// another node was active during its last run.
type hookRole struct {
	active     bool
	generation int
}

// roleTable are those of all services.
type roleTable struct {
	wake chan struct{} // for the keeper: there is a new post, or a lease

	mu       sync.Mutex
	all      map[string]*serviceRole
	resigned bool // the agent ends, and could not run the hook later
}

// A applyInput is what the applier goes by.
type applyInput struct {
	ready     *readiness.Node
	state     *cluster.State
	node      string
	installed Installed
	leased    bool
	lease     time.Duration
	fenced    func(cluster.Service) bool
	doubted   bool              // of the post that is being placed
	inherited map[string]uint64 // see Controller
}

// over changes a ruleset by the stages of the posts. Call done when the kernel has it.
func (table *roleTable) over(rs spec.Ruleset, in applyInput) (_ spec.Ruleset, done func()) {
	next := map[string]kernelState{}
	table.mu.Lock()
	defer table.mu.Unlock()
	for i, s := range rs.Services {
		if !s.Single {
			continue
		}
		was, wanted := in.initialState(s.Name), !s.Own.Empty() && !table.resigned
		in.doubted = false
		if r := table.all[s.Name]; r != nil && !r.removed {
			was, wanted = r.kernelState, wanted && !in.ready.Has(in.state.Lead(s.Name).Name, cause.Role)
			in.doubted = r.doubted && !r.outdated
			if r.outdated && was.stage == serving {
				was.stage = closed
			}
			was.predecessor = in.predecessor(s.Name, was.predecessor)
			wanted = wanted && (was.stage == serving || !r.waitsFor(was))
		}
		wanted = wanted && !in.doubted
		now := in.next(was, s.Name, wanted, rs.Claim)
		if now.stage != serving || !wanted {
			s.Own = hashmode.Set{}
		}
		s.Absent, s.Relay.Entry = !now.hasVIP, now.stage == serving && now.hasVIP
		rs.Services[i], next[s.Name] = s, now
	}
	return rs, func() { table.record(next, in) }
}

// initialState is that of a service which is new to this process, or had all nodes active.
func (in applyInput) initialState(service string) kernelState {
	if index, open := in.inherited[service]; open {
		return kernelState{stage: serving, hasVIP: true, claimedAt: index}
	}
	if !in.installed.Open[service].Empty() {
		return kernelState{stage: serving, hasVIP: true}
	}
	for _, s := range in.installed.Ruleset.Services {
		if s.Name == service && !s.Heard().Empty() {
			return kernelState{stage: closed, hasVIP: true}
		}
	}
	return kernelState{stage: reset}
}

// next is the place of a service under the new ruleset.
func (in applyInput) next(r kernelState, service string, wanted, nodeClaims bool) kernelState {
	v := in.state.Services[service]
	// Only the log moves a role that no claim includes. To such a role, a claim is a time without a lease.
	claimable := in.state.ClaimableBy(in.node, v)
	claim := nodeClaims && claimable
	self, lead := in.state.Nodes[in.node], in.state.Lead(service)
	// After a death, or if the kernel has missed two moves, another node may have served in between.
	aliveSinceClaim := r.claimedAt > 0 && self.Changed <= r.claimedAt
	aliveSinceMap := in.installed.sameHash(v) && in.installed.Index >= self.Changed
	unbroken := claim || r.claimed || aliveSinceClaim || aliveSinceMap
	// A node that is silent keeps all until another one has the role (rule R6). Without role_by, a peer's claim takes that at once.
	unmoved := v.Map.At(0).Owner == in.node && v.Map.At(0).MovedAt <= in.installed.Index && in.installed.sameHash(v)
	keeps := unmoved && (v.RoleBy != "" || !claimable)
	// A starting agent applies states from before its claim first.
	holdsClaim := aliveSinceClaim && (in.state.Index < r.claimedAt || in.ready.Memory().Of(lead.Name).Holds(lead))
	// The switch may have failed for all nodes. A reset would reach no client, and the role may stay.
	unreachable := self.Cause(service).Row().Flows == cause.Lost && !wanted
	away := self.Failed || nodeClaims || unreachable
	awaitsPeer := in.doubted && (claim || unmoved)
	rests := awaitsPeer || !claim && (keeps && away || holdsClaim)
	switch {
	case r.stage == serving && !rests && !(wanted && (unbroken || keeps)):
		r.stage = closed
	case r.stage == reset:
		r.stage = released
	case r.stage == idle && wanted && (claim || !active.Waits(in.state, service)):
		r.stage = serving
	}
	leased := in.leased && !rests && (in.fenced == nil || !in.fenced(v))
	r.hasVIP = leased && (r.stage == serving || r.stage == closed && r.hasVIP) // rule O1
	r.hookStartsServer, r.follows, r.stopDelay = v.RoleBy == cluster.RoleByHook, v.Follows != "", stopDelayFor(in.state, v, in.lease)
	r.claimed, r.allowed, r.removed, r.formerOwnerAt = claim, v.Allows(in.node), false, 0
	r.wanted = wanted
	switch {
	case claim:
		r.claimedAt = in.state.Index
	case !holdsClaim:
		r.claimedAt = 0
	}
	if !nodeClaims && active.Stops(v, in.node) {
		r.formerOwnerAt = in.state.Index
	}
	return r
}

// record takes in the places that the kernel has.
func (table *roleTable) record(states map[string]kernelState, in applyInput) {
	table.mu.Lock()
	defer table.mu.Unlock()
	for name, r := range table.all {
		if _, stays := states[name]; !stays {
			v, defined := in.state.Services[name]
			states[name] = kernelState{stage: idle, removed: true, allowed: r.allowed, follows: r.follows}
			if defined && !v.OneActive() { // all nodes serve from now on, so nothing is to be stopped
				r.target, r.reached = hookRole{}, hookRole{}
			}
		}
	}
	for name, now := range states {
		r := table.get(name)
		r.noteFailures(name, in)
		delete(in.inherited, name)
		if r.removed && now.stage == serving { // the process before has left it open
			r.alreadyRuns = true
		}
		if r.stage > now.stage && now.stage != serving && !r.removed { // a step has ended meanwhile
			now.stage = r.stage
		}
		if now.stage != serving {
			r.outdated, r.doubted = false, false
		}
		r.servedByClaim = now.claimed && (r.servedByClaim || now.stage == serving && now.hasVIP)
		if r.kernelState != now {
			r.kernelState = now
			protocol.Signal(r.wakeCut)
			protocol.Signal(r.wakeHook)
		}
		switch {
		case now.removed && r.target.generation == 0:
		case now.stage == serving && now.hasVIP: // rule R3
			r.setActive(true)
			if now.claimed {
				in.noteClaimed(name)
			}
		case now.stage == serving, r.target.generation == 0 && !in.leased:
			r.loseLease()
		case r.target.generation == 0 && now.wanted: // its server may run, and it is about to open
			r.loseLease()
		default:
			r.setActive(false)
		}
	}
}

// get returns that of a service, which may be new. The caller holds the lock.
func (table *roleTable) get(service string) *serviceRole {
	if table.all[service] == nil {
		table.all[service] = &serviceRole{
			wakeCut: make(chan struct{}, 1), wakeHook: make(chan struct{}, 1),
			kernelState: kernelState{stage: reset, removed: true}, failedOn: map[string]bool{},
		}
		protocol.Signal(table.wake)
	}
	return table.all[service]
}

// snapshot copies all posts.
func (table *roleTable) snapshot() map[string]serviceRole {
	table.mu.Lock()
	defer table.mu.Unlock()
	all := map[string]serviceRole{}
	for name, r := range table.all {
		all[name] = *r
	}
	return all
}

// setActive changes the role. The caller holds the lock.
func (r *serviceRole) setActive(is bool) {
	r.leaseLostAt, r.alreadyRuns = time.Time{}, r.alreadyRuns && is
	if r.target.generation == 0 || r.target.active != is {
		r.target = hookRole{is, r.target.generation + 1}
		protocol.Signal(r.wakeHook)
	}
}

// stopped reports that nothing of the service is left on this node (rule R4). The caller holds the lock.
func (r *serviceRole) stopped() bool {
	return r.stage == idle && !r.target.active && r.leaseLostAt.IsZero() && (r.reached == r.target || r.stopWaived)
}

// Over changes a ruleset by the stage of each service. Call done when the kernel has it.
func (c *Controller) Over(st *cluster.State, rs spec.Ruleset, has Installed) (_ spec.Ruleset, done func()) {
	c.endDoubts(st)
	leased := slices.ContainsFunc(rs.Services, func(s spec.Service) bool { return s.Single }) && c.Applier.LeaseLeft() > 0
	return c.table.over(rs, applyInput{
		state: st, node: c.Node, installed: has, inherited: c.inherited,
		leased: leased, lease: c.Timing.Lease, fenced: c.Applier.Fenced, ready: c.Readiness,
	})
}
