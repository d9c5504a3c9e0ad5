package sim

import (
	"slices"
	"time"
)

// I2 holds for one active node, too. Its gaps count only while a server could take the clients.

// roleDelay is what the bound of db has on top of the fault's.
func (w *world) roleDelay() time.Duration {
	switch {
	case w.manager != "":
		return w.roleGrace() + checkInterval + w.timing.Lease
	case w.roles():
		return w.roleGrace() + w.timing.Lease
	}
	return 0
}

// watchHooks stops the clock of I2 while a server is slow to stop, or refuses to.
func (w *world) watchHooks() {
	for wait(writeInterval, w.ended) == nil {
		w.writers.mu.Lock()
		waits := slices.ContainsFunc(w.writers.nodes[:], func(me writer) bool { return me.delays })
		w.writers.mu.Unlock()
		if waits {
			w.checker.restartGap(placeOf("db"))
		}
	}
}

// runDatabase is the client, the manager and the operator of the database.
func (w *world) runDatabase() {
	const patience = 10 * time.Second // of the operator
	for quiet := time.Now(); wait(writeInterval, w.ended) == nil; {
		if w.manager != scripted {
			w.database.manage(w)
		}
		for _, n := range w.all() {
			if w.serves(n)&dbBucket != 0 {
				w.judgeWrite(n)
			}
		}
		primary := w.database.soleRightPrimary(w.all())
		if primary == nil || w.isDisabled(primary) || w.needsForce(primary) {
			w.checker.restartGap(placeOf("db"))
		} else if w.serves(primary)&dbBucket == 0 {
			w.checker.findGaps()
		}
		if primary == nil || w.active.Load() > 0 {
			quiet = time.Now()
		}
		if time.Since(quiet) > patience {
			quiet = time.Now()
			w.forcePrimary(primary)
		}
	}
}

// isDisabled reports whether the node has a fault of its own. No other node can take its place as the primary.
func (w *world) isDisabled(n *node) bool {
	p := n.running()
	if p == nil || p.stopped() || n.isEnding() {
		return true
	}
	hit := w.hit.Load()&(1<<n.i) != 0
	return hit && w.active.Load() > 0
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
	case f.isOneOf("cut off", "sends nothing", "receives nothing", noTCP) && len(victim.world.all()) == 2: // they share one link
		return allBuckets
	case f.isOneOf("cable cut") && !victim.world.claimable(dbBucket): // and only the voter keeps a quorum
		return allBuckets
	}
	return 1 << victim.i
}

// restartGap has the gap of a bucket count from now.
func (j *checker) restartGap(bucket int) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.covered[bucket] = time.Now()
}
