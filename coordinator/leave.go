package coordinator

import (
	"context"
	"fmt"
	"time"

	"earshot/coordinator/protocol"
)

// Leave prepares the end of the agent before a restart: the kernel goes on serving under a
// restart lease, and another node leads. Run must be running.
func (c *Coordinator) Leave(ctx context.Context) {
	c.node.survivor.Leave()
	c.await(ctx, func() bool { return !c.node.handoff.Guarded() })
	c.awaitReleases(ctx)
	c.awaitRoles(ctx)
	if c.node.cfg.Timing.RestartLease > 0 {
		if err := c.node.holder.TakeRestartLease(ctx); err != nil {
			c.node.log.Warn(c.node.cfg.Node+" stops serving with its agent: it cannot get a restart lease", "error", err)
		} else {
			left := c.node.holder.Left(time.Now()).Round(100 * time.Millisecond)
			c.node.log.Info(fmt.Sprintf("%s keeps serving for %v without its agent", c.node.cfg.Node, left))
		}
	}
	c.handOverLead(ctx)
	if c.node.cfg.Timing.RestartLease > 0 {
		c.awaitTakeovers(ctx)
	}
	c.node.handoff.KeepBuckets()
	c.awaitReleases(ctx) // of buckets that were given away meanwhile
	if c.node.cfg.Timing.RestartLease > 0 {
		c.node.handoff.ListFlows(ctx)
	}
	c.awaitQuestions(ctx)
	c.node.holder.Depart(ctx)
}

// handOverLead has another node lead, if this node leads.
func (c *Coordinator) handOverLead(ctx context.Context) {
	if err := c.node.leader.GiveUpLead(ctx); err != nil {
		c.node.log.Warn("cannot transfer leadership before stopping", "error", err)
	}
}

// await waits until something is done or ctx ends.
func (c *Coordinator) await(ctx context.Context, done func() bool) {
	protocol.Await(ctx, c.node.cfg.Timing.Gather, done)
}

// awaitReleases waits until the new owners know which buckets this node has released. Otherwise they would wait for
// that news during the whole restart.
func (c *Coordinator) awaitReleases(ctx context.Context) {
	c.await(ctx, func() bool { return !c.node.handoff.Releasing() })
}

// awaitTakeovers waits until this node has taken over the buckets that it was given. A takeover asks other nodes about
// flows, which only the agent can do. The node gets no new buckets while it restarts. If a former owner does not
// release a bucket in time, the agent ends all the same.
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

// awaitRoles gives a change of the active node a moment. Otherwise clients wait for the next process.
func (c *Coordinator) awaitRoles(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	c.awaitWithQuorum(ctx, func() bool { return !c.node.handoff.Changing() })
}
