package switchover

import (
	"sync"
	"time"

	"earshot/coordinator/protocol"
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
	r.leaseLostAt = time.Time{}
	r.alreadyRuns = r.alreadyRuns && is
	if r.target.generation == 0 || r.target.active != is {
		r.target = hookRole{is, r.target.generation + 1}
		protocol.Signal(r.wakeHook)
	}
}

// stopped reports that nothing of the service is left on this node (rule R4). The caller holds the lock.
func (r *serviceRole) stopped() bool {
	return r.stage == idle && !r.target.active && r.leaseLostAt.IsZero() && (r.reached == r.target || r.stopWaived)
}
