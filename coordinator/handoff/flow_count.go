package handoff

import (
	"fmt"
	"sync/atomic"
	"time"

	"earshot/coordinator/protocol"
	"earshot/hashmode"
	"earshot/internal/supervisor"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// restAfter returns the pause after a count of flows that took the given time. To list the flows of a busy node takes a
// good part of a second, and a drain lasts for minutes. So counts take a twentieth of a processor at most. The pause is
// capped, because a count may also be slow because the process was stopped.
func restAfter(took time.Duration) time.Duration { return min(19*took, longestRest) }

const longestRest = 20 * time.Second

// flowCounter keeps the last count of this node's flows. Operators' programs may ask for it all
// the time, and each of them has all nodes count.
type flowCounter struct {
	*shared
	drains *drainer
	token  chan struct{} // a semaphore: one caller counts at a time
	last   atomic.Pointer[counted]
}

type flowCounts = map[string]map[hashmode.Bucket]spec.FlowCount

// counted is the result of one count.
type counted struct {
	counts flowCounts
	at     time.Time
	epoch  uint64    // of the map at that time
	until  time.Time // no new count is made before
}

// How old a count may be while the map stays the same. A count takes some 20 ms however few flows there are, which is
// more than all else that an idle agent does in a second.
const (
	maxAgeForStatus  = time.Second
	maxAgeForMetrics = 10 * time.Second
)

// count counts, unless the last count is still good. Callers at the same time get the same.
func (c *flowCounter) count(maxAge time.Duration) (flowCounts, error) {
	if c.Kernel == nil {
		return nil, nil
	}
	c.token <- struct{}{}
	defer func() { <-c.token }()
	now, st := time.Now(), c.served()
	if last := c.last.Load(); last != nil {
		fresh := now.Sub(last.at) < maxAge && st.Epoch == last.epoch
		if fresh || now.Before(last.until) {
			return last.counts, nil
		}
	}
	c.Work() // on one processor, each message of a handoff would wait for the count's time slice
	counts, err := c.Kernel.Flows(c.byMap(st).Services)
	if err != nil {
		return nil, fmt.Errorf("count flows: %w", err)
	}
	c.last.Store(&counted{counts, now, st.Epoch, time.Now().Add(restAfter(time.Since(now)))})
	return counts, nil
}

// A status waits up to handoffWait for a handoff, and up to countWait for the count of a large table.
const (
	handoffWait = 100 * time.Millisecond
	handoffPoll = 10 * time.Millisecond
	countWait   = 500 * time.Millisecond
)

// forStatus lets a running handoff finish first: `earshot out` asks at once, and the count would delay the queued SYNs.
// If the count takes long, forStatus returns the previous count.
func (c *flowCounter) forStatus() (counts flowCounts, err error) {
	for end := time.Now().Add(handoffWait); c.awaitsRelease() && time.Now().Before(end); {
		<-time.After(handoffPoll)
	}
	type result struct {
		counts flowCounts
		err    error
	}
	done := make(chan result, 1)
	go func() {
		r := result{err: supervisor.ErrPanic}
		_ = supervisor.Do("flow counter", func() { r.counts, r.err = c.count(maxAgeForStatus) })
		done <- r
	}()
	var slow <-chan time.Time
	last := c.last.Load()
	if last != nil && time.Since(last.at) < 2*longestRest {
		slow = time.After(countWait)
	}
	select {
	case r := <-done:
		return r.counts, r.err
	case <-slow:
		return last.counts, nil
	}
}

// awaitsRelease reports whether the new owner of any bucket waits for a release.
func (c *flowCounter) awaitsRelease() bool {
	known := c.Board.All()
	for _, v := range c.served().Services {
		if v.Map.Any(func(slot cluster.Slot) bool { return !known.Released(slot) }) {
			return true
		}
	}
	return false
}

// answer sums up the count for another node.
func (c *flowCounter) answer() (protocol.FlowsAnswer, error) {
	counts, err := c.forStatus()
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
