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
	at     time.Time // of the last count
	epoch  uint64    // of the map at that time
}

// How old a count may be while the map stays the same. One takes some 20 ms however few flows there are, which
// is more than all else that an idle agent does in a second.
const (
	forPeople  = time.Second
	forMetrics = 10 * time.Second
)

// count counts, unless the last count is still good. Callers at the same time get the same.
func (c *flowCounter) count(maxAge time.Duration) (map[string]map[hashmode.Bucket]spec.FlowCount, error) {
	if c.Kernel == nil {
		return nil, nil
	}
	c.turn <- struct{}{}
	defer func() { <-c.turn }()
	now, st := time.Now(), c.Store.State()
	if now.Before(c.until) || now.Sub(c.at) < maxAge && st.Epoch == c.epoch {
		return c.counts, nil
	}
	counts, err := c.Kernel.Flows(c.byMap(st).Services)
	if err != nil {
		return nil, fmt.Errorf("count flows: %w", err)
	}
	c.counts, c.at, c.epoch, c.until = counts, now, st.Epoch, time.Now().Add(restAfter(time.Since(now)))
	return counts, nil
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
