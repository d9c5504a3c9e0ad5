package handoff

import (
	"fmt"
	"time"

	"earshot/coordinator/protocol"
	"earshot/hashmode"
	"earshot/nft/spec"
)

// restAfter is how long flows are not counted after a count that took so long. To list the flows of
// a busy node takes a good part of a second, and a drain lasts for minutes. So counts take a
// twentieth of a processor at most. A count may also take long because the process was stopped,
// which says nothing about the next one.
func restAfter(took time.Duration) time.Duration { return min(19*took, longestRest) }

const longestRest = 20 * time.Second

// flowCounter keeps the last count of this node's flows. Operators' programs may ask for it all
// the time, and each of them has all nodes count.
type flowCounter struct {
	*shared
	drains *drainer
	turn   chan struct{} // has room for one caller, which may use the fields below
	until  time.Time     // until when the last count is good
	counts map[string]map[hashmode.Bucket]spec.FlowCount
	at     moment // of the last count
}

// moment is when flows were counted, and what was known of them without counting.
type moment struct {
	time   time.Time
	epoch  uint64
	totals spec.FlowTotals
}

// tolerance is how much may change before flows are counted again. A count takes some 20 ms however few flows
// there are, which is more than all else that an idle agent does in a second.
type tolerance struct {
	age time.Duration // of the last count
	// tracked is by how much conntrack may grow or shrink. It keeps ended connections, such as those of health
	// checks and of whoever asks, and removes them in batches.
	tracked uint32
}

var (
	forPeople  = tolerance{5 * time.Second, 4}
	forMetrics = tolerance{time.Minute, 64} // they are read all day
)

// allows reports whether a count of one moment is good enough at another one.
func (t tolerance) allows(then, now moment) bool {
	a, b := then.totals, now.totals
	return !then.time.IsZero() && now.time.Sub(then.time) < t.age && then.epoch == now.epoch &&
		a.Connections == b.Connections && max(a.Tracked, b.Tracked)-min(a.Tracked, b.Tracked) <= t.tracked
}

// count counts, unless the last count is still good. Callers at the same time get the same.
func (c *flowCounter) count(t tolerance) (map[string]map[hashmode.Bucket]spec.FlowCount, error) {
	if c.Kernel == nil {
		return nil, nil
	}
	c.turn <- struct{}{}
	defer func() { <-c.turn }()
	if time.Now().Before(c.until) {
		return c.counts, nil
	}
	now := c.now()
	if t.allows(c.at, now) {
		return c.counts, nil
	}
	counts, err := c.Kernel.Flows(c.byMap(c.Store.State()).Services)
	if err != nil {
		return nil, fmt.Errorf("count flows: %w", err)
	}
	c.counts, c.at, c.until = counts, now, time.Now().Add(restAfter(time.Since(now.time)))
	return counts, nil
}

// now is this moment. Without totals, which hardly ever fails, counts may have any tolerated age.
func (c *flowCounter) now() moment {
	totals, err := c.Kernel.FlowTotals()
	if err != nil {
		c.Log.Debug("no totals of flows", "error", err)
	}
	return moment{time.Now(), c.Store.State().Epoch, totals}
}

// answer is what another node is told.
func (c *flowCounter) answer() (protocol.FlowsAnswer, error) {
	counts, err := c.count(forPeople)
	if err != nil {
		return protocol.FlowsAnswer{}, err
	}
	now := time.Now()
	left := c.drains.limits.left(now)
	answer := protocol.FlowsAnswer{Services: map[string]protocol.FlowsOf{}}
	for service, buckets := range counts {
		f := protocol.FlowsOf{DrainLeft: left[service]}
		for _, n := range buckets {
			f.Active += n.Active + n.Other
			f.Closing += n.Closing
			if !n.Oldest.IsZero() {
				f.Oldest = max(f.Oldest, now.Sub(n.Oldest))
			}
		}
		answer.Services[service] = f
	}
	return answer, nil
}
