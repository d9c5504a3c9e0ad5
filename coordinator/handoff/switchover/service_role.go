package switchover

import (
	"sync"
	"time"

	"earshot/coordinator/protocol"
)

// A stage says how far this node is in the cut that ends its time as the active node (O2). The applier and
// [Controller.runCut] make the steps in turn, so that no reset delays a map.
type stage int

const (
	serving  stage = iota // the kernel has the bucket open
	closed                // the bucket is closed; connections may be left
	reset                 // the connections are reset, for which the node has kept the virtual IP
	released              // the virtual IP is gone; local programs may have connected until then
	idle                  // a second reset is done: the bucket may open, or the drain may end
)

// A serviceRole is this node's part in one service with one active node. The mutex of the roleTable guards it.
type serviceRole struct {
	wakeCut, wakeHook chan struct{} // wake runCut and runHook
	kernelState
	target  hookRole // the role that the hook must be told
	reached hookRole // the role of the hook's last completed run
	// outdated: another node may have served since the bucket opened, although no map says so (O11).
	outdated bool
	// doubted: the peer may have served while this node had no link. The role is suspended until the peer is back or
	// counts as dead (O11).
	doubted   bool
	waitedOut predecessor     // the last predecessor for which the wait is over
	failedOn  map[string]bool // the nodes whose last server has failed
	// servedByClaim: the node has served under the claim that still runs.
	servedByClaim bool
	serverState
}

// kernelState is what the last ruleset has made of a service, with the parts of its definition that the goroutines
// need.
type kernelState struct {
	stage   stage
	hasVIP  bool // the node has the virtual IP
	claimed bool // the ruleset is a claim that includes the service
	// claimedAt is the index of the state by which a claim has opened the bucket. It is 0 once the log has the role
	// (O12).
	claimedAt        uint64
	wanted           bool // the node is to be active
	predecessor      predecessor
	formerOwnerAt    uint64 // the index of a state in which the node is a former owner, or 0
	allowed          bool   // the service's `nodes` includes this node
	removed          bool   // the last ruleset lacks the service
	hookStartsServer bool   // the service has role_by: hook
	follows          bool   // the service follows the role of another service
	// stopDelay is how long the server runs on without a lease (R6). It is 0 if the service has no role_by.
	stopDelay time.Duration
}

// A hookRole is "active" or "standby". generation counts the changes, and is 0 while the role is unknown. So the hook
// runs again if the role has changed and changed back during its last run (R1).
type hookRole struct {
	active     bool
	generation int
}

// A roleTable has this node's part in all services with one active node. Run deletes an entry when its service is
// removed, and its hook is done.
type roleTable struct {
	wake chan struct{} // wakes Run: there is a new service, or the lease has changed

	mu       sync.Mutex
	all      map[string]*serviceRole
	resigned bool // the agent is about to end, and could not run the hook later
}

// record notes the states that the kernel has taken, and derives from each the role that the hook must be told.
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
		if r.removed && now.stage == serving { // the previous agent has left the bucket open
			r.alreadyRuns = true
		}
		if r.stage > now.stage && now.stage != serving && !r.removed { // runCut has made a step during the write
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
		case now.removed && r.target.generation == 0: // the hook has nothing to stop
		case now.stage == serving && now.hasVIP: // active means open and with a lease (R3)
			r.setActive(true)
			if now.claimed {
				in.noteClaimed(name)
			}
		case now.stage == serving, r.target.generation == 0 && !in.leased:
			r.loseLease()
		case r.target.generation == 0 && now.wanted: // the server may still run, and the bucket is about to open
			r.loseLease()
		default:
			r.setActive(false)
		}
	}
}

// get returns the entry of a service, and creates it if needed. The caller holds the lock.
func (table *roleTable) get(service string) *serviceRole {
	if table.all[service] == nil {
		table.all[service] = &serviceRole{
			wakeCut: make(chan struct{}, 1), wakeHook: make(chan struct{}, 1),
			stage: reset, removed: true, failedOn: map[string]bool{},
		}
		protocol.Signal(table.wake)
	}
	return table.all[service]
}

// snapshot copies all entries.
func (table *roleTable) snapshot() map[string]serviceRole {
	table.mu.Lock()
	defer table.mu.Unlock()
	all := map[string]serviceRole{}
	for name, r := range table.all {
		all[name] = *r
	}
	return all
}

// setActive sets the role that the hook must be told. The caller holds the lock.
func (r *serviceRole) setActive(is bool) {
	r.leaseLostAt = time.Time{}
	r.alreadyRuns = r.alreadyRuns && is
	if r.target.generation == 0 || r.target.active != is {
		r.target = hookRole{is, r.target.generation + 1}
		protocol.Signal(r.wakeHook)
	}
}

// stopped reports that neither a connection nor a server is left on this node, so the next node may start (R4). The
// caller holds the lock.
func (r *serviceRole) stopped() bool {
	isStandby := !r.target.active && r.leaseLostAt.IsZero()
	serverIsDone := r.reached == r.target || r.stopWaived
	return r.stage == idle && isStandby && serverIsDone
}
