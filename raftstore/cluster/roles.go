package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"earshot/hashmode"
)

// Definition.RoleBy says who decides which node is active.
const (
	RoleByEarshot  = "earshot"  // among servers that run on all nodes
	RoleByHook     = "hook"     // Earshot, and on_role starts the server there
	RoleByDatabase = "database" // only its primary passes the check
)

// ErrSecondPrimary refuses to give clients to a database that may lack writes.
var ErrSecondPrimary = errors.New("it is a second primary, and may lack the writes of the first")

// EarshotDecides reports whether the active node stays active until another node does better (rule O7).
func (d Definition) EarshotDecides() bool { return d.RoleBy == RoleByEarshot || d.RoleBy == RoleByHook }

// FollowsPrimary reports whether this service's own check says which node is active.
func (d Definition) FollowsPrimary() bool {
	return d.OneActive() && d.RoleBy == RoleByDatabase && d.Follows == ""
}

// HasOwnRole reports whether the service has one active node and role_by, and follows no other.
func (d Definition) HasOwnRole() bool { return d.OneActive() && d.RoleBy != "" && d.Follows == "" }

// FlowGrace is how long a silent node keeps its connections beside a new owner. With one active node it never does:
// there the grace delays the takeover (rule O9).
func (d Definition) FlowGrace() time.Duration {
	if d.OneActive() {
		return 0
	}
	return d.Grace
}

// WithRoleOf returns the definition with the keys that a follower has from its lead.
func (d Definition) WithRoleOf(lead Definition) Definition {
	d.RoleBy, d.Grace, d.QuorumLoss, d.Nodes = lead.RoleBy, lead.Grace, lead.QuorumLoss, lead.Nodes
	return d
}

func (d Definition) checkRole() error {
	switch {
	case d.RoleBy != "" && d.RoleBy != RoleByDatabase && !d.EarshotDecides():
		return fmt.Errorf("unknown role_by %q", d.RoleBy)
	case d.Follows == d.Name:
		return errors.New("it cannot follow itself")
	case d.Follows != "" && !d.OneActive():
		return errors.New("follows needs active: one")
	case d.EarshotDecides() && !d.OneActive():
		return fmt.Errorf("role_by: %s needs active: one", d.RoleBy)
	case d.OneActive() && d.Grace > 0 && d.RoleBy == "":
		return errors.New("with active: one, a grace needs role_by")
	}
	return nil
}

// Lead returns the service that the given service follows, or the service itself.
func (s *State) Lead(service string) Service {
	if lead, known := s.Services[s.Services[service].Follows]; known {
		return lead
	}
	return s.Services[service]
}

// Group names all services that share a role with the given service, the lead first.
func (s *State) Group(service string) []string {
	lead := cmp.Or(s.Lead(service).Name, service)
	group := []string{lead}
	for name, v := range s.Services {
		if v.Follows == lead {
			group = append(group, name)
		}
	}
	slices.Sort(group[1:])
	return group
}

// checkLeads refuses a state in which a service follows a service that is missing or has no role of its own.
func (s *State) checkLeads() error {
	for _, name := range s.ServiceNames() {
		v := s.Services[name]
		if lead := s.Services[v.Follows]; v.Follows != "" && (!lead.OneActive() || lead.Follows != "") {
			return fmt.Errorf("%w: service %s follows %s, which must exist, have active: one, and follow no other", ErrDefinition, name, v.Follows)
		}
	}
	return nil
}

// candidates narrows the nodes of the best rank down to those that may become active. Every release must apply the log
// alike, so this only enforces the bars that the leader has decided.
func (s *State) candidates(v Service, nodes map[string]bool, rank int) map[string]bool {
	owner := v.Map.At(0).Owner
	if v.FollowsPrimary() { // neither a pin nor a weight takes the role from a primary
		stays := nodes[owner]
		maps.DeleteFunc(nodes, func(name string, _ bool) bool {
			return name != owner && (stays || rank != serves || slices.Contains(v.Barred, name))
		})
		return nodes
	}
	group := s.Group(v.Name)
	served := map[string]int{}
	most := 0
	for name := range nodes {
		for _, service := range group {
			if n := s.Nodes[name]; n.Serves(service) || n.Cause(service).Row().Defined { // a new address moves nothing
				served[name]++
			}
		}
		most = max(most, served[name])
	}
	stays := rank != serves && v.EarshotDecides() && nodes[owner] && served[owner] == most
	maps.DeleteFunc(nodes, func(name string, _ bool) bool { return served[name] < most || stays && name != owner })
	return nodes
}

// settleRoles has each follower go where its lead has gone (rule O10), and bars a former primary (rule O8).
func (s *State) settleRoles(index uint64, before *State) {
	for name, v := range s.Services {
		if was := before.Services[name]; v.FollowsPrimary() && was.FollowsPrimary() {
			s.bar(name, []string{was.Map.At(0).Owner}, nil)
		} else if v.Barred != nil {
			v.Barred = nil
			s.Services[name] = v
		}
		lead, follows := s.Services[v.Follows]
		if !follows {
			continue
		}
		was := v.Definition
		led := lead.Map.At(0)
		v.Definition = v.WithRoleOf(lead.Definition)
		s.Services[name] = v
		if !slices.Equal(was.Nodes, v.Nodes) {
			s.admit(index, name, &was)
		}
		s.activate(index, name, led.Owner)
		s.editSlots(name, hashmode.Range(0, 0), func(slot Slot) Slot {
			slot.Pin = led.Pin
			return slot
		})
	}
}

// activate moves the only bucket, whether the node is eligible or not.
func (s *State) activate(index uint64, service, node string) {
	s.editSlots(service, hashmode.Range(0, 0), func(slot Slot) Slot {
		if s.Nodes[slot.Owner].Failed {
			return slot.moved(node, index).without(slot.Owner)
		}
		return slot.moved(node, index)
	})
}

// bar never leaves the owner barred, or a node that is no member.
func (s *State) bar(service string, nodes, cleared []string) {
	v := s.Services[service]
	all := slices.Sorted(slices.Values(slices.Concat(v.Barred, nodes)))
	v.Barred = nil
	for _, name := range slices.Compact(all) {
		if _, member := s.Nodes[name]; member && name != v.Map.At(0).Owner && !slices.Contains(cleared, name) {
			v.Barred = append(v.Barred, name)
		}
	}
	s.Services[service] = v
}

// SetRole is what the leader has found out about a service with one active node.
type SetRole struct {
	Service string `json:"service"`
	Epoch   uint64 `json:"epoch"` // see NodeDead
	// Active names a node that has become active by a claim.
	Active string `json:"active,omitempty"`
	// Bar names the nodes that may lack writes, and Clear the nodes that have caught up.
	Bar   []string `json:"bar,omitempty"`
	Clear []string `json:"clear,omitempty"`
}

func (s *State) setRole(index uint64, c SetRole) (bool, error) {
	if err := s.sameEpoch("role", c.Epoch); err != nil {
		return false, err
	}
	if !s.Services[c.Service].OneActive() {
		return false, fmt.Errorf("role: %w %q", ErrUnknownService, c.Service)
	}
	if n, known := s.Nodes[c.Active]; known {
		s.Nodes[c.Active] = n.withReason(c.Service, "") // no leader has heard of its promotion
		s.activate(index, c.Service, c.Active)
	}
	s.bar(c.Service, c.Bar, c.Clear)
	return true, nil
}

// choosePrimary is the part of a Pin that picks one of two primaries.
func (s *State) choosePrimary(index uint64, c Pin) error {
	v := s.Services[c.Service]
	n := s.Nodes[c.Node]
	switch {
	case !v.FollowsPrimary() || n.Name == "" || !n.Serves(c.Service) || s.Eligible(c.Service)[c.Node]:
	case !c.Force:
		return fmt.Errorf("move %s to %s: %w", c.Service, c.Node, ErrSecondPrimary)
	default:
		s.activate(index, c.Service, c.Node)
	}
	return nil
}
