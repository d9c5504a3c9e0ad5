package coordinator

import (
	"maps"
	"slices"
	"time"

	"earshot/coordinator/internal/detect/segment"
	"earshot/coordinator/plan"
	"earshot/coordinator/protocol"
	"earshot/coordinator/survivor"
	"earshot/internal/cause"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// survival is what operators see of a node that answers for the other one of two, too.

// sharedBeacons has the survivor's messages travel in the beacons of the segment test.
type sharedBeacons struct {
	survivor.Wire
	monitor *segment.Monitor
}

func (b sharedBeacons) SendBeacon(to []spec.Address, message []byte) error {
	return b.monitor.SendBeacon(to, message)
}

func (b sharedBeacons) Beacons() [][]byte { return b.monitor.Beacons() }

// neighbours implements survivor.Neighbours.
type neighbours struct {
	*segment.Monitor
	node *thisNode
}

func (b neighbours) Overheard() (served, repeated time.Time) { return b.node.successor.Overheard() }

func (b neighbours) OrdinaryLeaseEnd() time.Time { return b.node.holder.OrdinaryLeaseEnd() }

func (b neighbours) ServerID() string { return b.node.store.ServerID() }

// servedStore has the state as this node serves it.
type servedStore struct {
	Store
	node *thisNode
}

// State is the newest state. While the node answers for all, it is as if the log said so.
func (s servedStore) State() *cluster.State {
	if s.node.survivor != nil {
		if st, _ := s.node.survivor.Serves(); st != nil {
			return s.withOwnReadiness(s.withOwnRoles(st))
		}
	}
	return s.node.withPendingIn(s.Store.State())
}

func (s servedStore) Newest() *cluster.State { return s.node.withPendingIn(s.Store.Newest()) }

// withOwnRoles enters those that the claim has taken since it began.
func (s servedStore) withOwnRoles(st *cluster.State) *cluster.State {
	for _, service := range protocol.Claimed(s.node.handoff.Roles()) {
		if c, needed := plan.EnterRoles(st, s.node.cfg.Node, []string{service}); needed {
			st, _ = st.Apply(st.Index, 0, c) // a refused one changes nothing
		}
	}
	return st
}

// withOwnReadiness enters what this node can serve now. No leader does that while it answers for all.
func (s servedStore) withOwnReadiness(st *cluster.State) *cluster.State {
	now, self := *st, st.Nodes[s.node.cfg.Node]
	self.NotReady, self.FallbackReady = s.node.ready.NotReady()
	now.Nodes = maps.Clone(st.Nodes)
	now.Nodes[s.node.cfg.Node] = self
	return &now
}

// knownStore has the state by which this node runs its health checks.
type knownStore struct {
	Store
	node *thisNode
}

// State is the newest state. One of two nodes that starts alone has applied none, and must not take over
// without the checks that the cluster stores.
func (s knownStore) State() *cluster.State {
	st := s.Store.State()
	if s.node.survivor != nil {
		if known, _ := s.node.survivor.Known(); known != nil && known.Index > st.Index {
			return known
		}
	}
	return st
}

// Survives names the node that is silent while this one answers for both, and says since when. The
// name is empty while this node does not.
func (n *thisNode) Survives() (silent string, since time.Time) {
	if n.survivor == nil {
		return "", since
	}
	st, since := n.survivor.Serves()
	if st == nil {
		return "", since
	}
	return survivor.Silent(st, n.cfg.Node), since
}

// HearsNobody implements status.Node.
func (n *thisNode) HearsNobody() bool { return n.survivor != nil && n.survivor.HearsNobody() }

// Armed implements status.Node.
func (n *thisNode) Armed() bool { return n.store.Armed() }

// LastNode names the peer that claims as the last node while this one has no lease; empty for none.
func (n *thisNode) LastNode() string {
	if n.survivor == nil || n.Answers() {
		return ""
	}
	return n.survivor.LastNode()
}

// isCurrent reports whether the node serves by its known state. A starting agent may get a lease for the map of the one
// before, while it still applies old states.
func (n *thisNode) isCurrent() bool {
	silent, _ := n.Survives()
	return n.Answers() && (n.HasMap() || silent != "")
}

func (n *thisNode) hasClaimed(server string) bool {
	return n.survivor != nil && n.survivor.HasClaimed(server)
}

func (n *thisNode) reclaims() bool { return n.survivor != nil && n.survivor.Reclaims() }

// blocksOtherNode reports whether this one of two nodes keeps the other one from serving its clients. It has
// the only vote, so no other node can move its buckets, and while it runs the other one does not claim.
func (n *thisNode) blocksOtherNode() bool {
	if n.survivor == nil || !n.survivor.OtherWouldClaim() || n.Alone() || n.Claimant() != "" {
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
	return !n.Answers()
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
