package cluster

// Definition.QuorumLoss says what happens when a node hears no leader any more.
const (
	QuorumLossFence   = "fence"   // it answers nobody
	QuorumLossSurvive = "survive" // it goes on by its peers' promises, or as one of two for both
)

// Survives reports whether either of two nodes is to answer for both if the other one is silent. That needs
// exactly two nodes that answer clients, or a Pair, and a service that wants it.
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

// Claimable reports whether a claim includes the service. A cluster of more than two nodes never risks a second active node.
func (s *State) Claimable(v Service) bool {
	return v.QuorumLoss == QuorumLossSurvive && (len(s.Nodes) <= 2 || !v.OneActive())
}

// OfTwo reports whether the node is one of the two that Survives is about.
func (s *State) OfTwo(name string) bool {
	_, member := s.Nodes[name]
	return member && !s.Pair.Excludes(name) && s.Survives()
}

// Other returns the other one of two nodes.
func (s *State) Other(name string) Node {
	for other, n := range s.Nodes {
		if other != name && !s.Pair.Excludes(other) {
			return n
		}
	}
	return Node{}
}

// ClaimEntered reports whether the log gives the node all buckets that it can have, because the
// other one of two is dead.
func (s *State) ClaimEntered(node string) bool {
	n := s.Nodes[node]
	return s.Other(node).Failed && !n.Failed && !n.Restarting()
}
