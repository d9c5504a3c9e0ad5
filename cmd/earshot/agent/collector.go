package agent

import (
	"context"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
)

// Go collects garbage when that has reached a percentage of the live memory. A change of the cluster makes far more
// garbage than the agent has live memory, and each collection delays the leases. So a small heap gets a high percentage.
// A large heap gets a low one, because the agent's memory is locked.
const (
	lowGCPercent, highGCPercent = 50, 200
	// garbageRoom is the garbage in bytes that a percentage above the low one may allow.
	garbageRoom = 24 << 20
)

// gcPercentFor is the percentage for some bytes of live memory. It changes in large steps, because each change stops
// all goroutines for a moment.
func gcPercentFor(live uint64) int {
	fits := min(100*garbageRoom/max(live, 1), highGCPercent)
	return max(int(fits-fits%lowGCPercent), lowGCPercent)
}

// paceCollector sets the percentage now and after each collection, until ctx ends.
func paceCollector(ctx context.Context) {
	if ctx.Err() != nil {
		return
	}
	now := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/gogc:percent"}}
	metrics.Read(now)
	want := gcPercentFor(now[0].Value.Uint64())
	if uint64(want) != now[1].Value.Uint64() {
		debug.SetGCPercent(want)
	}
	garbage := new(*byte) // an object with a pointer shares its memory with no other, so the next collection frees it
	runtime.AddCleanup(garbage, paceCollector, ctx)
}
