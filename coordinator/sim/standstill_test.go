package sim

import (
	"fmt"
	"runtime/debug"
	"testing"
	"time"
)

// watch calls alarm when a bubble's time has stood still for so long of real time. Then a goroutine
// in it waits for a mutex whose holder waits for time to pass, or for something outside of the
// bubble, or it never waits at all. synctest notices none of these. running returns nil until there
// is something to watch.
func watch(limit time.Duration, running func() *simCluster, alarm func(*simCluster, time.Duration)) (stop func()) {
	stopped := make(chan struct{})
	go func() {
		look := time.NewTicker(limit / 16)
		defer look.Stop()
		last, since := int64(0), time.Now()
		for {
			select {
			case <-stopped:
				return
			case <-look.C:
				sim := running()
				if sim == nil {
					continue
				}
				// On a busy machine, the tick may be from long ago.
				if clock := sim.clock.Load(); clock != last {
					last, since = clock, time.Now()
				} else if time.Since(since) > limit {
					alarm(sim, limit)
					return
				}
			}
		}
	}()
	return func() { close(stopped) }
}

// standstill ends the program and shows all goroutines. Nothing else ends a bubble that hangs.
func standstill(sim *simCluster, limit time.Duration) {
	simulated := time.Unix(0, sim.clock.Load()).Sub(sim.log.began)
	debug.SetTraceback("all")
	panic(fmt.Sprintf("time has stood still for %v at %v of seed %d, in the bubble of the goroutines below that wait for a mutex, for something outside, or run\n%s",
		limit, simulated, sim.seed, sim.again(simulated)))
}

// TestStandstill: an alarm is given when time stands still, and not before.
func TestStandstill(t *testing.T) {
	sim := &simCluster{}
	sim.clock.Store(1)
	moved, alarm := time.Now(), make(chan time.Time, 1)
	looks := 0
	stop := watch(64*time.Millisecond, func() *simCluster {
		if looks++; looks < 40 {
			sim.clock.Add(1)
			moved = time.Now()
		}
		return sim
	}, func(*simCluster, time.Duration) { alarm <- time.Now() })
	defer stop()
	if at := <-alarm; looks < 40 || at.Sub(moved) < 64*time.Millisecond {
		t.Errorf("alarm after %d looks, %v after the last that saw time pass", looks, at.Sub(moved))
	}
}
