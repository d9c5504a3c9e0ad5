package cluster

import "cmp"

// QueuesPackets reports whether nodes queue the packets that they cannot decide about alone, and ask the others about
// them (rule P24). All nodes must do the same: otherwise two nodes could serve one flow, or none.
func (s *State) QueuesPackets() bool {
	for _, n := range s.Nodes {
		if n.NoQueue && !n.Witness {
			return false
		}
	}
	return true
}

// Eligible returns the nodes that can be given buckets of a service. These are the nodes that serve it. If no node
// does, they are the nodes that pass the fallback check. Failing that, they are all nodes that clients can reach: a
// server that fails its check is better than none.
func (s *State) Eligible(service string) map[string]bool {
	v := s.Lead(service)
	nodes, rank := s.eligible(cmp.Or(v.Name, service))
	if v.OneActive() {
		return s.candidates(v, nodes, rank)
	}
	return nodes
}

// RejectsFlows reports whether the nodes reject new flows of the service, because no node can serve
// it and its config wants that.
func (s *State) RejectsFlows(service string) bool {
	v := s.Services[service]
	return v.Fallback == FallbackRefuse && !v.EarshotDecides() && s.noneServes(service)
}

// noneServes reports that no node serves the service, and none passes the fallback check.
func (s *State) noneServes(service string) bool {
	_, rank := s.eligible(service)
	return rank > passesFallback
}

// The ranks of nodes for a service, the best first.
const (
	serves = iota
	passesFallback
	failsChecks
	unavailable
)

// eligible returns the nodes of the best rank that any node has, and that rank.
func (s *State) eligible(service string) (map[string]bool, int) {
	for rank := range unavailable {
		if rank == failsChecks && s.awaitsCheck(service) {
			break // the first node to fail must not get the clients of a node that is about to pass
		}
		nodes := map[string]bool{}
		for name, n := range s.Nodes {
			if n.rank(service) == rank && !s.Services[service].LacksMAC(n) {
				nodes[name] = true
			}
		}
		if len(nodes) > 0 {
			return nodes, rank
		}
	}
	return nil, unavailable
}

func (n Node) rank(service string) int {
	passes, fallback := n.FallbackReady[service]
	switch {
	case n.Serves(service):
		return serves
	case !n.In() || !fallback:
		return unavailable
	case passes:
		return passesFallback
	}
	return failsChecks
}
