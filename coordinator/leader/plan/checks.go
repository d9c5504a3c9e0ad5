package plan

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"earshot/raftstore/cluster"
)

// These checks of an operator's commands go by all members, also those that are down.

var (
	// ErrOnlyNode refuses to take out the last node that a service's `nodes` allow.
	ErrOnlyNode = errors.New("the last node in service")
	// ErrTooFewNodes refuses `earshot out --min-nodes`.
	ErrTooFewNodes = errors.New("too few nodes would be left")
	// ErrNodeAddress refuses a virtual IP that is a member's own address.
	ErrNodeAddress = errors.New("a virtual IP cannot be a node's own address")
)

// CheckOut refuses to take a node out if no other node could replace it for some service.
func CheckOut(st *cluster.State, node string) error {
	if !st.Nodes[node].In() {
		return nil
	}
	needs := slices.DeleteFunc(st.ServiceNames(), func(name string) bool {
		nodes := st.Services[name].Nodes
		return !slices.Contains(nodes, node) || slices.ContainsFunc(nodes, func(other string) bool {
			n, member := st.Nodes[other]
			return other != node && member && n.In()
		})
	})
	if len(needs) > 0 {
		return fmt.Errorf("%s is %w for %s", node, ErrOnlyNode, strings.Join(needs, ", "))
	}
	return cmp.Or(checkRolesWithout(st, node), checkSharesWithout(st, node))
}

// CheckMinNodes refuses to take a node out if fewer than least other nodes are in and ready for one of its services.
func CheckMinNodes(st *cluster.State, node string, least int) error {
	if n, member := st.Nodes[node]; !member || n.Witness {
		return nil // applying the command says why not
	}
	for _, name := range st.ServiceNames() {
		v := st.Services[name]
		left := slices.DeleteFunc(st.NodeNames(), func(other string) bool {
			n := st.Nodes[other]
			return other == node || !n.In() || !n.Ready(name) || slices.Contains(st.Lead(name).Barred, other)
		})
		if v.Allows(node) && len(left) < least {
			return fmt.Errorf("take out %s: %w: service %s would have %d of %d (%s)", node, ErrTooFewNodes, name, len(left), least, cmp.Or(strings.Join(left, ", "), "none"))
		}
	}
	return nil
}

// checkSharesWithout refuses to take out a node whose clients could go only to nodes that are worse off. A node that
// passes a fallback check will do.
func checkSharesWithout(st *cluster.State, node string) error {
	for _, name := range st.ServiceNames() {
		v, self := st.Services[name], st.Nodes[node]
		serves := self.Serves(name) || self.FallbackReady[name]
		if v.OneActive() || !serves {
			continue
		}
		// The state ranks a server that is merely alive as if it passed a fallback check.
		mayHaveFallbackCheck := len(v.FallbackChecks) > 0 || len(v.Checks) == 0
		var faulty, fit bool
		for _, other := range st.Nodes {
			if other.Name == node || !other.In() {
				continue
			}
			faulty = faulty || other.Cause(name).Row().Fault
			fit = fit || other.Serves(name) || other.FallbackReady[name] && (mayHaveFallbackCheck || !self.Serves(name))
		}
		if faulty && !fit {
			return fmt.Errorf("take out %s: service %s: %w", node, name, ErrOnlyServer)
		}
	}
	return nil
}

// CheckAddresses refuses a new service at the address of a member. That node could not come back.
func CheckAddresses(st *cluster.State, c cluster.Command) error {
	var fresh []*cluster.Definition
	if c.Define != nil {
		fresh = append(fresh, &c.Define.Definition)
	}
	if c.ChangeServices != nil {
		for _, change := range c.ChangeServices.Changes {
			fresh = append(fresh, change.Definition)
		}
	}
	for _, name := range st.NodeNames() {
		own := st.Nodes[name].Address()
		for _, d := range fresh {
			if d != nil && own.IsValid() && d.Address.Addr() == own && st.Services[d.Name].Name == "" {
				return fmt.Errorf("service %s: %w: %s has %s", d.Name, ErrNodeAddress, name, own)
			}
		}
	}
	return nil
}
