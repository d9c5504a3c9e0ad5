package cutover

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"earshot/cmd/earshot/hint"
	"earshot/coordinator/api"
	"earshot/coordinator/protocol"
	"earshot/coordinator/status/summary"
	"earshot/raftstore/cluster"
)

// This file has the cluster's part of a rollback long after the commit. The first node on which it runs gets all
// clients, and hands the addresses to its keepalived. The others follow.

// errFollows: another node has begun the rollback.
var errFollows = errors.New("another node has begun")

// Shares say who serves the services, so that a rollback can be given up.
type Shares struct {
	Services []cluster.Definition
	Pins     []api.MoveRequest
}

// SharesOf leaves out the marks and pins of an earlier rollback that has not ended.
func SharesOf(services []cluster.Definition, s api.Status) (shares Shares) {
	for _, d := range services {
		if stageOf(d) != cluster.NoMigration || d.Follows != "" {
			continue
		}
		shares.Services = append(shares.Services, d)
		for _, n := range (view{Status: s}).service(d.Name).Nodes {
			if n.Pinned != "" {
				shares.Pins = append(shares.Pins, api.MoveRequest{Service: d.Name, Buckets: n.Pinned, Node: n.Name})
			}
		}
	}
	return shares
}

// Precedes names another node on which a rollback has begun, or is "". One that has failed before it could hand the
// addresses back does not count: the others have its clients.
func (c Cluster) Precedes(services []cluster.Definition, s api.Status) string {
	for _, d := range services {
		stage, first := cluster.MigrationOf(d.Nodes)
		if first != "" && first != c.Node && (stage == cluster.MigrationWithdrawn || !isGone(s, first)) {
			return first
		}
	}
	return ""
}

func isGone(s api.Status, node string) bool {
	return !s.Cluster.Quorum || slices.ContainsFunc(s.Nodes, func(n api.NodeStatus) bool { return n.Name == node && n.Gone() })
}

// BeginRollback makes this node the first one, unless another has begun. It returns the one that has.
func (c Cluster) BeginRollback(ctx context.Context) (first string, _ error) {
	v, err := c.look(ctx)
	if err != nil {
		return "", err
	}
	err = c.change(ctx, func(d *cluster.Definition) error {
		first = c.Precedes([]cluster.Definition{*d}, v.Status)
		if first != "" {
			return errFollows
		}
		standbys := v.members()
		if !isWithdrawn(*d) {
			standbys = slices.DeleteFunc(standbys, func(name string) bool { return !d.Allows(name) })
		}
		d.Nodes = marked(cluster.DrainingMark(c.Node), append(standbys, c.Node)...)
		return nil
	})
	if errors.Is(err, errFollows) {
		return first, nil
	}
	if err != nil {
		return "", err
	}
	_, _, err = c.Agent.In(ctx, c.Node)
	return c.Node, err
}

// PinAllHere draws all clients to this node, and waits until the others have no connection left. The drain limit of each
// service ends that wait, and the others can take over meanwhile. It calls left with each count.
func (c Cluster) PinAllHere(ctx context.Context, left func(connections int)) error {
	return c.awaitDrained(ctx, left, func(v view) error {
		if err := c.CheckFit(v.Status); err != nil {
			return err
		}
		for _, d := range v.defined {
			share := summary.ShareOf(v.service(d.Name), c.Node)
			if d.OneActive() || isAll(share.Pinned, d.Buckets) { // a role has no connections to wait for
				continue
			}
			if err := c.pinIfAllowed(ctx, d, v.service(d.Name)); err != nil {
				return err
			}
		}
		return nil
	})
}

// pinIfAllowed pins a service to this node. The cluster refuses that beside a node that is better off, even if all
// fail their checks.
func (c Cluster) pinIfAllowed(ctx context.Context, d cluster.Definition, s api.ServiceStatus) error {
	err := c.pin(ctx, d, c.Node)
	if err == nil || summary.ShareOf(s, c.Node).Unfit == "" {
		return err
	}
	for _, n := range s.Nodes {
		if n.Name != c.Node && n.Own != "" {
			return betterOff(n.Name, faultOf(s, c.Node))
		}
	}
	return nil
}

// ExcludeOthers ends the failover, so that no peer takes over when this node hands the addresses back. That must not last,
// so the others reset any connection that they still have.
func (c Cluster) ExcludeOthers(ctx context.Context) error {
	err := c.change(ctx, func(d *cluster.Definition) error {
		if !c.isFirst(*d) {
			return c.errNotFirst()
		}
		d.Nodes = marked(cluster.WithdrawnMark, c.Node)
		if !d.OneActive() {
			d.Drain = 0
		}
		return nil
	})
	if err != nil {
		return err
	}
	var lease time.Duration
	err = c.awaitDrained(ctx, func(int) {}, func(v view) error {
		lease = time.Duration(v.Cluster.LeaseMS) * time.Millisecond
		return nil
	})
	if err != nil {
		return err
	}
	protocol.Pause(ctx, lease) // by then each node has the mark, or no lease
	return ctx.Err()
}

func (c Cluster) isFirst(d cluster.Definition) bool {
	_, first := cluster.MigrationOf(d.Nodes)
	return first == c.Node
}

func (c Cluster) errNotFirst() error {
	return hint.Add(fmt.Errorf("another command has changed the services, so %s does not go on", c.Node), "run this command again")
}

// awaitDrained waits until this node has all clients that it can get. It calls step with each view.
func (c Cluster) awaitDrained(ctx context.Context, left func(connections int), step func(view) error) error {
	// The leader needs a moment to show whether a node that fails its checks gets the clients.
	decided := time.Now().Add(patience)
	for {
		v, err := c.lookWithFlows(ctx)
		if err != nil {
			return err
		}
		if slices.ContainsFunc(v.defined, func(d cluster.Definition) bool { return d.Follows == "" && !c.isFirst(d) }) {
			return c.errNotFirst()
		}
		if err := step(v); err != nil {
			return err
		}
		connections, busy := c.elsewhere(v, time.Now().After(decided))
		if !busy && v.Cluster.Quorum {
			return nil
		}
		left(connections)
		if !protocol.Pause(ctx, 10*pause) {
			return ctx.Err()
		}
	}
}

func (c Cluster) lookWithFlows(ctx context.Context) (v view, _ error) {
	have, err := c.Agent.KnownServices(ctx)
	if err != nil {
		return v, err
	}
	v.defined = have.Services
	v.Status, err = c.Agent.Status(ctx)
	return v, err
}

// elsewhere counts the connections of the other nodes, and reports whether a service has yet to come to this node.
// With decided, it does not wait for one that this node cannot serve, and has not got.
func (c Cluster) elsewhere(v view, decided bool) (connections int, busy bool) {
	for _, d := range v.defined {
		s := v.service(d.Name)
		isHere := v.servedBy(d.Name, c.Node) == nil
		staysAway := !isHere && decided && faultOf(s, c.Node) != nil
		if d.Follows != "" || d.OneActive() && !isWithdrawn(d) || staysAway {
			continue
		}
		busy = busy || !isHere
		for _, n := range s.Nodes {
			if n.Name != c.Node {
				connections += n.Flows
				busy = busy || drains(v.Status, n)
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

// CheckFit refuses to give this node the clients of a service that it fails, and that another node serves. If no node is
// fit, the rollback goes on: keepalived has checks of its own.
func (c Cluster) CheckFit(s api.Status) error {
	for _, v := range s.Services {
		fault := faultOf(v, c.Node)
		if fault == nil {
			continue
		}
		for _, n := range s.Nodes {
			if !n.Gone() && n.Role != api.RoleWitness && faultOf(v, n.Name) == nil {
				return betterOff(n.Name, fault)
			}
		}
	}
	return nil
}

// Fault is why this node cannot serve one of the services, or nil.
func (c Cluster) Fault(s api.Status) error {
	for _, v := range s.Services {
		if fault := faultOf(v, c.Node); fault != nil {
			return fault
		}
	}
	return nil
}

func faultOf(s api.ServiceStatus, node string) error {
	if why := summary.ShareOf(s, node).Unfit; why != "" && why != cluster.AwaitsCheck {
		return fmt.Errorf("%s cannot serve %s: %s", node, s.Name, why)
	}
	return nil
}

func betterOff(other string, fault error) error {
	return hint.Add(fault, "repair that, or begin on "+other+", which has those clients. With --now, the command goes on here, and they may fail")
}

// RestoreShares gives up a rollback that has begun on this node. It leaves another node's rollback alone.
func (c Cluster) RestoreShares(ctx context.Context, before Shares) error {
	have, err := c.Agent.KnownServices(ctx)
	if err != nil || !slices.ContainsFunc(have.Services, c.isFirst) {
		return err
	}
	for _, d := range have.Services {
		if d.OneActive() {
			continue
		}
		if err := c.pin(ctx, d, ""); err != nil {
			return err
		}
	}
	err = c.change(ctx, func(d *cluster.Definition) error {
		d.Nodes = nil
		if i := slices.IndexFunc(before.Services, func(was cluster.Definition) bool { return was.Name == d.Name }); i >= 0 {
			d.Nodes, d.Drain = before.Services[i].Nodes, before.Services[i].Drain
		}
		return nil
	})
	if err != nil {
		return err
	}
	for _, pin := range before.Pins {
		_ = c.Agent.Move(ctx, pin) // its node may be unable to take it
	}
	return nil
}

// AwaitEnd waits until the first node has handed the addresses back. Until then, this node may have connections that
// drain, and may have to take over. It calls waits before each pause.
func (c Cluster) AwaitEnd(ctx context.Context, first string, waits func()) error {
	for {
		v, _ := c.look(ctx) // without a status, there is no quorum
		hasEnded := isGone(v.Status, first)
		hasMark := slices.ContainsFunc(v.defined, func(d cluster.Definition) bool { return stageOf(d) != cluster.NoMigration })
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case len(v.defined) > 0 && !hasMark:
			return fmt.Errorf("the rollback was given up on %s", first)
		case hasEnded && c.hasHandedBack(ctx):
			return nil
		case hasEnded:
			return hint.Add(fmt.Errorf("%s has failed before it could hand the addresses back", first), "to go back all the same, run this command again")
		}
		waits()
		protocol.Pause(ctx, 10*pause)
	}
}

// hasHandedBack asks anew, because the mark may have come while the agent waited for the status. Without an agent, this
// node has no clients to lose.
func (c Cluster) hasHandedBack(ctx context.Context) bool {
	have, err := c.Agent.KnownServices(ctx)
	return err != nil || slices.ContainsFunc(have.Services, isWithdrawn)
}
