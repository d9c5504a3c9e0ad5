package sim

import (
	"math/bits"
	"testing"
	"time"

	"earshot/internal/devtools/testenv"
)

// In a bucket that moves twice, the node in between asks about each flow until the next owner has the map. Its rules do
// not show whether clients are served, so a client tries.

// tryTwiceMoved connects to such buckets among those without an opener. The caller holds the lock.
func (c *checker) tryTwiceMoved(now time.Time, ownerless uint64) {
	if ownerless == 0 || c.bound == 0 {
		return
	}
	tm := c.sim.traffic
	for _, name := range c.log.ServiceNames() {
		for b, slot := range c.log.Services[name].Map.All() {
			place := placeOf(name) + int(b)
			waits := ownerless&(1<<place) != 0 && now.Sub(c.covered[place]) > 3*c.sim.timing.Lease
			if !waits || len(slot.FormerOwners) == 0 || name == "db" {
				continue
			}
			time.AfterFunc(0, func() {
				tm.mu.Lock()
				p := tm.syn(name, b)
				tm.mu.Unlock()
				tm.send(p, nil)
			})
		}
	}
}

// servedInBetween ends the gap of a packet's bucket.
func (c *checker) servedInBetween(p packet) {
	c.mu.Lock()
	defer c.mu.Unlock()
	place := bits.TrailingZeros64(p.mask())
	c.noteOpen(time.Now())
	c.measure(place, time.Since(c.covered[place]))
	c.covered[place] = time.Now()
}

// The first drain ends meanwhile, so the map shows one former owner, as after a single move.
func TestTheNodeInBetweenServesWhileTheNextOwnersDiskHangsP24(t *testing.T) {
	testenv.Smoke(t)
	surviving(t, setting{nodes: 3, clients: true}, func(sim *simCluster) {
		first, between, next := sim.leader(), sim.followers()[0], sim.followers()[1]
		sim.checker.setBound("a bucket moves twice", bounded(7)(sim))
		sim.setOut(next, true)
		time.Sleep(time.Minute)
		release := next.disk.stall()
		sim.setOut(first, true)
		time.Sleep(sim.timing.Lease / 3)
		sim.setOut(next, false)
		var asked uint64
		for range 100 {
			time.Sleep(sim.timing.Lease)
			asked = sim.checker.findGaps()
		}
		if asked == 0 {
			sim.checker.fail("%s had opened all buckets before they moved on", between.name)
		}
		release()
	})
}
