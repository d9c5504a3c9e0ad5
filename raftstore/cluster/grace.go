package cluster

import (
	"fmt"
	"slices"
	"time"
)

// Values of Definition.Grace.
const (
	// DefaultGrace is the grace of a new service.
	DefaultGrace = 6 * time.Second
	// ActiveGrace is the grace of a new service with one active node, whose failover it delays. keepalived waits as long.
	ActiveGrace = 3 * time.Second
	// NoGrace is how a config file or a command says 0s, because there 0 leaves the key to the cluster.
	NoGrace time.Duration = -1
	// MaxGrace limits how long the clients of a dead node wait for their reset.
	MaxGrace = time.Hour
)

// Names reports whether the node owns the bucket, or may have flows of any kind in it.
func (s Slot) Names(node string) bool {
	return s.Owner == node || slices.Contains(s.FormerOwners, node) || slices.Contains(s.Fenced, node)
}

// fence returns the slot in which a node has only its TCP connections left (rule G1).
func (s Slot) fence(node string) Slot {
	s = s.without(node)
	s.Fenced = append(slices.Clone(s.Fenced), node)
	slices.Sort(s.Fenced)
	return s
}

// afterDeath removes a dead node from the former owners, or with a grace fences it. Otherwise the owner would wait for
// its release for ever.
func (v Service) afterDeath(slot Slot, node string) Slot {
	if v.FlowGrace() > 0 {
		return slot.fence(node)
	}
	return slot.without(node)
}

// homeOf returns the Home of a bucket that leaves its owner. An earlier home that is still away stays the home (rule
// G5).
func (s *State) homeOf(v Service, slot Slot) string {
	if v.FlowGrace() <= 0 {
		return ""
	}
	home, known := s.Nodes[slot.Home]
	homeIsAway := known && (!home.Serves(v.Name) || home.OnProbation)
	if homeIsAway || s.Nodes[slot.Owner].Serves(v.Name) {
		return slot.Home
	}
	return slot.Owner
}

// KeepFlows says that a node has given up its claim, and may have TCP connections in any bucket (rule G6).
type KeepFlows struct {
	Node string `json:"node"`
}

func (s *State) keepFlows(c KeepFlows) (changed bool, err error) {
	if _, err := s.node(c.Node); err != nil {
		return false, fmt.Errorf("keep flows: %w", err)
	}
	for name, v := range s.Services {
		others := v.Map.Where(v.Map.Buckets(), func(slot Slot) bool { return !slot.Names(c.Node) })
		if v.FlowGrace() > 0 && !v.NeedsQuorum() && v.Allows(c.Node) && !others.Empty() {
			s.editSlots(name, others, func(slot Slot) Slot { return slot.fence(c.Node) })
			changed = true
		}
	}
	return changed, nil
}
