package coordinator

import (
	"maps"
	"slices"
	"time"

	"earshot/coordinator/handoff"
	"earshot/coordinator/leader/plan"
	"earshot/coordinator/lease/survivor"
	"earshot/coordinator/protocol"
	"earshot/coordinator/readiness"
	"earshot/raftstore/cause"
	"earshot/raftstore/cluster"
)

// addSurvivor lets this node serve for all when it has lost its peers.
func (n *thisNode) addSurvivor() {
	cfg := survivor.Config{
		Node: n.cfg.Node, Timing: n.cfg.Timing, Key: n.cfg.BeaconKey, Keys: n.cfg.BeaconKeys, Store: n.store, Wire: n.cfg.Wire, Peers: n.peers,
		Lease: n.holder, Kernel: n.handoff, Ready: readyToClaim{n.ready}, Learned: func() { protocol.Signal(n.learned) }, Log: n.log,
		Failing: n.clientsFail, ProbeGateway: n.segment.ProbeGateway,
		PairEnded: func(st *cluster.State) bool { return n.promises != nil && n.promises.PairEnded(st) },
		Lapsed:    n.handoff.CutRoles, Unplugged: n.handoff.DoubtRoles, Roles: n.handoff, Process: n.process, PendingIn: n.store.PendingIn,
	}
	if n.cfg.Segment != nil {
		cfg.Wire = sharedBeacons{n.cfg.Wire, n.bus}
		cfg.Neighbours = neighbours{n.bus, n}
	}
	n.survivor = survivor.New(cfg)
}

// readyToClaim is this node's readiness as the survivor needs it.
type readyToClaim struct{ *readiness.Node }

func (r readyToClaim) NotReady() (reasons map[string]string, fallback map[string]bool) {
	return r.NotReadyToClaim(), nil
}

// mayClaim reports whether this node has a real survivor. A witness has none.
func (n *thisNode) mayClaim() bool { return n.cfg.Wire != nil }

// servedStore has the state as this node serves it.
type servedStore struct {
	Store
	node *thisNode
}

func (s servedStore) State() *cluster.State { return s.node.served() }

func (s servedStore) Newest() *cluster.State { return s.node.withPendingIn(s.Store.Newest()) }

// served is the state by which this node serves. That is the view's state, or during a claim a state that has the claim
// as if the log did.
func (n *thisNode) served() *cluster.State {
	if st, _ := n.survivor.Serves(); st != nil {
		return n.withOwnReadiness(n.withOwnRoles(st))
	}
	return n.withPendingIn(n.view.State())
}

// withOwnRoles enters the roles that the claim has taken since it began.
func (n *thisNode) withOwnRoles(st *cluster.State) *cluster.State {
	for _, service := range protocol.Claimed(n.handoff.Roles()) {
		if c, needed := plan.EnterRoles(st, n.cfg.Node, []string{service}); needed {
			st, _ = st.Apply(st.Index, 0, c) // a refused command changes nothing
		}
	}
	return st
}

// withOwnReadiness enters what this node can serve now. No leader does that while this node serves for all.
func (n *thisNode) withOwnReadiness(st *cluster.State) *cluster.State {
	now, self := *st, st.Nodes[n.cfg.Node]
	self.NotReady, self.FallbackReady = n.ready.NotReady()
	now.Nodes = maps.Clone(st.Nodes)
	now.Nodes[n.cfg.Node] = self
	return &now
}

// viewStore is the store with the view's state.
type viewStore struct {
	Store
	view *handoff.View
}

func (s viewStore) State() *cluster.State { return s.view.State() }

// ClaimsFor names the node that is silent while this node serves for both, and says since when. The name is empty
// without such a claim.
func (n *thisNode) ClaimsFor() (silent string, since time.Time) {
	st, since := n.survivor.Serves()
	if st == nil {
		return "", since
	}
	return survivor.ClaimedFor(st, n.cfg.Node), since
}

// HearsNobody implements status.Node. A reply of the gateway shows as well as a client that the node is not cut off.
func (n *thisNode) HearsNobody() bool {
	_, claimed := n.survivor.Serves()
	return n.hearsNoClient() && !n.segment.GatewayReplied(claimed)
}

func (n *thisNode) hearsNoClient() bool { return n.survivor.HearsNobody() }

// Armed implements status.Node.
func (n *thisNode) Armed() bool { return n.store.Armed() }

// LastNode names the peer that claims as the last node while this node has no lease; empty for none.
func (n *thisNode) LastNode() string {
	if n.HasLease() {
		return ""
	}
	return n.survivor.LastNode()
}

// FailingClaimant implements status.Node.
func (n *thisNode) FailingClaimant() string { return n.survivor.FailingClaimant() }

// isCurrent reports whether the node serves by its known state. A starting agent may get a lease for the previous
// agent's map, while it still applies old states.
func (n *thisNode) isCurrent() bool {
	silent, _ := n.ClaimsFor()
	return n.HasLease() && (n.HasMap() || silent != "")
}

func (n *thisNode) hasClaimed(server string) bool { return n.survivor.HasClaimed(server) }

func (n *thisNode) reclaims() bool { return n.survivor.Reclaims() }

// blocksOtherNode reports whether this node is one of two, and keeps its peer from serving the clients. It has the only
// vote, so no other node can move its buckets. And while it runs, the peer does not claim.
func (n *thisNode) blocksOtherNode() bool {
	if !n.survivor.OtherWouldClaim() || n.Alone() || n.Claimant() != "" {
		return false
	}
	if !slices.ContainsFunc(cluster.Voters(n.store.Servers()), func(s cluster.Server) bool { return s.ID == n.store.ServerID() }) {
		return false
	}
	st := n.store.Newest()
	if other := st.Other(n.cfg.Node); !st.Survives() || !other.In() || failsAny(other) {
		return false
	}
	notReady, _ := n.ready.NotReady()
	for service := range notReady {
		if n.store.State().Services[service].Map.Any(func(slot cluster.Slot) bool { return slot.Owner == n.cfg.Node }) {
			return true
		}
	}
	return !n.HasLease()
}

// failsAny reports whether a node cannot serve a service that it is meant to serve.
func failsAny(n cluster.Node) bool {
	for service := range n.NotReady {
		if n.Cause(service) != cause.NotInNodes {
			return true
		}
	}
	return false
}
