package switchover

import (
	"slices"
	"time"

	"earshot/coordinator/leader/role"
	"earshot/coordinator/readiness"
	"earshot/hashmode"
	"earshot/nft/spec"
	"earshot/raftstore/cause"
	"earshot/raftstore/cluster"
)

// Over changes a ruleset by the stage of each service. Call done when the kernel has it.
func (c *Controller) Over(st *cluster.State, rs spec.Ruleset, has Installed) (_ spec.Ruleset, done func()) {
	c.endDoubts(st)
	leased := slices.ContainsFunc(rs.Services, func(s spec.Service) bool { return s.Single }) && c.Applier.LeaseLeft() > 0
	return c.table.over(rs, applyInput{
		state: st, node: c.Node, installed: has, inherited: c.inherited,
		leased: leased, lease: c.Timing.Lease, fenced: c.Applier.Fenced, ready: c.Readiness,
	})
}

// An applyInput has all that one call of Over decides by.
type applyInput struct {
	ready     *readiness.Node
	state     *cluster.State
	node      string
	installed Installed
	leased    bool          // the node has a lease
	lease     time.Duration // the configured length of a lease
	fenced    func(cluster.Service) bool
	inherited map[string]uint64 // see Controller.inherited
}

// A request says what a new ruleset asks of this node in one service.
type request struct {
	service    string
	wanted     bool // the ruleset opens the bucket, and nothing on this node objects
	doubted    bool // the role waits for word from the peer, after a lost link (O11)
	nodeClaims bool // the ruleset is a claim, which need not include this service
}

// over changes a ruleset by the stage of each service. Call done when the kernel has the ruleset.
func (table *roleTable) over(rs spec.Ruleset, in applyInput) (_ spec.Ruleset, done func()) {
	states := map[string]kernelState{}
	table.mu.Lock()
	defer table.mu.Unlock()
	for i, s := range rs.Services {
		if !s.Single {
			continue
		}
		was, req := table.prepare(s, rs.Claim, in)
		now := in.next(was, req)
		rs.Services[i] = now.restrict(s)
		states[s.Name] = now
	}
	return rs, func() { table.record(states, in) }
}

// prepare returns the state from which a service starts, and what the ruleset asks of it. The caller holds the lock.
func (table *roleTable) prepare(s spec.Service, nodeClaims bool, in applyInput) (was kernelState, req request) {
	req = request{service: s.Name, wanted: !s.Own.Empty() && !table.resigned, nodeClaims: nodeClaims}
	r := table.all[s.Name]
	if r == nil || r.removed {
		return in.initialState(s.Name), req
	}
	was = r.kernelState
	if r.outdated && was.stage == serving {
		was.stage = closed
	}
	was.predecessor = in.predecessor(s.Name, was.predecessor)
	awaitsPredecessor := was.stage != serving && r.waitsFor(was)
	heldDown := in.ready.Has(in.state.Lead(s.Name).Name, cause.Role)
	req.doubted = r.doubted && !r.outdated
	req.wanted = req.wanted && !awaitsPredecessor && !heldDown && !req.doubted
	return was, req
}

// restrict closes the bucket and removes the virtual IP, as far as the state demands.
func (k kernelState) restrict(s spec.Service) spec.Service {
	if k.stage != serving || !k.wanted {
		s.Own = hashmode.Set{}
	}
	s.Absent = !k.hasVIP
	s.Relay.Entry = k.stage == serving && k.hasVIP
	return s
}

// initialState reads from the kernel the state of a service that is new to this process, or had all nodes active. If
// the bucket is closed, old connections may be left, so they are reset before it opens (O2).
func (in applyInput) initialState(service string) kernelState {
	if index, open := in.inherited[service]; open {
		return kernelState{stage: serving, hasVIP: true, claimedAt: index}
	}
	if !in.installed.Open[service].Empty() {
		return kernelState{stage: serving, hasVIP: true}
	}
	for _, s := range in.installed.Ruleset.Services {
		if s.Name == service && !s.Concerned().Empty() {
			return kernelState{stage: closed, hasVIP: true}
		}
	}
	return kernelState{stage: reset}
}

// next returns the state of a service under the new ruleset.
func (in applyInput) next(was kernelState, req request) kernelState {
	v, facts := in.state.Services[req.service], in.facts(was, req)
	now := kernelState{
		stage:            in.nextStage(was.stage, req, facts),
		claimed:          facts.claimed,
		wanted:           req.wanted,
		predecessor:      was.predecessor,
		allowed:          v.Allows(in.node),
		hookStartsServer: v.RoleBy == cluster.RoleByHook,
		follows:          v.Follows != "",
		stopDelay:        stopDelayFor(in.state, v, in.lease),
	}
	// A closed bucket keeps the virtual IP for the resets, but never gets it back (O1).
	needsVIP := now.stage == serving || now.stage == closed && was.hasVIP
	fenced := in.fenced != nil && in.fenced(v)
	now.hasVIP = needsVIP && in.leased && !fenced && !facts.suspended
	switch {
	case facts.claimed:
		now.claimedAt = in.state.Index
	case facts.claimHolds:
		now.claimedAt = was.claimedAt
	}
	if !req.nodeClaims && role.IsStopping(v, in.node) {
		now.formerOwnerAt = in.state.Index
	}
	return now
}

// nextStage makes the steps that belong to the applier. [Controller.runCut] makes the two steps that reset connections.
func (in applyInput) nextStage(was stage, req request, facts roleFacts) stage {
	switch was {
	case serving:
		goesOn := req.wanted && facts.uninterrupted
		if !goesOn && !facts.suspended {
			return closed
		}
	case reset:
		return released
	case idle:
		mayOpen := facts.claimed || !role.AwaitsStop(in.state, req.service)
		if req.wanted && mayOpen {
			return serving
		}
	}
	return was
}

// roleFacts say whether the open connections of a service are still valid.
type roleFacts struct {
	// claimed: the ruleset is a claim that includes the service.
	claimed bool
	// claimHolds: an earlier claim has opened the bucket, and the log has not moved the role since (O12).
	claimHolds bool
	// uninterrupted: no other node can have served since the bucket opened (O2).
	uninterrupted bool
	// suspended: the node must not serve, but may get the role back. It keeps its connections, without the virtual IP.
	suspended bool
}

func (in applyInput) facts(was kernelState, req request) roleFacts {
	v, lead, self := in.state.Services[req.service], in.state.Lead(req.service), in.state.Nodes[in.node]
	slot, sameHash := v.Map.At(0), in.installed.sameHash(v)
	claimable := in.state.ClaimableBy(in.node, v)
	claimed := req.nodeClaims && claimable

	// Another node may have served while this node was dead. Node.Changed is the index of the last death or return.
	aliveSinceMap := sameHash && self.Changed <= in.installed.Index
	aliveSinceClaim := was.claimedAt > 0 && self.Changed <= was.claimedAt
	// A starting agent first applies states from before its claim.
	claimHolds := aliveSinceClaim && (in.state.Index < was.claimedAt || in.ready.Memory().Of(lead.Name).Holds(lead))

	// The node keeps the role until the log moves it (R6). Without role_by, the peer's claim takes the role at once.
	unmoved := sameHash && slot.Owner == in.node && slot.MovedAt <= in.installed.Index
	keepsRole := unmoved && (v.RoleBy != "" || !claimable)

	// The switch may have failed for all nodes. Then a reset would reach no client, and the role may stay (O4).
	unreachable := !req.wanted && self.Cause(req.service).Row().Flows == cause.Lost
	// To a service that it does not include, a claim is a time without a lease.
	away := self.Failed || req.nodeClaims || unreachable
	awaitsLog := !claimed && (keepsRole && away || claimHolds)
	awaitsPeer := req.doubted && (claimed || unmoved)

	underClaim := claimed || was.claimed
	neverDead := aliveSinceClaim || aliveSinceMap

	return roleFacts{
		claimed:       claimed,
		claimHolds:    claimHolds,
		uninterrupted: underClaim || neverDead || keepsRole,
		suspended:     awaitsLog || awaitsPeer,
	}
}
