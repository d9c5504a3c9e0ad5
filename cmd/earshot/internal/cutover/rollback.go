package cutover

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"earshot/coordinator/api"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// This file has the cluster's part of a rollback long after the commit. The first node on which it runs gets all
// clients, and hands the addresses to its keepalived. The others follow.

// errFollows: another node has begun the rollback.
var errFollows = errors.New("another node has begun")

// First names the node on which a rollback has begun, or is "".
func First(services []cluster.Definition) string {
	for _, d := range services {
		if i := slices.IndexFunc(d.Nodes, func(name string) bool { return name != withdrawn }); i >= 0 && isWithdrawn(d) {
			return d.Nodes[i]
		}
	}
	return ""
}

// PinAllHere gives all new clients to this node, unless another node has begun. It returns the one that has. With
// cut, the others reset their connections.
func (c Cluster) PinAllHere(ctx context.Context, cut bool) (first string, err error) {
	first = c.Node
	err = c.change(ctx, func(d *cluster.Definition) error {
		if other := First([]cluster.Definition{*d}); other != "" && other != c.Node {
			first = other
			return errFollows
		}
		d.Nodes = marked(withdrawn, c.Node)
		if cut && !d.OneActive() {
			d.Drain = 0
		}
		return nil
	})
	if errors.Is(err, errFollows) {
		return first, nil
	}
	if err == nil {
		_, _, err = c.Agent.In(ctx, c.Node)
	}
	return first, err
}

// RestoreShares undoes PinAllHere. before are the services as they were.
func (c Cluster) RestoreShares(ctx context.Context, before []cluster.Definition) error {
	return c.change(ctx, func(d *cluster.Definition) error {
		d.Nodes = nil
		if i := slices.IndexFunc(before, func(was cluster.Definition) bool { return was.Name == d.Name }); i >= 0 && !isWithdrawn(before[i]) {
			d.Nodes, d.Drain = before[i].Nodes, before[i].Drain
		}
		return nil
	})
}

// AwaitDrained waits until this node has all clients, and the others have no connection left. The drain limit of each
// service ends that wait. It calls left with each count.
func (c Cluster) AwaitDrained(ctx context.Context, left func(connections int)) error {
	for protocol.Pause(ctx, 10*pause) {
		s, err := c.Agent.Status(ctx)
		if err != nil {
			return err
		}
		connections, busy := c.elsewhere(s)
		if !busy && s.Cluster.Quorum {
			return nil
		}
		if err := c.Unfit(s); err != nil {
			return err
		}
		left(connections)
	}
	return ctx.Err()
}

// elsewhere counts the connections of the other nodes, and reports whether any of these still has a bucket.
func (c Cluster) elsewhere(s api.Status) (connections int, busy bool) {
	for _, v := range s.Services {
		busy = busy || (view{Status: s}).servedBy(v.Name, c.Node) != nil && v.Follows == ""
		for _, n := range v.Nodes {
			if n.Name != c.Node {
				connections += n.Flows
				busy = busy || n.Own != "" || drains(s, n)
			}
		}
	}
	return connections, busy
}

// drains reports whether a node's connections are worth waiting for. A failed node counts only for the length
// of its grace, which the cluster extends without limit while the service has no clients.
func drains(s api.Status, share api.ShareStatus) bool {
	isGivenUp := isGone(s, share.Name) && share.DrainLeftMS == 0
	return share.Drain != "" && !isGivenUp
}

func isGone(s api.Status, node string) bool {
	return slices.ContainsFunc(s.Nodes, func(n api.NodeStatus) bool { return n.Name == node && n.Gone() })
}

// Unfit returns an error if this node's server fails, so that it must not get all clients.
func (c Cluster) Unfit(s api.Status) error {
	for _, v := range s.Services {
		for _, n := range v.Nodes {
			if n.Name == c.Node && n.Unfit != "" {
				return fmt.Errorf("%s cannot serve %s: %s", c.Node, v.Name, n.Unfit)
			}
		}
	}
	return nil
}

// AwaitEnd waits until the agent of the first node has ended. Until then, this node may have connections that drain.
func (c Cluster) AwaitEnd(ctx context.Context, first string) error {
	for {
		v, err := c.look(ctx)
		switch {
		case len(v.defined) > 0 && First(v.defined) == "":
			return fmt.Errorf("the rollback was given up on %s", first)
		case err != nil || isGone(v.Status, first) || !v.Cluster.Quorum || !protocol.Pause(ctx, 10*pause):
			return ctx.Err()
		}
	}
}
