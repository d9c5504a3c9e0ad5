package status

import (
	"fmt"
	"slices"
	"time"

	"earshot/coordinator/api"
	"earshot/coordinator/leader"
	"earshot/coordinator/protocol"
	"earshot/coordinator/status/warning"
	"earshot/internal/text/words"
	"earshot/raftstore"
	"earshot/raftstore/cluster"
)

// A mode is the source of a node's lease: the leader, its own claim as one of two nodes or as the last of more, or its
// peers' promises.
type mode int

const (
	byLeader mode = iota
	byClaim
	asLastNode
	byPromises
)

func (c Config) mode() mode {
	if silent, _ := c.Node.ClaimsFor(); silent != "" {
		if st := c.Store.State(); st.HasLastNode() && !st.OfTwo(c.Name) {
			return asLastNode
		}
		return byClaim
	}
	_, promised := c.Node.Promised()
	if promised {
		return byPromises
	}
	return byLeader
}

// fences reports whether nobody serves the service in this mode.
func (m mode) fences(st *cluster.State, v cluster.Service) bool {
	switch m {
	case byClaim:
		return !st.Claimable(v)
	case asLastNode:
		return v.QuorumLoss != cluster.QuorumLossLastNode
	default:
		return m == byPromises && v.NeedsQuorum()
	}
}

// voteWarning is none for a last node: the failure of which it would warn has happened.
func (m mode) voteWarning(s api.Status) []warning.Warning {
	if m == asLastNode {
		return nil
	}
	return voteWarning(s)
}

// Fenced reports whether nobody serves a service, because it needs the quorum that this node does without.
func (r Reporter) Fenced(v cluster.Service) bool { return r.mode().fences(r.Store.State(), v) }

// frozen is the status of a node that serves by promises. There is no leader, so the map cannot change. Its peers'
// beacons show whether they serve.
func (r Reporter) frozen(peers map[string]bool, o raftstore.Outlook, flows map[string]map[string]protocol.FlowsOf) api.Status {
	st := r.Store.State()
	nodes := r.own()
	var silent []warning.Warning
	for _, name := range st.NodeNames() {
		n := st.Nodes[name]
		switch faulty, serves := peers[n.ServerID]; {
		case name == r.Name || n.Witness || n.Failed:
		case !serves:
			silent = append(silent, noLease(name))
		case faulty:
			w := warning.ControlPathBlocked.New("it fails clients, and keeps its share: `earshot status` there has the reason")
			w.Clients = warning.SomeClients
			nodes[name] = leader.NodeReport{LeaseLeft: n.Lease / 2, Warnings: []warning.Warning{w}}
		default:
			nodes[name] = leader.NodeReport{LeaseLeft: n.Lease / 2}
		}
	}
	s, all := r.build(facts{state: st, nodes: nodes, flows: flows, mode: r.mode()})
	var blocked []string
	for _, c := range o.Contacts {
		i := slices.IndexFunc(s.Nodes, func(n api.NodeStatus) bool { return n.Listen == c.Address && n.Alive })
		if i >= 0 && c.Err != nil {
			blocked = append(blocked, fmt.Sprintf("to %s: %v", nameAt(s.Nodes, c.Address), c.Err))
		} else if i >= 0 && c.Unreached != nil {
			blocked = append(blocked, fmt.Sprintf("from %s: %v", c.Name, c.Unreached))
		}
	}
	why := "the nodes keep serving their shares, but nothing can fail over or change"
	if len(blocked) > 0 {
		why += ": TCP is blocked " + words.Some(blocked, 4)
	}
	s.Cluster.Frozen = true
	if !o.Since.IsZero() {
		s.Cluster.Trouble = &api.Trouble{Kind: api.NoQuorum, Since: o.Since.Format(time.RFC3339), Why: []string{why}, Next: warning.ControlPathBlocked.Remedy}
	}
	return conclude(s, slices.Concat([]warning.Warning{warning.ControlPathBlocked.New("%s", why)}, silent, all))
}
