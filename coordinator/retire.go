package coordinator

import (
	"context"
	"fmt"
	"slices"
	"time"

	"earshot/coordinator/leader/plan"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cause"
	"earshot/raftstore/cluster"
)

// A node whose agent is not expected back at once gives its buckets away before it ends. If the others waited
// for it as after a restart, no node would serve its clients in the end.

const (
	// LongestDrain is how long the requests of a machine that shuts down may take to end.
	LongestDrain = 30 * time.Second
	// stepTime is how long a step may take that needs no more than a few commits.
	stepTime = 3 * time.Second
)

// Retire prepares the end of the agent when the machine shuts down. New flows go to the other nodes. The
// node keeps its own flows while its servers have requests, for LongestDrain at most. Run must be running.
func (c *Coordinator) Retire(ctx context.Context) {
	c.node.log.Info("draining " + c.node.cfg.Node + ": " + protocol.Shutdown)
	c.node.ready.Retire()
	c.drain(ctx)
}

// Stop prepares the end of an agent that is stopped while its machine runs on. New flows go to the other
// nodes. The kernel keeps the open flows under a restart lease, in case the agent is started again. Run must
// be running.
func (c *Coordinator) Stop(ctx context.Context) {
	c.node.log.Info("draining " + c.node.cfg.Node + ": " + cause.StopText)
	c.node.ready.Stop()
	if c.node.cfg.Timing.RestartLease == 0 {
		c.drain(ctx)
		return
	}
	moving, cancel := context.WithTimeout(ctx, stepTime)
	defer cancel()
	c.awaitReason(moving)
	// Buckets that wait for another node's restart stay. That agent may be stopped, too.
	c.awaitWithQuorum(moving, func() bool {
		st := c.node.store.State()
		return c.allBuckets(st, func(s cluster.Slot) bool { return c.gaveAway(s) || plan.WaitsForRestart(st, s) != "" },
			func(n cluster.Node) bool { return !n.Restarting() })
	})
	c.resign(ctx)
	c.node.handoff.TickleUntracked(ctx)
	leaving, cancel := context.WithTimeout(ctx, stepTime)
	defer cancel()
	c.Leave(leaving)
}

// resign ends this node's active roles in order, so that no server that on_role has started is left behind.
func (c *Coordinator) resign(ctx context.Context) {
	c.node.handoff.Resign()
	stopping, cancel := context.WithTimeout(ctx, c.RoleTime()+stepTime)
	defer cancel()
	c.await(stopping, c.node.handoff.Resigned)
	telling, cancel := context.WithTimeout(ctx, stepTime)
	defer cancel()
	c.awaitWithQuorum(telling, func() bool { return !c.node.handoff.Changing() })
}

// RoleTime is how long the end of the agent may have to wait for the hook on_role.
func (c *Coordinator) RoleTime() time.Duration { return c.hooks.RoleTime() }

// drain ends all flows of a node that has said why it leaves.
func (c *Coordinator) drain(ctx context.Context) {
	draining, cancel := context.WithTimeout(ctx, LongestDrain)
	defer cancel()
	c.awaitReason(draining)
	c.awaitWithQuorum(draining, c.all(c.gaveAway))
	c.resign(ctx)
	leading, cancel := context.WithTimeout(ctx, stepTime)
	defer cancel()
	c.handOverLead(leading)
	drained := func() bool {
		st := c.node.store.State()
		return !slices.ContainsFunc(c.drainable(st), func(name string) bool {
			return st.Services[name].Map.Any(func(s cluster.Slot) bool {
				return s.Names(c.node.cfg.Node)
			})
		})
	}
	requests := c.node.handoff.WatchRequests()
	// Open connections need no quorum, so neither does this wait. If a quorum returns meanwhile, the buckets move first.
	c.await(draining, func() bool {
		c.awaitWithQuorum(draining, c.all(c.gaveAway))
		c.awaitQuestions(draining) // meanwhile the handshakes of the last connections end
		return drained() || !requests.Open(c.drainable(c.node.store.State()))
	})
	if draining.Err() != nil {
		c.node.log.Warn(fmt.Sprintf("the drain has timed out after %v: resetting the remaining connections", LongestDrain))
	}
	c.node.handoff.GiveUpFlows()
	ending, cancel := context.WithTimeout(ctx, stepTime)
	defer cancel()
	c.awaitWithQuorum(ending, drained)
	c.awaitQuestions(ending)
	c.node.holder.Depart(ending)
	c.node.handoff.TickleUntracked(ctx)
}

// awaitReason waits until the log has why this node leaves. Without that it would count as failed.
func (c *Coordinator) awaitReason(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, stepTime)
	defer cancel()
	reasons, _ := c.node.ready.NotReady()
	want := cluster.AbsenceReason(cluster.Node{NotReady: reasons})
	c.awaitWithQuorum(ctx, func() bool { return cluster.AbsenceReason(c.node.store.State().Nodes[c.node.cfg.Node]) == want })
}

// awaitWithQuorum waits until something is done. It gives up when no leader has granted a lease for longer than
// an election takes, because nothing moves then.
func (c *Coordinator) awaitWithQuorum(ctx context.Context, done func() bool) {
	last := time.Now()
	c.await(ctx, func() bool {
		now := time.Now()
		if granted, _, _ := c.node.holder.Status(now); granted {
			last = now
		}
		return done() || now.Sub(last) > c.node.cfg.Timing.Tick
	})
}

// gaveAway reports whether this node opens no flow in a bucket any more, and the new owner can know that.
func (c *Coordinator) gaveAway(s cluster.Slot) bool {
	return s.Owner != c.node.cfg.Node && c.node.handoff.Released(s)
}

// all returns a test of all buckets that another node could serve. A node that restarts counts: it can in a moment.
func (c *Coordinator) all(condition func(cluster.Slot) bool) func() bool {
	return func() bool { return c.allBuckets(c.node.store.State(), condition, anyNode) }
}

func anyNode(cluster.Node) bool { return true }

// allBuckets reports whether the condition holds for all buckets that another node of some kind could serve.
func (c *Coordinator) allBuckets(st *cluster.State, condition func(cluster.Slot) bool, kind func(cluster.Node) bool) bool {
	for name, v := range st.Services {
		if c.otherServes(st, name, kind) && v.Map.Any(func(s cluster.Slot) bool { return !condition(s) }) {
			return false
		}
	}
	return true
}

func (c *Coordinator) otherServes(st *cluster.State, service string, kind func(cluster.Node) bool) bool {
	for name, n := range st.Nodes {
		if name != c.node.cfg.Node && n.Serves(service) && kind(n) {
			return true
		}
	}
	return false
}

// drainable are the services that another node serves, or whose buckets this node has given away before. The others
// get new requests until it ends.
func (c *Coordinator) drainable(st *cluster.State) []string {
	return slices.DeleteFunc(st.ServiceNames(), func(name string) bool {
		return !c.otherServes(st, name, anyNode) && st.Services[name].Map.Any(func(s cluster.Slot) bool { return s.Owner == c.node.cfg.Node })
	})
}
