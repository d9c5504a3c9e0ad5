package main

import (
	"time"

	"earshot/e2e/kernelwatch"
	"earshot/e2e/lab"
)

// An outage is a time in which a fault has taken the quorum away, so that buckets may be without a node.
type outage struct {
	kernelwatch.Interval
	bound time.Duration // how long after its end all buckets must be served
}

// agentStart is the time for the start of an agent, as in the simulation.
const agentStart = time.Second

// repairBound is the bound of I2 from the repair of a lost quorum. A repair may meet a claim that is under way.
func (o options) repairBound(f faultKind) time.Duration {
	if f.restartsAll {
		return o.claimBound() + agentStart
	}
	return o.claimBound()
}

// bootBound is the bound of I2 for a node that boots alone. The manual gives one of two nodes 2 s at the default lease.
func (o options) bootBound() time.Duration {
	if o.nodes == 2 {
		return max(20*o.lease/3, 2*time.Second)
	}
	return o.claimBound() + agentStart
}

// beginOutage excuses gaps from this moment on, unless they are excused already.
func (c *campaign) beginOutage(at kernelwatch.Moment) {
	if !c.inOutage() {
		c.outages = append(c.outages, outage{From: at, To: kernelwatch.Never})
	}
}

// endOutage demands that all buckets are served within a bound from this moment.
func (c *campaign) endOutage(at kernelwatch.Moment, bound time.Duration) {
	if c.inOutage() {
		last := &c.outages[len(c.outages)-1]
		last.To, last.bound = at, bound
	}
}

func (c *campaign) inOutage() bool {
	return len(c.outages) > 0 && c.outages[len(c.outages)-1].To == kernelwatch.Never
}

// excused are the times in which buckets may be without a node.
func (c *campaign) excused() (all []kernelwatch.Interval) {
	for _, o := range c.outages {
		all = append(all, o.Interval)
	}
	return all
}

// gapBound is how long a gap may last that begins at this moment.
func (c *campaign) gapBound(from kernelwatch.Moment) time.Duration {
	bound := c.o.bound()
	for _, o := range c.outages {
		if o.To <= from {
			bound = max(bound, o.To+o.bound-from)
		}
	}
	return bound
}

// gapBoundOf does the same for one service. The one with an active node needs a quorum, also if no node has failed.
func (c *campaign) gapBoundOf(service string, from kernelwatch.Moment) time.Duration {
	bound := c.gapBound(from)
	for _, o := range c.fencings {
		if service == writer && o.From <= from {
			bound = max(bound, o.To+o.bound-from)
		}
	}
	return bound
}

// leaveAlone leaves nodes without a majority for a random time. If that is enough for a claim, one of them must serve
// within the bound, and the return of the others is checked, too. Otherwise the outage lasts until the repair.
func (a *injection) leaveAlone(least, most, bound time.Duration) error {
	length := a.randomTime(least, most)
	a.note("for %v", length)
	if length >= bound {
		a.endOutage(a.monitor.Now(), bound)
	}
	return a.wait(length)
}

// awaitCarrier waits until the kernels of the nodes have noticed their cables. A repair counts from then.
func (a *injection) awaitCarrier(nodes ...*lab.Node) error {
	return lab.Poll(a.ctx, wholeLimit, func() error {
		for _, n := range nodes {
			if err := connected(n); err != nil {
				return err
			}
		}
		return nil
	})
}
