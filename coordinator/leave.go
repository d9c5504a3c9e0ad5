package coordinator

import (
	"context"
	"slices"
	"time"

	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// Leave prepares the end of the agent before a restart: the kernel goes on answering under a
// restart lease, and another node leads. Run must be running.
func (c *Coordinator) Leave(ctx context.Context) {
	c.awaitReleases(ctx)
	if c.node.cfg.Timing.RestartLease > 0 {
		if err := c.node.holder.TakeRestartLease(ctx); err != nil {
			c.node.log.Warn("stopping without a restart lease: this node stops serving", "error", err)
		} else {
			c.node.log.Info("stopping: the kernel keeps serving", "for", c.node.holder.Left(time.Now()).Round(100*time.Millisecond))
		}
	}
	c.handOverLead(ctx)
	if c.node.cfg.Timing.RestartLease > 0 {
		c.awaitTakeovers(ctx)
	}
	c.awaitReleases(ctx) // of buckets that were given away meanwhile
	c.awaitQuestions(ctx)
	c.node.holder.Depart(ctx)
}

// lastFlows is how long the flows of a machine that shuts down may take to end. Its servers are
// told to stop at the same time, and finish their requests.
const lastFlows = time.Second

// Retire prepares the end of the agent when the machine shuts down. The other nodes take its
// buckets over before it ends. If they waited for it as after a restart, no node would answer its
// clients meanwhile. Run must be running.
func (c *Coordinator) Retire(ctx context.Context) {
	c.node.log.Info("shutting down: moving this node's buckets to the other nodes", "reason", protocol.Shutdown)
	c.node.ready.Retire()
	c.await(ctx, func() bool {
		return c.allBuckets(func(s cluster.Slot) bool { return s.Owner != c.node.cfg.Node })
	})
	c.handOverLead(ctx)
	released := func() bool {
		return c.allBuckets(func(s cluster.Slot) bool {
			return s.Owner != c.node.cfg.Node && !slices.Contains(s.FormerOwners, c.node.cfg.Node)
		})
	}
	finishing, cancel := context.WithTimeout(ctx, lastFlows)
	defer cancel()
	c.await(finishing, released)
	c.node.handoff.GiveUpFlows()
	c.await(ctx, released)
	c.awaitQuestions(ctx)
	c.node.holder.Depart(ctx)
}

// allBuckets reports whether the condition holds for all buckets that another node could serve.
func (c *Coordinator) allBuckets(condition func(cluster.Slot) bool) bool {
	st := c.node.store.State()
	for name, v := range st.Services {
		served := slices.ContainsFunc(st.NodeNames(), func(other string) bool {
			return other != c.node.cfg.Node && st.Nodes[other].Serves(name) && !st.Nodes[other].Restarting()
		})
		if served && v.Map.Any(func(s cluster.Slot) bool { return !condition(s) }) {
			return false
		}
	}
	return true
}

// handOverLead has another node lead, if this one does.
func (c *Coordinator) handOverLead(ctx context.Context) {
	if err := c.node.leader.GiveUpLead(ctx); err != nil {
		c.node.log.Warn("cannot transfer leadership", "error", err)
	}
}

// await waits until something is done or ctx ends.
func (c *Coordinator) await(ctx context.Context, done func() bool) {
	protocol.Await(ctx, c.node.cfg.Timing.Gather, done)
}

// awaitReleases waits until the new owners know which buckets this node has released. While the
// others wait for this node, they would wait for that, too.
func (c *Coordinator) awaitReleases(ctx context.Context) {
	c.await(ctx, func() bool { return !c.node.handoff.Releasing() })
}

// awaitTakeovers waits until this node has taken over the buckets that it was given, because that
// needs questions to other nodes, which end with the agent. It gets no new ones while it restarts.
// If a former owner does not release a bucket in time, the agent ends all the same.
func (c *Coordinator) awaitTakeovers(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 2*c.node.cfg.Timing.Lease)
	defer cancel()
	c.await(ctx, func() bool { return !c.node.handoff.TakingOver() })
}

// awaitQuestions waits until no new owner asks this node about flows any more. A new owner drops
// the packets about which it gets no answer.
func (c *Coordinator) awaitQuestions(ctx context.Context) {
	protocol.Pause(ctx, time.Until(c.node.handoff.AskedUntil()))
}
