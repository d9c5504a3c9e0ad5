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
func (j *checker) tryTwiceMoved(now time.Time, ownerless uint64) {
	if ownerless == 0 || j.bound == 0 {
		return
	}
	v := j.world.traffic
	for _, name := range j.log.ServiceNames() {
		for b, slot := range j.log.Services[name].Map.All() {
			place := placeOf(name) + int(b)
			waits := ownerless&(1<<place) != 0 && now.Sub(j.covered[place]) > 3*j.world.timing.Lease
			if !waits || len(slot.FormerOwners) == 0 || name == "db" {
				continue
			}
			time.AfterFunc(0, func() {
				v.mu.Lock()
				p := v.syn(name, b)
				v.mu.Unlock()
				v.send(p, nil)
			})
		}
	}
}

// servedInBetween ends the gap of a packet's bucket.
func (j *checker) servedInBetween(p packet) {
	j.mu.Lock()
	defer j.mu.Unlock()
	place := bits.TrailingZeros64(p.mask())
	j.noteOpen(time.Now())
	j.measure(place, time.Since(j.covered[place]))
	j.covered[place] = time.Now()
}

// The first drain ends meanwhile, so the map shows one former owner, as after a single move.
func TestTheNodeInBetweenServesWhileTheNextOwnersDiskHangsP24(t *testing.T) {
	testenv.Smoke(t)
	surviving(t, setting{nodes: 3, clients: true}, func(w *world) {
		first, between, next := w.leader(), w.followers()[0], w.followers()[1]
		w.checker.expect("a bucket moves twice", bounded(7)(w))
		w.setOut(next, true)
		time.Sleep(time.Minute)
		release := next.disk.stall()
		w.setOut(first, true)
		time.Sleep(w.timing.Lease / 3)
		w.setOut(next, false)
		var asked uint64
		for range 100 {
			time.Sleep(w.timing.Lease)
			asked = w.checker.findGaps()
		}
		if asked == 0 {
			w.checker.fail("%s had opened all buckets before they moved on", between.name)
		}
		release()
	})
}
