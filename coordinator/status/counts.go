package status

import (
	"maps"
	"sync"

	"earshot/coordinator/event"
)

// Counts are how often some events have happened.
type Counts struct {
	Leaders uint64 // new ones
	// Gained and Lost are this node's buckets, by service.
	Gained, Lost map[string]uint64
	// Hiccups are by node.
	Hiccups map[string]uint64
}

// counter counts events.
type counter struct {
	mu     sync.Mutex
	counts Counts
}

func (c *counter) add(node string, events []event.Event) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.counts.Gained == nil {
		c.counts.Gained, c.counts.Lost, c.counts.Hiccups = map[string]uint64{}, map[string]uint64{}, map[string]uint64{}
	}
	for _, e := range events {
		switch {
		case e.Type == event.Hiccup:
			c.counts.Hiccups[e.Node]++
		case e.Type == event.Leader:
			c.counts.Leaders++
		case e.Type == event.Active && e.Node == node: // the only bucket
			c.counts.Gained[e.Service]++
		case e.Type == event.Standby && e.Node == node:
			c.counts.Lost[e.Service]++
		case e.Type == event.Gain && e.Node == node:
			c.counts.Gained[e.Service] += uint64(e.Count)
		case e.Type == event.Lose && e.Node == node:
			c.counts.Lost[e.Service] += uint64(e.Count)
		}
	}
}

// Counts returns the counts since this process began.
func (o *Observer) Counts() Counts {
	o.counter.mu.Lock()
	defer o.counter.mu.Unlock()
	all := o.counter.counts
	all.Gained, all.Lost, all.Hiccups = maps.Clone(all.Gained), maps.Clone(all.Lost), maps.Clone(all.Hiccups)
	return all
}
