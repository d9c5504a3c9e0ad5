package sim

import (
	"slices"
	"time"
)

// I2 holds for one active node, too. Its gaps count only while a server could take the clients.

// roleDelay is what the bound of db has on top of the fault's.
func (sim *simCluster) roleDelay() time.Duration {
	switch {
	case sim.manager != "":
		return sim.roleGrace() + checkInterval + sim.timing.Lease
	case sim.roles():
		return sim.roleGrace() + sim.timing.Lease
	}
	return 0
}

// watchHooks stops the clock of I2 while a server is slow to stop, or refuses to.
func (sim *simCluster) watchHooks() {
	for wait(writeInterval, sim.ended) == nil {
		sim.writers.mu.Lock()
		waits := slices.ContainsFunc(sim.writers.nodes[:], func(me writerState) bool { return me.delays })
		sim.writers.mu.Unlock()
		if waits {
			sim.checker.restartGap(placeOf("db"))
		}
	}
}

// runDatabase is the client, the manager and the operator of the database.
func (sim *simCluster) runDatabase() {
	const patience = 10 * time.Second // of the operator
	for quiet := time.Now(); wait(writeInterval, sim.ended) == nil; {
		if sim.manager != scripted {
			sim.database.manage(sim)
		}
		for _, n := range sim.all() {
			if sim.serves(n)&dbBucket != 0 {
				sim.judgeWrite(n)
			}
		}
		primary := sim.database.soleRightPrimary(sim.all())
		if primary == nil || sim.isDisabled(primary) || sim.needsForce(primary) {
			sim.checker.restartGap(placeOf("db"))
		} else if sim.serves(primary)&dbBucket == 0 {
			sim.checker.findGaps()
		}
		if primary == nil || sim.active.Load() > 0 {
			quiet = time.Now()
		}
		if time.Since(quiet) > patience {
			quiet = time.Now()
			sim.forcePrimary(primary)
		}
	}
}

// isDisabled reports whether the node has a fault of its own. No other node can take its place as the primary.
func (sim *simCluster) isDisabled(n *node) bool {
	p := n.running()
	if p == nil || p.stopped() || n.isEnding() {
		return true
	}
	hit := sim.hit.Load()&(1<<n.i) != 0
	return hit && sim.active.Load() > 0
}

func (n *node) isEnding() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.down
}

// hits returns the nodes that a fault may keep from serving, one bit for each.
func (f fault) hits(victim *node) uint64 {
	switch {
	case f.isOneOf("database switchover", "database ends", "database overloaded"):
		return 0
	case f.isOneOf("halves", "one pair cut"): // these choose further nodes
		return allBuckets
	case f.isOneOf("cut off", "sends nothing", "receives nothing", noTCP) && len(victim.sim.all()) == 2: // they share one link
		return allBuckets
	case f.isOneOf("cable cut") && !victim.sim.claimable(dbBucket): // and only the voter keeps a quorum
		return allBuckets
	}
	return 1 << victim.i
}

// restartGap has the gap of a bucket count from now.
func (c *checker) restartGap(bucket int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.covered[bucket] = time.Now()
}
