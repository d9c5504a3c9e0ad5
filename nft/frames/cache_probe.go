package frames

import "time"

// A cacheProbe finds a switch that replies to ARP or neighbour discovery from its cache, as EVPN fabrics and OVN do.
// Such replies go on after their node has died, and would prevent a takeover (S20).
//
// It gives some probes the agent's mark. No node replies to a marked probe, so any reply is the switch's.
type cacheProbe struct {
	marked bool      // the last probe was marked
	tried  time.Time // when the last marked probe left
	// What has come since the last probe: a reply, and the peer's own sign of a lease.
	answered, returned bool
	// Marked probes that got a reply, and marked probes without one since then.
	hits, misses int
}

const (
	// cacheHits replies in a row show a cache. A single reply may be late, or an announcement.
	cacheHits = 2
	// cacheMisses probes without a reply show that the cache is gone.
	cacheMisses = 3
	// cacheProbeEvery limits the marked probes, each of which takes the place of a probe that a living peer would reply
	// to.
	cacheProbeEvery = time.Second
)

// ask reports whether the next probe is to be marked.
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

// hear takes in a reply, and reports whether it shows a lease.
func (c *cacheProbe) hear() (counts bool) {
	c.answered = true
	return !c.marked
}
