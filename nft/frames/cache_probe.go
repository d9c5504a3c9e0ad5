package frames

import "time"

// A cacheProbe finds a switch that answers ARP or neighbour discovery from its cache, as EVPN fabrics and OVN do.
// Such answers go on after their node has died (rule S20).
//
// It gives some questions the agent's mark. No node answers those, so an answer is the switch's.
type cacheProbe struct {
	marked bool      // the last question was
	tried  time.Time // the last one that was
	// What has come since the last question: an answer, and the peer's own sign of a lease.
	answered, returned bool
	// Marked questions that were answered, and those that were not since then.
	hits, misses int
}

const (
	// cacheHits answers in a row show a cache. One may be late, or an announcement.
	cacheHits = 2
	// cacheMisses questions without an answer show that it is gone.
	cacheMisses = 3
	// cacheProbeEvery limits the questions that are lost to a node that does answer.
	cacheProbeEvery = time.Second
)

// ask reports whether the next question is to be marked.
func (c *cacheProbe) ask(now time.Time) (marked bool) {
	switch {
	case c.marked && c.answered:
		c.hits, c.misses = min(c.hits+1, cacheHits), 0
	case c.marked:
		c.misses++
		if c.hits < cacheHits || c.misses >= cacheMisses {
			c.hits, c.misses = 0, 0
		}
	}
	c.marked = c.hits > 0 || c.answered && !c.returned && now.Sub(c.tried) >= cacheProbeEvery
	c.answered, c.returned = false, false
	if c.marked {
		c.tried = now
	}
	return c.marked
}

// hear takes in an answer, and reports whether it shows a lease.
func (c *cacheProbe) hear() (counts bool) {
	c.answered = true
	return !c.marked
}
