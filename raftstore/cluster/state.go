package cluster

import (
	"fmt"
	"maps"
	"slices"

	"earshot/hashmode"
)

// State is what the cluster has agreed on.
type State struct {
	// Index is the log index of the command that made this state.
	Index uint64 `json:"index"`
	// Epoch rises with every command that changes something.
	Epoch    uint64             `json:"epoch"`
	Nodes    map[string]Node    `json:"nodes"`
	Services map[string]Service `json:"services"`
	// Removed names the services that were removed. A node that still has one in its config cannot
	// define it again.
	Removed map[string]bool `json:"removed,omitempty"`
	// Formed reports that the cluster has formed. Nodes that join later begin on probation.
	Formed bool `json:"formed,omitempty"`
	Pair   Pair `json:"pair,omitzero"`
}

// NewState returns the state of a cluster without nodes and services.
func NewState() *State {
	return &State{Nodes: map[string]Node{}, Services: map[string]Service{}}
}

// clone returns a state whose nodes and services can be replaced without a change of s.
func (s *State) clone() *State {
	c := *s
	c.Nodes = maps.Clone(s.Nodes)
	c.Services = maps.Clone(s.Services)
	return &c
}

// NodeNames returns the names of all nodes, sorted.
func (s *State) NodeNames() []string { return slices.Sorted(maps.Keys(s.Nodes)) }

// ServiceNames returns the names of all services, sorted.
func (s *State) ServiceNames() []string { return slices.Sorted(maps.Keys(s.Services)) }

func (s *State) node(name string) (Node, error) {
	n, ok := s.Nodes[name]
	if !ok {
		return Node{}, fmt.Errorf("%w %q", ErrUnknownNode, name)
	}
	return n, nil
}

func (s *State) service(name string) (Service, error) {
	v, ok := s.Services[name]
	if !ok {
		return Service{}, fmt.Errorf("%w %q", ErrUnknownService, name)
	}
	return v, nil
}

// buckets reads a list of buckets of a service.
func (s *State) buckets(service, text string) (hashmode.Set, error) {
	v, err := s.service(service)
	if err != nil {
		return hashmode.Set{}, err
	}
	return hashmode.ParseSet(text, v.Map.Len())
}

// setNode enters the node, and reports whether that changes anything.
func (s *State) setNode(name string, n Node) bool {
	if n.Equal(s.Nodes[name]) {
		return false
	}
	s.Nodes[name] = n
	return true
}

// editSlots replaces the slots of some buckets by what f makes of them.
func (s *State) editSlots(service string, buckets hashmode.Set, f func(Slot) Slot) {
	v := s.Services[service]
	v.Map = v.Map.edit(buckets, f)
	s.Services[service] = v
}

// editAllSlots applies f to all slots of each map in which some slot matches which. Other maps stay as they are.
func (s *State) editAllSlots(which func(Slot) bool, f func(Slot) Slot) {
	for name, v := range s.Services {
		if v.Map.Any(which) {
			s.editSlots(name, v.Map.Buckets(), f)
		}
	}
}

// WithFailed returns the state as if the node had failed. The leader plans from it where the node's
// buckets go.
func (s *State) WithFailed(node string) *State {
	c := s.clone()
	if n, ok := c.Nodes[node]; ok {
		n.Failed = true
		c.Nodes[node] = n
	}
	return c
}

// WithIn returns the state as if the node were not out.
func (s *State) WithIn(node string) *State {
	n := s.Nodes[node]
	if !n.Out {
		return s
	}
	c := s.clone()
	n.Out, n.Cut = false, false
	c.Nodes[node] = n
	return c
}

// Drained returns the state as if all drains had ended, or nil if there is none.
func (s *State) Drained() *State {
	drained := s.clone()
	some := false
	drained.editAllSlots(func(slot Slot) bool { return len(slot.FormerOwners)+len(slot.Fenced) > 0 }, func(slot Slot) Slot {
		slot.FormerOwners = nil
		slot.Fenced = nil
		some = true
		return slot
	})
	if !some {
		return nil
	}
	return drained
}

// RecoveryGap is how many indices a recovery skips.
const RecoveryGap = 1 << 20

// Recovered returns the state of a cluster that goes on with one surviving node. The other nodes
// stay, without their server ids, until the leader declares them dead.
func (s *State) Recovered(survivor, id, address string) *State {
	next := s.clone()
	next.Epoch++
	next.Pair = Pair{}
	for name, n := range next.Nodes {
		n.ServerID = ""
		if name == survivor {
			n.ServerID, n.Listen, n.Reads = id, address, NewestFormat
		}
		next.Nodes[name] = n
	}
	return next
}

// WithoutService is for a recovery. It reads nothing of the service, whose definition may crash this program.
func (s *State) WithoutService(name string) (*State, error) {
	if _, err := s.service(name); err != nil {
		return nil, err
	}
	if group := s.Group(name); group[0] == name && len(group) > 1 {
		return nil, fmt.Errorf("%w: %s follows %s: name that one first", ErrDefinition, group[1], name)
	}
	next := s.clone()
	delete(next.Services, name)
	next.Removed = map[string]bool{name: true}
	maps.Copy(next.Removed, s.Removed)
	return next, nil
}

// LastMove is the index at which a bucket last got its owner. No later map asks a node for a release.
func (s *State) LastMove() (index uint64) {
	for _, v := range s.Services {
		for run := range v.Map.Runs() {
			index = max(index, run.Slot.MovedAt)
		}
	}
	return index
}
