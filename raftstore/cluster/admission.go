package cluster

import (
	"maps"
	"net/netip"
	"slices"

	"earshot/raftstore/cause"
)

// Two reasons in Node.NotReady follow from a service's definition. They are entered together with
// the definition, so no plan can give a node buckets before the node has seen it.
const (
	// NotInNodes: the service names its nodes, and this is none of them.
	NotInNodes = cause.NotInNodesText
	// AwaitsCheck: the node has no result of the service's health check yet.
	AwaitsCheck = cause.AwaitsCheckText
)

// Cause is why the node cannot serve a service.
func (n Node) Cause(service string) cause.Cause {
	_, checked := n.FallbackReady[service]
	return cause.Of(n.NotReady[service], checked)
}

// Allows reports whether the definition lets a node serve the service.
func (d Definition) Allows(node string) bool {
	return len(d.Nodes) == 0 || slices.Contains(d.Nodes, node)
}

// admit enters what a new or changed definition means for each node. before is nil for a new service.
func (s *State) admit(index uint64, service string, before *Definition) {
	v := s.Services[service]
	if v.Checked() && (before == nil || !slices.Equal(before.Nodes, v.Nodes)) {
		v.ChecksSince = index
		s.Services[service] = v
	}
	for name, n := range s.Nodes {
		s.Nodes[name] = n.admitted(v.Definition, before == nil || !before.Allows(name))
	}
}

// admitted is the node under a definition. fresh: it has not served the service so far.
func (n Node) admitted(d Definition, fresh bool) Node {
	switch {
	case n.Witness:
		return n
	case !d.Allows(n.Name):
		return n.withReason(d.Name, NotInNodes)
	case fresh && d.Checked():
		return n.withReason(d.Name, AwaitsCheck)
	case n.Cause(d.Name) == cause.NotInNodes:
		return n.withReason(d.Name, "")
	}
	return n
}

// withReason is the node with another reason why it cannot serve a service; "" for none.
func (n Node) withReason(service, why string) Node {
	if _, hasFallback := n.FallbackReady[service]; n.NotReady[service] == why && !hasFallback {
		return n
	}
	reasons := map[string]string{}
	fallback := maps.Clone(n.FallbackReady)
	maps.Copy(reasons, n.NotReady)
	reasons[service] = why
	if why == "" {
		delete(reasons, service)
	}
	delete(fallback, service)
	n.NotReady, n.FallbackReady = nil, nil // as in a state from a snapshot
	if len(reasons) > 0 {
		n.NotReady = reasons
	}
	if len(fallback) > 0 {
		n.FallbackReady = fallback
	}
	return n
}

// Readiness returns the part of a node's report that counts. The node made the report from the state with the given
// index. A report says nothing about a service whose definition the node did not know yet.
func (s *State) Readiness(report SetReadiness, index uint64) SetReadiness {
	known := s.Nodes[report.Node]
	n := Node{NotReady: report.NotReady, FallbackReady: report.FallbackReady}
	for name, v := range s.Services {
		why, notReady := known.NotReady[name]
		switch {
		case known.Witness:
		case !v.Allows(known.Name):
			n = n.withReason(name, NotInNodes)
		case notReady && v.Checked() && index < max(v.ChecksSince, known.Changed):
			n = n.withReason(name, why)
			if passes, has := known.FallbackReady[name]; has {
				fallback := map[string]bool{name: passes}
				maps.Copy(fallback, n.FallbackReady)
				n.FallbackReady = fallback
			}
		case n.Cause(name) == cause.NotInNodes:
			n = n.withReason(name, "")
		}
	}
	return SetReadiness{Node: report.Node, NotReady: n.NotReady, FallbackReady: n.FallbackReady}
}

// awaitsCheck reports whether a node that takes part has no result of the service's check yet.
func (s *State) awaitsCheck(service string) bool {
	for _, n := range s.Nodes {
		if n.In() && n.Cause(service) == cause.AwaitsCheck {
			return true
		}
	}
	return false
}

// RedirectTarget is the ready node to which a node sends its own clients of a service, because its
// server fails the health check. It is empty if they stay on the node.
func (s *State) RedirectTarget(node, service string) string {
	if _, checkFails := s.Nodes[node].FallbackReady[service]; !checkFails || s.Services[service].LocalClients != LocalClientsRedirect {
		return ""
	}
	// Each node takes the next one by name, so several failed nodes do not load the same one.
	names := s.NodeNames()
	self := slices.Index(names, node)
	for _, name := range slices.Concat(names[self+1:], names[:self]) {
		if n := s.Nodes[name]; n.Serves(service) && n.Address().Is4() == s.Services[service].Address.Addr().Is4() {
			return name
		}
	}
	return ""
}

// Address is the node's own address, at which it listens for the other nodes.
func (n Node) Address() netip.Addr {
	listen, _ := netip.ParseAddrPort(n.Listen)
	return listen.Addr().Unmap()
}
