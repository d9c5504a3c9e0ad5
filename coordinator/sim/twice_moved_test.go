package sim

import (
	"math/bits"
	"time"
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
			if !waits || len(slot.FormerOwners) < 2 || name == "db" {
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
