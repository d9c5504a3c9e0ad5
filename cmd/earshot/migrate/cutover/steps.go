package cutover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"earshot/coordinator/api"
	"earshot/coordinator/protocol"
	"earshot/coordinator/status/summary"
	"earshot/hashmode"
	"earshot/raftstore/cluster"
)

// JoinLimit is how long the master waits for its backups.
const JoinLimit = 30 * time.Minute

// DefineUnassigned defines new services as config files would, and gives them to no node.
func (c Cluster) DefineUnassigned(ctx context.Context, services []cluster.Definition) error {
	set := api.ServiceSet{Services: slices.Clone(services), Migrates: true}
	for i := range set.Services {
		set.Services[i].Nodes = nil // it may name nodes that have not joined yet
	}
	plan, err := c.Agent.PlanServices(ctx, set)
	if err != nil {
		return err
	}
	if plan.Refused != "" {
		return errors.New(plan.Refused)
	}
	for _, change := range plan.Changes {
		d := change.Definition
		given := services[slices.IndexFunc(services, func(given cluster.Definition) bool { return given.Name == d.Name })]
		d.Managed, d.LocalCheck = given.Managed, given.LocalCheck
		if d.Follows == "" {
			d.Nodes = marked(cluster.PendingMark)
		}
	}
	return c.Agent.Apply(ctx, plan.Changes)
}

// TestChecks waits until the checks of some services have passed on this node, in the agent's sandbox. The checks come from
// its config file, and the slowest may take checkTime. Only a success counts.
func (c Cluster) TestChecks(ctx context.Context, services []string, checkTime time.Duration) error {
	deadline := time.Now().Add(checkTime + patience)
	for _, name := range services {
		if err := c.awaitSuccess(ctx, name, deadline); err != nil {
			return err
		}
	}
	return nil
}

func (c Cluster) awaitSuccess(ctx context.Context, service string, deadline time.Time) error {
	for {
		plan, err := c.Agent.PlanApply(ctx, api.ApplyRequest{})
		if err != nil {
			return err
		}
		t := trialOf(plan, service, c.Node)
		if t.Serves == api.TrialYes {
			return nil
		}
		if t.Serves == api.TrialNo || time.Now().After(deadline) || !protocol.Pause(ctx, pause) {
			return fmt.Errorf("%s could not serve %s: %s", c.Node, service, t.Why)
		}
	}
}

func trialOf(plan api.ApplyPlan, service, node string) api.Trial {
	for _, s := range plan.Services {
		for _, t := range s.Nodes {
			if s.Name == service && t.Node == node {
				return t
			}
		}
	}
	return api.Trial{Serves: api.TrialNo, Why: cmp.Or(plan.Refused, "the agent has not tried its checks")}
}

// AwaitSignal says that this backup is ready, and returns when all are.
func (c Cluster) AwaitSignal(ctx context.Context) error {
	_, err := c.Agent.Wish(ctx, api.WishRequest{Out: true})
	if err != nil {
		return err
	}
	return c.await(ctx, JoinLimit, func(v view) error {
		if slices.Contains(v.ready(), c.Node) {
			return errors.New("the other backups have not joined in time")
		}
		return nil
	})
}

// ready names the backups that wait for the signal.
func (v view) ready() (names []string) {
	for _, n := range v.Nodes {
		if n.State == api.StateOut {
			names = append(names, n.Name)
		}
	}
	return names
}

// Signal waits for some backups, and then tells them to go on. It calls joined once for each.
func (c Cluster) Signal(ctx context.Context, backups int, joined func(node string)) error {
	var ready []string
	err := c.await(ctx, JoinLimit, func(v view) error {
		for _, name := range v.ready() {
			if !slices.Contains(ready, name) {
				ready = append(ready, name)
				joined(name)
			}
		}
		if len(ready) < backups {
			return fmt.Errorf("%d of %d backups have joined in time", len(ready), backups)
		}
		return nil
	})
	if err != nil {
		return err
	}
	for _, name := range ready {
		if _, _, err := c.Agent.In(ctx, name); err != nil {
			return err
		}
	}
	return nil
}

// TakeAddresses has this node serve the addresses that its keepalived has just given up, and pins all their clients to it.
func (c Cluster) TakeAddresses(ctx context.Context, addresses []netip.Addr) error {
	taken := map[string]cluster.Definition{} // the edit may run several times
	err := c.advance(ctx, func(d *cluster.Definition) {
		if slices.Contains(addresses, d.Address.Addr()) {
			d.Nodes = marked(cluster.PendingMark, c.Node)
			taken[d.Name] = *d
		}
	})
	if err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(taken)) {
		d := taken[name]
		if err := c.await(ctx, stepLimit, func(v view) error { return v.servedBy(d.Name, c.Node) }); err != nil {
			return err
		}
		if err := c.pin(ctx, d, c.Node); err != nil {
			return err
		}
	}
	return nil
}

// pin gives all buckets of a service to a node. Without a node, it unpins them.
func (c Cluster) pin(ctx context.Context, d cluster.Definition, node string) error {
	return c.Agent.Move(ctx, api.MoveRequest{Service: d.Name, Buckets: fmt.Sprintf("0-%d", d.Buckets-1), Node: node})
}

// servedBy returns nil if a node has all clients of a service.
func (v view) servedBy(service, node string) error {
	s := v.service(service)
	share := summary.ShareOf(s, node)
	if isAll(share.Own, s.Buckets) || s.ActiveNode == node {
		return nil
	}
	return fmt.Errorf("%s does not serve %s: %s", node, service, cmp.Or(share.Unfit, share.Why, "the cluster has not given it the clients"))
}

// isAll reports whether a set of the status has all buckets of a service.
func isAll(set string, buckets int) bool {
	parsed, _ := hashmode.ParseSet(set, buckets) // the agent has written it
	return set != "" && parsed.Len() == buckets
}

// Share waits until each service is pinned to a node, and then gives its address to all nodes that the config allows.
func (c Cluster) Share(ctx context.Context, config []cluster.Definition) error {
	var members []string
	err := c.await(ctx, stepLimit, func(v view) error {
		members = v.members()
		for _, s := range v.Services {
			isPinned := slices.ContainsFunc(s.Nodes, func(n api.ShareStatus) bool { return n.Pinned != "" })
			if !isPinned && s.Follows == "" {
				return fmt.Errorf("no node has taken %s over: does a machine that has not joined have it?", s.Address)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return c.advance(ctx, func(d *cluster.Definition) {
		nodes := nodesIn(config, d.Name)
		if len(nodes) == 0 {
			nodes = members
		}
		d.Nodes = marked(cluster.PendingMark, slices.Concat(d.Nodes, nodes)...)
	})
}

func nodesIn(config []cluster.Definition, service string) []string {
	for _, d := range config {
		if d.Name == service {
			return d.Nodes
		}
	}
	return nil
}

// AwaitShared waits until Share has put some addresses on this machine, as far as their services allow this node.
func (c Cluster) AwaitShared(ctx context.Context, addresses []netip.Addr, isLocal func(netip.Addr) bool) error {
	return c.await(ctx, 2*stepLimit, func(v view) error {
		shared := !slices.ContainsFunc(v.defined, isPending)
		for _, d := range v.defined {
			vip := d.Address.Addr()
			if !slices.Contains(addresses, vip) || !d.Allows(c.Node) {
				continue
			}
			if !isLocal(vip) {
				return fmt.Errorf("%s has not got %s", c.Node, vip)
			}
			shared = true
		}
		if !shared {
			return errors.New("the master has not shared the addresses in time")
		}
		return nil
	})
}

// Commit ends the migration.
func (c Cluster) Commit(ctx context.Context, config []cluster.Definition) error {
	return c.advance(ctx, func(d *cluster.Definition) { d.Nodes = nodesIn(config, d.Name) })
}

// AwaitCommit is for a backup, while the master tests. more is the time for keepalived's advert and for the checks.
func (c Cluster) AwaitCommit(ctx context.Context, more time.Duration) error {
	return c.await(ctx, 6*stepLimit+more, func(v view) error {
		if slices.ContainsFunc(v.defined, isPending) {
			return errors.New("the master has not finished its test in time")
		}
		return nil
	})
}

// Unpin lets the nodes share the clients after the commit. A role is released by its own node alone, and stays pinned
// there if keepalived preempted for its address.
func (c Cluster) Unpin(ctx context.Context, served, preempted []netip.Addr) error {
	have, err := c.Agent.KnownServices(ctx)
	if err != nil {
		return err
	}
	for _, d := range have.Services {
		vip := d.Address.Addr()
		stays := !slices.Contains(served, vip) || slices.Contains(preempted, vip)
		if d.Follows != "" || d.OneActive() && stays {
			continue
		}
		if err := c.pin(ctx, d, ""); err != nil {
			return err
		}
	}
	return nil
}

// Withdraw tells the other commands to give up, and leaves each address only on the node that has its clients. It
// reports whether it comes too late. Without a quorum it does nothing, and the others give up because this node is gone.
func (c Cluster) Withdraw(ctx context.Context) (committed bool) {
	ctx, cancel := context.WithTimeout(ctx, time.Second) // nobody may serve meanwhile
	defer cancel()
	v, _ := c.look(ctx)
	isCommitted := func(d cluster.Definition) bool { return d.Follows == "" && !isPending(d) && !isWithdrawn(d) }
	err := c.change(ctx, func(d *cluster.Definition) error {
		if isCommitted(*d) {
			return ErrCommitted
		}
		if isPending(*d) {
			d.Nodes = marked(cluster.WithdrawnMark, v.owners(d.Name)...)
		}
		return nil
	})
	return errors.Is(err, ErrCommitted) || slices.ContainsFunc(v.defined, isCommitted)
}

// owners names the nodes that have clients of a service.
func (v view) owners(service string) (names []string) {
	for _, n := range v.service(service).Nodes {
		if n.Own != "" || n.Waiting != "" {
			names = append(names, n.Name)
		}
	}
	return names
}
