package cluster

import "slices"

// Definition.QuorumLoss says what happens when a node hears no leader any more.
const (
	QuorumLossFence   = "fence"   // it serves nobody
	QuorumLossSurvive = "survive" // it goes on by its peers' promises, or as one of two for both
	// QuorumLossLastNode is QuorumLossSurvive, and any node that is left serves all clients.
	QuorumLossLastNode = "last_node"
)

// NeedsQuorum reports whether the service stops with the leader's lease.
func (d Definition) NeedsQuorum() bool {
	return d.QuorumLoss != QuorumLossSurvive && d.QuorumLoss != QuorumLossLastNode
}

// HasLastNode reports whether a node may claim without being one of two.
func (s *State) HasLastNode() bool {
	onlyTwo := len(s.Nodes) == 2 && !s.hasWitness()
	if len(s.Nodes) < 2 || onlyTwo {
		return false
	}
	for _, v := range s.Services {
		if v.QuorumLoss == QuorumLossLastNode {
			return true
		}
	}
	return false
}

// Survives reports whether either of two nodes is to serve for both if its peer is silent. That needs exactly two nodes
// that serve clients, or a Pair, and a service that wants it.
func (s *State) Survives() bool {
	if !s.Pair.On() && (len(s.Nodes) != 2 || s.hasWitness()) {
		return false
	}
	for _, v := range s.Services {
		if s.Claimable(v) {
			return true
		}
	}
	return false
}

func (s *State) hasWitness() bool {
	for _, n := range s.Nodes {
		if n.Witness {
			return true
		}
	}
	return false
}

// Claimable reports whether the claim of one of two nodes includes the service. A cluster of more than two nodes never
// risks a second active node.
func (s *State) Claimable(v Service) bool {
	return !v.NeedsQuorum() && (len(s.Nodes) <= 2 || !v.OneActive())
}

// ClaimableBy reports whether a claim of this node includes the service.
func (s *State) ClaimableBy(node string, v Service) bool {
	return v.QuorumLoss == QuorumLossLastNode || s.Claimable(v) && s.OfTwo(node)
}

// ServedAloneBy names the services that the node may serve by a claim, if it is in.
func (s *State) ServedAloneBy(node string) []string {
	return slices.DeleteFunc(s.ServiceNames(), func(name string) bool {
		v := s.Services[name]
		return !s.ClaimableBy(node, v) || !v.Allows(node) || s.Nodes[node].Witness
	})
}

// Rivals returns, by name, the peers from which the node takes over if it claims.
func (s *State) Rivals(node string) (all []Node) {
	if s.OfTwo(node) {
		return []Node{s.Other(node)}
	}
	for _, name := range s.NodeNames() {
		if name != node && !s.Nodes[name].Witness {
			all = append(all, s.Nodes[name])
		}
	}
	return all
}

// OfTwo reports whether the node is one of the two that Survives is about.
func (s *State) OfTwo(name string) bool {
	_, member := s.Nodes[name]
	return member && !s.Pair.Excludes(name) && s.Survives()
}

// Other returns the peer of one of two nodes.
func (s *State) Other(name string) Node {
	for other, n := range s.Nodes {
		if other != name && !s.Pair.Excludes(other) {
			return n
		}
	}
	return Node{}
}

// ClaimEntered reports whether the log gives the node all buckets that it can have, because all peers that Rivals names
// are dead.
func (s *State) ClaimEntered(node string) bool {
	n := s.Nodes[node]
	peerLives := slices.ContainsFunc(s.Rivals(node), func(rival Node) bool { return !rival.Failed })
	return !peerLives && !n.Failed && !n.Restarting()
}
