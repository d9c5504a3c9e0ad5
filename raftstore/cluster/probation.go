package cluster

import (
	"fmt"
	"maps"
)

// maxFailures is the highest count of a node's failures. More would not make its probation longer.
const maxFailures = 8

// Formed says that the cluster has formed: nodes that join from now on begin on probation.
type Formed struct {
	Term uint64 `json:"term"` // see NodeDead
}

func (s *State) formed(term uint64, c Formed) (bool, error) {
	if err := sameTerm("formed", c.Term, term); err != nil {
		return false, err
	}
	before := s.Formed
	s.Formed = true
	return !before, nil
}

// EndProbation says that a node has followed long enough: its probation is over, or a failure is
// forgotten.
type EndProbation struct {
	Node string `json:"node"`
	Term uint64 `json:"term"` // see NodeDead
	// Since is the node's Changed. A node that was dead since then has to begin again.
	Since uint64 `json:"since"`
	// Trust ends the probation.
	Trust bool `json:"trust,omitempty"`
	// Forgive names services of which one failure is forgotten, or "" for the node as a whole.
	Forgive []string `json:"forgive,omitempty"`
}

func (s *State) endProbation(term uint64, c EndProbation) (bool, error) {
	what := "end of the probation of " + c.Node
	if err := sameTerm(what, c.Term, term); err != nil {
		return false, err
	}
	n, err := s.node(c.Node)
	if err != nil {
		return false, err
	}
	if n.Changed != c.Since {
		return false, fmt.Errorf("%s: %w", what, ErrMapChanged)
	}
	n.OnProbation = n.OnProbation && !c.Trust
	for _, service := range c.Forgive {
		n.Failures = count(n.Failures, service, -1)
	}
	return s.setNode(c.Node, n), nil
}

// withFailure counts a failure of the node: to serve a service, or as a whole ("").
func (s *State) withFailure(n Node, service string) Node {
	if s.Formed && !n.Witness {
		n.Failures = count(n.Failures, service, 1)
	}
	return n
}

// onProbation puts a node that joins or comes back on probation, once the cluster has formed.
func (s *State) onProbation(n Node) Node {
	n.OnProbation = s.Formed && !n.Witness
	return n
}

// count returns a copy of the failures in which the count of one service is changed by step.
func count(failures map[string]int, service string, step int) map[string]int {
	failures = maps.Clone(failures)
	if failures == nil {
		failures = map[string]int{}
	}
	failures[service] = min(failures[service]+step, maxFailures)
	if failures[service] <= 0 {
		delete(failures, service)
	}
	if len(failures) == 0 {
		return nil // as in a state from a snapshot
	}
	return failures
}
