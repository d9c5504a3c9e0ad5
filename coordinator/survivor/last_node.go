package survivor

import (
	"context"
	"slices"
	"time"

	"earshot/coordinator/protocol"
	"earshot/internal/cause"
	"earshot/internal/grid"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// With `quorum_loss: last_node`, any node may claim. This file gives the minority its facts, and claim.go acts on them
// as it does for one of two.

// Neighbours is what only a last node needs.
type Neighbours interface {
	// Poll has HearStanding called for all beacons that have come.
	Poll()
	// SendStanding sends a beacon to each network. Its error means that none has left.
	SendStanding(to []spec.Address) error
	// HeardLately reports whether a node's beacons arrive.
	HeardLately(serverID string) bool
	// Overheard returns when a connection last began that another node has served, and when a client last repeated its SYN.
	Overheard() (served, repeated time.Time)
	// OrdinaryLeaseEnd is the end of this node's last lease, or zero if that was a claim.
	OrdinaryLeaseEnd() time.Time
	ServerID() string
}

// Standing returns the part for a beacon of this node. It does not block.
func (s *Survivor) Standing(leased bool) []byte {
	s.minorityMu.Lock()
	defer s.minorityMu.Unlock()
	if leased && !s.minority.own.claims {
		return nil
	}
	own := s.minority.own
	own.hasQuorum = s.minority.hasQuorum(time.Now())
	if !leased { // the agent may have stalled, and the next claimant must not yield to it
		own.begun, own.reached = false, false
	}
	return own.encode()
}

// HearStanding takes in that part of a peer's beacon. It does not block.
func (s *Survivor) HearStanding(server string, part []byte) {
	s.minorityMu.Lock()
	defer s.minorityMu.Unlock()
	was := s.minority.rivals[server]
	s.minority.hear(time.Now(), server, part)
	meets := s.minority.own.claims && was.heard.IsZero()
	if meets || s.minority.rivals[server].claims != was.claims {
		protocol.Signal(s.woken)
	}
}

// Wake says that the node's lease may soon end.
func (s *Survivor) Wake() {
	if s.seen.Load().last && s.resting.Swap(false) {
		protocol.Signal(s.woken)
	}
}

// hearOthers reads all beacons, and returns a time from before that.
func (s *Survivor) hearOthers() (now time.Time) {
	now = time.Now()
	leaseEnd := s.Neighbours.OrdinaryLeaseEnd()
	s.minorityMu.Lock()
	s.minority.wake(now, leaseEnd)
	s.minorityMu.Unlock()
	s.Neighbours.Poll()
	s.minorityMu.Lock()
	defer s.minorityMu.Unlock()
	s.minority.noteRead(time.Now())
	return now
}

// noLastNode reports that no last node claims, or can do so before a lease from now on ends (rule L5). Call it when the
// node could have one: its beacons then say so.
func (s *Survivor) noLastNode() bool {
	if s.Neighbours == nil {
		return true
	}
	now, others := s.hearOthers(), s.possibleClaimants()
	s.minorityMu.Lock()
	defer s.minorityMu.Unlock()
	s.minority.noteQuorum(now)
	may := s.minority.mayStartServing(now, others)
	s.heldBack = when(!may, now)
	return may
}

// possibleClaimants include the nodes that a pair leaves out: they may not know that.
func (s *Survivor) possibleClaimants() (servers []string) {
	st := s.Store.Newest()
	if !st.HasLastNode() {
		return nil
	}
	for name, n := range st.Nodes {
		if name != s.Node && !n.Witness {
			servers = append(servers, n.ServerID)
		}
	}
	return servers
}

// HoldsBack reports whether the node has just left a lease unused for that reason.
func (s *Survivor) HoldsBack() bool {
	s.minorityMu.Lock()
	defer s.minorityMu.Unlock()
	return time.Since(s.heldBack) < s.Timing.Lease
}

// LastNode names the peer that claims as the last node; empty for none.
func (s *Survivor) LastNode() string {
	st := s.seen.Load().state
	s.minorityMu.Lock()
	defer s.minorityMu.Unlock()
	for _, name := range st.NodeNames() {
		r := s.minority.rivals[st.Nodes[name].ServerID]
		if r.begun && time.Since(r.heard) < s.minority.memory() {
			return name
		}
	}
	return ""
}

// HasClaimed reports whether a peer has served clients as the last node since its last ordinary lease.
func (s *Survivor) HasClaimed(server string) bool {
	s.minorityMu.Lock()
	defer s.minorityMu.Unlock()
	return slices.Contains(s.minority.claimants, server)
}

// Isolated reports that only clients show that other nodes serve (rule L2).
func (s *Survivor) Isolated() bool {
	s.minorityMu.Lock()
	defer s.minorityMu.Unlock()
	return s.minority.isolated
}

// heardLastNode is HeardClaim for such a claim.
func (s *Survivor) heardLastNode() bool {
	s.minorityMu.Lock()
	defer s.minorityMu.Unlock()
	return time.Since(s.minority.claimHeard) < s.minority.memory()
}

// ServesAsLastNode reports whether this node has such a claim, and has served clients by it. So the log is to get it.
func (s *Survivor) ServesAsLastNode() bool {
	_, reached := s.asLastNode()
	return reached
}

// asLastNode reports whether this node's claim is that of a last node, and whether it has served clients.
func (s *Survivor) asLastNode() (claims, reached bool) {
	s.minorityMu.Lock()
	defer s.minorityMu.Unlock()
	return s.minority.own.claims, s.minority.own.reached
}

// stepAsLastNode is step for a node that is not one of two.
func (s *Survivor) stepAsLastNode(ctx context.Context) time.Duration {
	now := s.hearOthers()
	if !s.claims() && s.Lease.Left(now) > 0 {
		return s.stepWithLease(now)
	}
	s.judgeMinority(now)
	s.sendBeacon()
	s.guardAsLastNode(now)
	s.advanceClaim(ctx, now)
	s.guardAsLastNode(now) // the claim may have begun or ended
	s.probeAsLastNode(now)
	return s.Timing.Renew
}

// maySplit reports that this node claims, or that a failed one may. Then the next beacon can end a split brain (rule L7).
func (s *Survivor) maySplit() bool {
	failed := func(n cluster.Node) bool { return n.Failed }
	return s.claims() || slices.ContainsFunc(s.seen.Load().state.Rivals(s.Node), failed)
}

// stepWithLease answers claims, and is rare without one.
func (s *Survivor) stepWithLease(now time.Time) time.Duration {
	s.isLast.Store(false)
	s.watchClients(false)
	s.Kernel.Guard(false, false, false)
	s.armAsLastNode(now)
	s.minorityMu.Lock()
	contested := s.minority.anyRival(func(_ string, r rival) bool { return r.claims })
	justBegun := now.Sub(s.leaseless) < s.minority.notice()
	s.minorityMu.Unlock()
	// A node whose link only sends draws the clients of a unicast address to itself.
	if contested && now.Sub(s.announced) >= s.Timing.Lease && s.hasUnicast() {
		s.announced = now
		s.Kernel.AnnounceAgain()
	}
	if contested || justBegun {
		s.sendBeacon()
		return s.Timing.Renew
	}
	if s.Lease.Left(now) < s.Timing.Lease*3/5 {
		return s.Timing.Renew
	}
	s.resting.Store(true)
	return grid.Near(time.Second)
}

func (s *Survivor) hasUnicast() bool {
	return slices.ContainsFunc(s.seen.Load().addresses, func(a spec.Address) bool { return a.Relay().Unicast })
}

// judgeMinority collects the facts of a node without an ordinary lease.
func (s *Survivor) judgeMinority(now time.Time) {
	s.leaseless = now
	leaderHeard := protocol.Latest(s.Store.LeaderHeard(), when(s.Store.Leadership().Self, now))
	answered := s.Wire.KernelAnswered()
	served, repeated := s.Neighbours.Overheard()
	able := s.ability(now)
	// The watch opens sockets, which an ordinary failover must not wait for.
	clients := s.watchClients(s.claims())
	select {
	case <-s.Kernel.Held():
		clients = true
	default:
	}
	voters := cluster.Voters(s.Store.Servers())

	s.minorityMu.Lock()
	defer s.minorityMu.Unlock()
	m := &s.minority
	m.self, m.own.ability, m.own.index = s.Neighbours.ServerID(), able, s.seen.Load().state.Index
	m.noteQuorum(leaderHeard)
	if answered {
		m.hearKernel(now)
	}
	m.overhear(served, repeated)
	m.hearClients(now, clients)
	m.judge(now, voters)
	stillLast := s.isLast.Load() && now.Sub(m.lastService()) >= m.quiet() // a stall of its own changes nothing
	s.isLast.Store(m.isQuiet(now) || stillLast)
}

// ability is what this node could do as the last one.
func (s *Survivor) ability(now time.Time) ability {
	if !s.Store.Armed() || !s.canServe() {
		return unable
	}
	if s.claims() && s.Failing != nil && s.Failing() {
		s.failedAt = now
	}
	// Only another claim could show that such a fault is over, so the node waits as by rule H5.
	if now.Sub(s.failedAt) < cause.Handshakes.Row().HoldDown.First {
		return servesSome
	}
	st := s.seen.Load().state
	notReady, _ := s.Ready.NotReady()
	for name := range notReady {
		if st.ClaimableBy(s.Node, st.Services[name]) {
			return servesSome
		}
	}
	return servesAll
}

// guardAsLastNode is rule S17: a node that hears nobody may be the one that is cut off.
func (s *Survivor) guardAsLastNode(now time.Time) {
	s.mu.Lock()
	begun, ends := s.served != nil, s.ends
	s.mu.Unlock()
	s.minorityMu.Lock()
	s.minority.noteClaim(now, begun)
	guarded := s.minority.guards(now)
	s.minorityMu.Unlock()
	s.Kernel.Guard(guarded && !ends, true, false)
}

// probeAsLastNode is rule S15. Only the node whose turn it is asks, because switches limit the rate of the answers.
func (s *Survivor) probeAsLastNode(now time.Time) {
	s.minorityMu.Lock()
	m := &s.minority
	wanted := m.own.claims || m.own.ability > unable && now.Sub(m.quietSince) >= m.lease
	hurries := m.own.claims && !m.firstClient.IsZero() && !m.reachesClients(now)
	s.minorityMu.Unlock()
	due := hurries || now.Sub(s.probed) >= lastingQuestions
	if wanted && due {
		s.probed = now
		s.probe(true)
	}
}

// disarmAfter is how many leases a peer may be unheard. A dead one is in the log much sooner.
const disarmAfter = 10

// armAsLastNode is rule S7 for all peers that serve one of this node's services.
func (s *Survivor) armAsLastNode(now time.Time) {
	st := s.seen.Load().state
	heard, unheard := 0, 0
	for _, n := range st.Rivals(s.Node) {
		switch {
		case s.Neighbours.HeardLately(n.ServerID):
			heard++
		case !n.Restarting() && sharesLastNode(st, s.Node, n):
			unheard++
		}
	}
	if unheard == 0 {
		s.allHeard = now
	}
	switch {
	case unheard == 0 && (heard > 0 || len(st.Rivals(s.Node)) == 0):
		s.saveArmed(true, "all peers are reachable on the clients' network: this node takes over if it is the last one")
	case now.Sub(protocol.Latest(s.allHeard, s.leaseless)) > disarmAfter*s.Timing.Lease:
		s.saveArmed(false, "a peer is unreachable on the clients' network: this node will not take over if it is the last one")
	}
}

func sharesLastNode(st *cluster.State, self string, peer cluster.Node) bool {
	for name, v := range st.Services {
		if st.ClaimableBy(self, v) && v.Allows(self) && peer.Serves(name) {
			return true
		}
	}
	return false
}
