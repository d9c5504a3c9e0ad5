package cluster

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

// Join adds a node, or says what has changed about it. A known name with another ServerID is the
// same node with a new disk.
type Join struct {
	Name     string `json:"name"`
	ServerID string `json:"server_id"`
	Listen   string `json:"listen"`
	Weight   int    `json:"weight"`
	Witness  bool   `json:"witness,omitempty"`
	// Reads, NoQueue and Lease: see Node.
	Reads   int           `json:"reads,omitempty"`
	NoQueue bool          `json:"no_queue,omitempty"`
	Lease   time.Duration `json:"lease,omitempty"`
	// Term is the term in which the leader found that the previous node of this name is dead (P7). It is 0 if there was
	// no such node.
	Term uint64 `json:"term,omitempty"`
}

// LongestLease is the lease that the state must show for the node. old is what the state had for it before. After a
// restart, the kernel may still have a longer lease than the node asks for now.
func (c Join) LongestLease(old Node) time.Duration {
	if old.ServerID != c.ServerID {
		return c.Lease
	}
	return max(old.Lease, c.Lease)
}

func (s *State) join(index, term uint64, c Join) (bool, error) {
	if c.Name == "" || c.ServerID == "" {
		return false, fmt.Errorf("join: %w: no name or no server id", ErrCommand)
	}
	if c.Term > 0 {
		if err := sameTerm("join of "+c.Name, c.Term, term); err != nil {
			return false, err
		}
	}
	old := s.Nodes[c.Name]
	n := old
	n.Name, n.ServerID, n.Listen, n.Weight = c.Name, c.ServerID, c.Listen, c.Weight
	n.Witness, n.Reads, n.NoQueue, n.Lease = c.Witness, c.Reads, c.NoQueue, c.LongestLease(old)
	if old.ServerID != c.ServerID {
		n.Changed, n.Failed, n.RestartLease, n.RestartProcess, n.NotReady, n.FallbackReady = index, false, 0, 0, nil, nil
		n = s.onProbation(n)
		for _, v := range s.Services {
			n = n.admitted(v.Definition, true)
		}
	}
	return s.setNode(c.Name, n), nil
}

// NodeSettings is what a node's own config says about it. It is for one data directory: a node with
// a new disk says it again.
type NodeSettings struct {
	Node     string `json:"node"`
	ServerID string `json:"server_id"`
	Weight   int    `json:"weight"`
	// Prefer and Lease: see Node. A Lease of 0 leaves the one that the state has.
	Prefer map[string]string `json:"prefer,omitempty"`
	Lease  time.Duration     `json:"lease,omitempty"`
}

func (s *State) nodeSettings(c NodeSettings) (bool, error) {
	n, err := s.node(c.Node)
	switch {
	case err != nil:
		return false, err
	case n.ServerID != c.ServerID:
		return false, fmt.Errorf("settings of %s: %w: it has another data directory now", c.Node, ErrUnknownNode)
	case c.Weight < 0 || c.Weight > MaxWeight:
		return false, fmt.Errorf("settings of %s: %w: weight %d", c.Node, ErrCommand, c.Weight)
	}
	n.Weight, n.Prefer = c.Weight, maps.Clone(c.Prefer)
	if c.Lease > 0 {
		n.Lease = c.Lease
	}
	if len(n.Prefer) == 0 {
		n.Prefer = nil // as in a state from a snapshot
	}
	return s.setNode(c.Node, n), nil
}

// SetOut takes a node out, or brings it in.
type SetOut struct {
	Node string `json:"node"`
	Out  bool   `json:"out"`
	// Cut: the node does not wait until its flows have ended.
	Cut bool `json:"cut,omitempty"`
}

func (s *State) setOut(c SetOut) (bool, error) {
	n, err := s.node(c.Node)
	if err != nil {
		return false, err
	}
	if n.Witness {
		return false, fmt.Errorf("%s: %w", c.Node, ErrWitness)
	}
	n.Out, n.Cut = c.Out, c.Out && c.Cut
	if !c.Out { // the operator trusts it
		n.OnProbation, n.Failures = false, nil
	}
	changed := s.setNode(c.Node, n)
	if changed && c.Out && !s.anyIn() {
		return false, fmt.Errorf("%s is %w", c.Node, ErrLastNode)
	}
	return changed, nil
}

func (s *State) anyIn() bool {
	for _, n := range s.Nodes {
		if n.In() {
			return true
		}
	}
	return false
}

// SetReadiness says which services a living node cannot serve, and why. It can serve all others.
type SetReadiness struct {
	Node string `json:"node"`
	// NotReady and FallbackReady: see Node.
	NotReady      map[string]string `json:"unfit"`
	FallbackReady map[string]bool   `json:"spare,omitempty"`
}

func (s *State) setReadiness(c SetReadiness) (bool, error) {
	n, err := s.node(c.Node)
	if err != nil {
		return false, err
	}
	if maps.Equal(n.NotReady, c.NotReady) && maps.Equal(n.FallbackReady, c.FallbackReady) {
		return false, nil
	}
	for _, service := range slices.Sorted(maps.Keys(c.NotReady)) {
		if _, before := n.NotReady[service]; !before {
			n = s.withFailure(n, service)
		}
	}
	n.NotReady, n.FallbackReady = maps.Clone(c.NotReady), maps.Clone(c.FallbackReady)
	for _, v := range s.Services { // the definition may have changed since the leader looked
		n = n.admitted(v.Definition, false)
	}
	s.Nodes[c.Node] = n
	return true, nil
}

// RestartLease says that a node has a restart lease, and is not dead while it is silent for that
// time. With For 0 it says that the restart is over.
type RestartLease struct {
	Node string        `json:"node"`
	For  time.Duration `json:"for"`
	// Process is the agent process that asked for the lease. The end of a restart names it, too,
	// because a later process may have asked for another lease since; 0 ends any.
	Process int64 `json:"by,omitempty"`
}

func (s *State) restartLease(c RestartLease) (bool, error) {
	n, err := s.node(c.Node)
	if err != nil {
		return false, err
	}
	if c.For == 0 && c.Process != 0 && c.Process != n.RestartProcess {
		return false, nil // that restart was over already
	}
	n.RestartLease = c.For
	if c.For > 0 {
		n.RestartProcess = c.Process
	}
	return s.setNode(c.Node, n), nil
}
