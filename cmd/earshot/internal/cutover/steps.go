package cutover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"earshot/coordinator/api"
	"earshot/hashmode"
	"earshot/raftstore/cluster"
)

// JoinLimit is how long the master waits for its backups.
const JoinLimit = 30 * time.Minute

// DefineUnassigned defines new services as config files would, and gives them to no node.
func (c Cluster) DefineUnassigned(ctx context.Context, services []cluster.Definition) error {
	set := api.ServiceSet{Services: slices.Clone(services)}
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
		d.Managed = false
		d.LocalCheck = slices.ContainsFunc(services, func(given cluster.Definition) bool { return given.Name == d.Name && given.LocalCheck })
		if d.Follows == "" {
			d.Nodes = marked(pending)
		}
	}
	return c.Agent.Apply(ctx, plan.Changes)
}

// TestChecks has this node run the checks of its config file, in the agent's sandbox.
func (c Cluster) TestChecks(ctx context.Context) error {
	plan, err := c.Agent.PlanApply(ctx, api.ApplyRequest{})
	for _, s := range plan.Services {
		for _, t := range s.Nodes {
			if t.Node == c.Node && t.Serves == api.TrialNo {
				return fmt.Errorf("%s could not serve %s: %s", c.Node, s.Name, t.Why)
			}
		}
	}
	return err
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
	for _, name := range ready {
		if err == nil {
			_, _, err = c.Agent.In(ctx, name)
		}
	}
	return err
}

// TakeAddresses has this node serve the addresses that its keepalived has just given up, and pins all their clients to it.
func (c Cluster) TakeAddresses(ctx context.Context, addresses []netip.Addr) error {
	var taken []cluster.Definition
	err := c.advance(ctx, func(d *cluster.Definition) {
		if slices.Contains(addresses, d.Address.Addr()) {
			d.Nodes = marked(pending, c.Node)
			taken = append(taken, *d)
		}
	})
	if err != nil {
		return err
	}
	for _, d := range taken {
		err = c.await(ctx, stepLimit, func(v view) error { return v.servedBy(d.Name, c.Node) })
		if err == nil {
			err = c.pin(ctx, d, c.Node)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// pin gives all buckets of a service to a node. Without a node, it unpins them.
func (c Cluster) pin(ctx context.Context, d cluster.Definition, node string) error {
	return c.Agent.Move(ctx, api.MoveRequest{Service: d.Name, Buckets: fmt.Sprintf("0-%d", d.Buckets-1), Node: node})
}

func (v view) service(name string) api.ServiceStatus {
	i := slices.IndexFunc(v.Services, func(s api.ServiceStatus) bool { return s.Name == name })
	if i < 0 {
		return api.ServiceStatus{}
	}
	return v.Services[i]
}

// servedBy returns nil if a node has all clients of a service.
func (v view) servedBy(service, node string) error {
	s, why := v.service(service), ""
	for _, n := range s.Nodes {
		own, _ := hashmode.ParseSet(n.Own, s.Buckets) // the agent has written it
		if n.Name == node && (own.Len() == s.Buckets || s.ActiveNode == node) {
			return nil
		}
		if n.Name == node {
			why = cmp.Or(n.Unfit, n.Why)
		}
	}
	return fmt.Errorf("%s does not serve %s: %s", node, service, cmp.Or(why, "the cluster has not given it the clients"))
}

// share waits until each service is pinned to a node, and then gives its address to all nodes. wanted has the config's `nodes`.
func (c Cluster) share(ctx context.Context, wanted map[string][]string) error {
	var members []string
	err := c.await(ctx, stepLimit, func(v view) error {
		members = nil
		for _, n := range v.Nodes {
			members = append(members, n.Name)
		}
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
		nodes := members
		if len(wanted[d.Name]) > 0 {
			nodes = wanted[d.Name]
		}
		d.Nodes = marked(pending, slices.Concat(d.Nodes, nodes)...)
	})
}

// commit ends the migration.
func (c Cluster) commit(ctx context.Context, wanted map[string][]string) error {
	return c.advance(ctx, func(d *cluster.Definition) { d.Nodes = wanted[d.Name] })
}

// AwaitCommit is for a backup, while the master tests.
func (c Cluster) AwaitCommit(ctx context.Context, advert time.Duration) error {
	return c.await(ctx, 6*stepLimit+advert, func(v view) error {
		if slices.ContainsFunc(v.defined, isPending) {
			return errors.New("the master has not finished its test in time")
		}
		return nil
	})
}

// Unpin lets the nodes share the clients after the commit.
func (c Cluster) Unpin(ctx context.Context) error {
	have, err := c.Agent.KnownServices(ctx)
	for _, d := range have.Services {
		if err == nil && d.Follows == "" {
			err = c.pin(ctx, d, "")
		}
	}
	return err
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
			d.Nodes = marked(withdrawn, v.owners(d.Name)...)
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
