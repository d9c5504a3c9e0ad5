package lab

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"earshot/coordinator/api"
	"earshot/hashmode"
	"earshot/raftstore/cluster"
)

// Shares returns how many buckets of a service each node owns. It is an error if a node is
// still taking buckets over.
func Shares(s api.ServiceStatus) (map[string]int, error) {
	shares := map[string]int{}
	for _, n := range s.Nodes {
		own, err := hashmode.ParseSet(n.Own, s.Buckets)
		if err != nil {
			return nil, fmt.Errorf("service %s, node %s: %w", s.Name, n.Name, err)
		}
		if n.Waiting != "" {
			return nil, fmt.Errorf("service %s: %s is taking over buckets %s", s.Name, n.Name, n.Waiting)
		}
		shares[n.Name] = own.Len()
	}
	return shares, nil
}

// Whole returns nil if the status shows a cluster that the named nodes serve: it has a leader and a quorum, each
// of them is in and has a lease and buckets, and each bucket has exactly one of them as its owner. Former owners
// may still drain.
func Whole(s api.Status, serving ...string) error {
	if !s.Cluster.Quorum || s.Cluster.Leader == "" || s.Cluster.Survivor != "" {
		return fmt.Errorf("no quorum: %+v", s.Cluster)
	}
	for _, name := range serving {
		if err := serves(s, name); err != nil {
			return err
		}
	}
	// A member that is away may have given up its vote.
	if len(serving) == len(s.Nodes) {
		if err := allVote(s.Nodes); err != nil {
			return err
		}
	}
	if len(s.Services) == 0 {
		return errors.New("no services")
	}
	for _, v := range s.Services {
		if err := servedBy(v, serving); err != nil {
			return err
		}
	}
	return nil
}

// Even is Whole, and also demands equal shares.
func Even(s api.Status, serving ...string) error {
	if err := Whole(s, serving...); err != nil {
		return err
	}
	for _, v := range s.Services {
		shares, err := Shares(v)
		if err != nil {
			return err
		}
		for _, name := range serving {
			if shares[name] < v.Buckets/len(serving) {
				return fmt.Errorf("service %s: %s owns only %d of %d buckets", v.Name, name, shares[name], v.Buckets)
			}
		}
	}
	return nil
}

func serves(s api.Status, name string) error {
	i := slices.IndexFunc(s.Nodes, func(n api.NodeStatus) bool { return n.Name == name })
	if i < 0 {
		return fmt.Errorf("%s is no member", name)
	}
	n := s.Nodes[i]
	runs := n.Alive && !n.Restarting
	if !runs || n.State != api.StateIn || n.LeaseMS <= 0 {
		return fmt.Errorf("%s does not serve: %+v", name, n)
	}
	return nil
}

func allVote(nodes []api.NodeStatus) error {
	votes := 0
	for _, n := range nodes {
		if n.Voter {
			votes++
		}
	}
	largestOdd := (len(nodes)+1)/2*2 - 1
	if votes < min(largestOdd, cluster.MaxVoters) {
		return fmt.Errorf("only %d of %d nodes vote", votes, len(nodes))
	}
	return nil
}

func servedBy(v api.ServiceStatus, serving []string) error {
	if v.Active != "" {
		if !slices.Contains(serving, v.ActiveNode) {
			return fmt.Errorf("service %s: the active node is %q", v.Name, v.ActiveNode)
		}
		return nil
	}
	owners, err := Owners(v)
	if err != nil {
		return err
	}
	for _, name := range serving {
		if !slices.Contains(owners, name) {
			return fmt.Errorf("service %s: %s owns nothing", v.Name, name)
		}
	}
	for _, n := range v.Nodes {
		if n.Own != "" && !slices.Contains(serving, n.Name) {
			return fmt.Errorf("service %s: %s still owns buckets", v.Name, n.Name)
		}
	}
	return nil
}

// Owners returns the owner of each bucket. It is an error if a bucket has no owner or two, or is being taken over.
func Owners(v api.ServiceStatus) ([]string, error) {
	owners := make([]string, v.Buckets)
	for _, n := range v.Nodes {
		own, err := hashmode.ParseSet(n.Own, v.Buckets)
		if err != nil {
			return nil, fmt.Errorf("service %s, node %s: %w", v.Name, n.Name, err)
		}
		for b := range own.All() {
			if owners[b] != "" {
				return nil, fmt.Errorf("service %s: bucket %d owned by %s and %s", v.Name, b, owners[b], n.Name)
			}
			owners[b] = n.Name
		}
		if n.Waiting != "" {
			return nil, fmt.Errorf("service %s: %s waits for buckets %s", v.Name, n.Name, n.Waiting)
		}
	}
	if b := slices.Index(owners, ""); b >= 0 {
		return nil, fmt.Errorf("service %s: bucket %d of %d has no owner", v.Name, b, v.Buckets)
	}
	return owners, nil
}

// Names lists the lab's nodes, without the given ones.
func (l *Lab) Names(except ...*Node) []string {
	var names []string
	for _, n := range l.Nodes {
		if !slices.Contains(except, n) {
			names = append(names, n.Name)
		}
	}
	return names
}

// statusLimit is the time for all agents to report their status.
const statusLimit = 5 * time.Second

// AllReport returns nil if all agents report the lab's nodes as the members, the same owners, and a status that
// passes the check. The check is usually Whole or Even, and gets the names of all nodes.
func (l *Lab) AllReport(ctx context.Context, check func(api.Status, ...string) error) error {
	ctx, cancel := context.WithTimeout(ctx, statusLimit)
	defer cancel()
	var first api.Status
	for i, n := range l.Nodes {
		// To count flows, each agent would walk the conntrack table that all namespaces share.
		s, err := n.API.StatusWithoutFlows(ctx)
		if err != nil {
			return fmt.Errorf("status of %s: %w", n.Name, err)
		}
		if err := check(s, l.Names()...); err != nil {
			return fmt.Errorf("status of %s: %w", n.Name, err)
		}
		if len(s.Nodes) != len(l.Nodes) {
			return fmt.Errorf("%s reports %d members, not %d", n.Name, len(s.Nodes), len(l.Nodes))
		}
		if i == 0 {
			first = s
		}
		if !maps.Equal(ownedBuckets(first), ownedBuckets(s)) {
			return fmt.Errorf("%s and %s report different maps", l.Nodes[0].Name, n.Name)
		}
	}
	return nil
}

// ownedBuckets has an entry for each service and node.
func ownedBuckets(s api.Status) map[[2]string]string {
	owned := map[[2]string]string{}
	for _, v := range s.Services {
		for _, n := range v.Nodes {
			owned[[2]string{v.Name, n.Name}] = n.Own
		}
	}
	return owned
}
