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

// A post is this node's part in such a service.
type post struct {
	work, hook chan struct{} // wake the goroutines
	place
	role duty
	told duty // what the last run of the hook that has ended was told
	// outdated: another node may have served since the post opened, although no map says so (rule O11).
	outdated bool
	// doubted: the same may have happened while this node had no link. The post rests until the peer tells, or is taken for dead.
	doubted   bool
	succeeded predecessor     // the last one that needs no more waiting
	failedOn  map[string]bool // the nodes whose last server has failed
	// servedByClaim: the post has been open under the claim that still runs.
	servedByClaim bool
	server
}

// place is what the applier knows of a post.
type place struct {
	stage   stage
	holds   bool // the node has the address
	claimed bool // the bucket is open by a claim
	// claimedAt is the index of the state of the claim that has opened it, until the log has the role (rule O12).
	claimedAt   uint64
	wanted      bool // the node is to be active
	predecessor predecessor
	former      uint64 // the index of a state in which the node is a former owner; 0 if it is none
	allowed     bool   // by the service's nodes
	gone        bool   // the last ruleset lacks the service
	watched     bool   // it has role_by: hook
	follows     bool   // another service has the role
	// patience is how long the server runs on without a lease; 0 for a service without role_by (rule R6).
	patience time.Duration
}

// A duty is the role active or standby. turn counts its changes, and is 0 while it is not known. So the hook runs again if
// another node was active during its last run.
type duty struct {
	active bool
	turn   int
}

// posts are those of all services.
type posts struct {
	wake chan struct{} // for the keeper: there is a new post, or a lease

	mu       sync.Mutex
	all      map[string]*post
	resigned bool // the agent ends, and could not run the hook later
}

// A turn is what the applier goes by.
type turn struct {
	ready     *readiness.Node
	state     *cluster.State
	node      string
	opened    Installed
	leased    bool
	lease     time.Duration
	fenced    func(cluster.Service) bool
	doubted   bool              // of the post that is being placed
	inherited map[string]uint64 // see Controller
}

// over changes a ruleset by the stages of the posts. Call done when the kernel has it.
func (ps *posts) over(rs spec.Ruleset, t turn) (_ spec.Ruleset, done func()) {
	next := map[string]place{}
	ps.mu.Lock()
	defer ps.mu.Unlock()
	for i, s := range rs.Services {
		if !s.Single {
			continue
		}
		was, wanted := t.firstPlace(s.Name), !s.Own.Empty() && !ps.resigned
		t.doubted = false
		if p := ps.all[s.Name]; p != nil && !p.gone {
			was, wanted = p.place, wanted && !t.ready.Has(t.state.Lead(s.Name).Name, cause.Role)
			t.doubted = p.doubted && !p.outdated
			if p.outdated && was.stage == serving {
				was.stage = closed
			}
			was.predecessor = t.predecessor(s.Name, was.predecessor)
			wanted = wanted && (was.stage == serving || !p.waitsFor(was))
		}
		wanted = wanted && !t.doubted
		now := t.next(was, s.Name, wanted, rs.Claim)
		if now.stage != serving || !wanted {
			s.Own = hashmode.Set{}
		}
		s.Absent, s.Relay.Entry = !now.holds, now.stage == serving && now.holds
		rs.Services[i], next[s.Name] = s, now
	}
	return rs, func() { ps.enter(next, t) }
}

// firstPlace is that of a service which is new to this process, or had all nodes active.
func (t turn) firstPlace(service string) place {
	if index, open := t.inherited[service]; open {
		return place{stage: serving, holds: true, claimedAt: index}
	}
	if !t.opened.Open[service].Empty() {
		return place{stage: serving, holds: true}
	}
	for _, s := range t.opened.Ruleset.Services {
		if s.Name == service && !s.Heard().Empty() {
			return place{stage: closed, holds: true}
		}
	}
	return place{stage: reset}
}

// next is the place of a service under the new ruleset.
func (t turn) next(p place, service string, wanted, nodeClaims bool) place {
	v := t.state.Services[service]
	// Only the log moves a role that no claim includes. To such a role, a claim is a time without a lease.
	claimable := t.state.ClaimableBy(t.node, v)
	claim := nodeClaims && claimable
	self, lead := t.state.Nodes[t.node], t.state.Lead(service)
	// After a death, or if the kernel has missed two moves, another node may have served in between.
	aliveSinceClaim := p.claimedAt > 0 && self.Changed <= p.claimedAt
	aliveSinceMap := t.opened.numbersHold(v) && t.opened.Index >= self.Changed
	unbroken := claim || p.claimed || aliveSinceClaim || aliveSinceMap
	// A node that is silent keeps all until another one has the role (rule R6). Without role_by, a peer's claim takes that at once.
	unmoved := v.Map.At(0).Owner == t.node && v.Map.At(0).MovedAt <= t.opened.Index && t.opened.numbersHold(v)
	keeps := unmoved && (v.RoleBy != "" || !claimable)
	// A starting agent applies states from before its claim first.
	holdsClaim := aliveSinceClaim && (t.state.Index < p.claimedAt || t.ready.Memory().Of(lead.Name).Holds(lead))
	// The switch may have failed for all nodes. A reset would reach no client, and the role may stay.
	unreachable := self.Cause(service).Row().Flows == cause.Lost && !wanted
	away := self.Failed || nodeClaims || unreachable
	awaitsPeer := t.doubted && (claim || unmoved)
	rests := awaitsPeer || !claim && (keeps && away || holdsClaim)
	switch {
	case p.stage == serving && !rests && !(wanted && (unbroken || keeps)):
		p.stage = closed
	case p.stage == reset:
		p.stage = released
	case p.stage == idle && wanted && (claim || !active.Waits(t.state, service)):
		p.stage = serving
	}
	leased := t.leased && !rests && (t.fenced == nil || !t.fenced(v))
	p.holds = leased && (p.stage == serving || p.stage == closed && p.holds) // rule O1
	p.watched, p.follows, p.patience = v.RoleBy == cluster.RoleByHook, v.Follows != "", patienceFor(t.state, v, t.lease)
	p.claimed, p.allowed, p.gone, p.former = claim, v.Allows(t.node), false, 0
	p.wanted = wanted
	switch {
	case claim:
		p.claimedAt = t.state.Index
	case !holdsClaim:
		p.claimedAt = 0
	}
	if !nodeClaims && active.Stops(v, t.node) {
		p.former = t.state.Index
	}
	return p
}

// enter takes in the places that the kernel has.
func (ps *posts) enter(places map[string]place, t turn) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	for name, p := range ps.all {
		if _, stays := places[name]; !stays {
			v, defined := t.state.Services[name]
			places[name] = place{stage: idle, gone: true, allowed: p.allowed, follows: p.follows}
			if defined && !v.OneActive() { // all nodes serve from now on, so nothing is to be stopped
				p.role, p.told = duty{}, duty{}
			}
		}
	}
	for name, now := range places {
		p := ps.post(name)
		p.noteFailures(name, t)
		delete(t.inherited, name)
		if p.gone && now.stage == serving { // the process before has left it open
			p.repeats = true
		}
		if p.stage > now.stage && now.stage != serving && !p.gone { // a step has ended meanwhile
			now.stage = p.stage
		}
		if now.stage != serving {
			p.outdated, p.doubted = false, false
		}
		p.servedByClaim = now.claimed && (p.servedByClaim || now.stage == serving && now.holds)
		if p.place != now {
			p.place = now
			protocol.Signal(p.work)
			protocol.Signal(p.hook)
		}
		switch {
		case now.gone && p.role.turn == 0:
		case now.stage == serving && now.holds: // rule R3
			p.set(true)
			if now.claimed {
				t.noteClaimed(name)
			}
		case now.stage == serving, p.role.turn == 0 && !t.leased:
			p.lapse()
		case p.role.turn == 0 && now.wanted: // its server may run, and it is about to open
			p.lapse()
		default:
			p.set(false)
		}
	}
}

// post returns that of a service, which may be new. The caller holds the lock.
func (ps *posts) post(service string) *post {
	if ps.all[service] == nil {
		ps.all[service] = &post{
			work: make(chan struct{}, 1), hook: make(chan struct{}, 1),
			place: place{stage: reset, gone: true}, failedOn: map[string]bool{},
		}
		protocol.Signal(ps.wake)
	}
	return ps.all[service]
}

// snapshot copies all posts.
func (ps *posts) snapshot() map[string]post {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	all := map[string]post{}
	for name, p := range ps.all {
		all[name] = *p
	}
	return all
}

// set changes the role. The caller holds the lock.
func (p *post) set(is bool) {
	p.lapsed, p.repeats = time.Time{}, p.repeats && is
	if p.role.turn == 0 || p.role.active != is {
		p.role = duty{is, p.role.turn + 1}
		protocol.Signal(p.hook)
	}
}

// stopped reports that nothing of the service is left on this node (rule R4). The caller holds the lock.
func (p *post) stopped() bool {
	return p.stage == idle && !p.role.active && p.lapsed.IsZero() && (p.told == p.role || p.waived)
}

// Over changes a ruleset by the stage of each service. Call done when the kernel has it.
func (a *Controller) Over(st *cluster.State, rs spec.Ruleset, has Installed) (_ spec.Ruleset, done func()) {
	a.endDoubts(st)
	leased := slices.ContainsFunc(rs.Services, func(s spec.Service) bool { return s.Single }) && a.Applier.LeaseLeft() > 0
	return a.posts.over(rs, turn{
		state: st, node: a.Node, opened: has, inherited: a.inherited,
		leased: leased, lease: a.Timing.Lease, fenced: a.Applier.Fenced, ready: a.Readiness,
	})
}
