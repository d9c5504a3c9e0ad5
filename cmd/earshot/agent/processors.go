package agent

import (
	"context"
	"os"
	"runtime"
	"time"

	"earshot/internal/grid"

	"golang.org/x/sys/unix"
)

const (
	// loadInterval is the time between two looks at the processor time that the agent takes.
	loadInterval = time.Second
	// idleShare and busyShare of one processor are the bounds between which nothing changes.
	idleShare, busyShare = 0.15, 0.3
)

// fitProcessors lets the agent run on one processor while it has little to do, until ctx ends. On
// several, the Go runtime wakes a second thread for each event, to see whether there is more to do.
// At rest there never is (`bench idle` shows the cost). taken is the processor time that
// the agent has taken so far. work signals that it begins to work: it gets all processors at once, or its leases
// would wait for the work.
func fitProcessors(ctx context.Context, taken func() time.Duration, work <-chan struct{}) error {
	if os.Getenv("GOMAXPROCS") != "" || runtime.GOMAXPROCS(0) == 1 {
		return nil
	}
	defer runtime.SetDefaultGOMAXPROCS()
	used, at := taken(), time.Now()
	for one := false; ; {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(grid.Near(loadInterval)):
		case <-work:
			if one {
				runtime.SetDefaultGOMAXPROCS()
				one = false
			}
			used, at = taken(), time.Now()
			continue
		}
		before, since := used, at
		used, at = taken(), time.Now()
		share := float64(used-before) / float64(at.Sub(since))
		switch {
		case one && share > busyShare:
			runtime.SetDefaultGOMAXPROCS()
			one = false
		case !one && share < idleShare:
			runtime.GOMAXPROCS(1)
			one = true
		}
	}
}

// processorTime is what this process has taken so far.
func processorTime() time.Duration {
	var u unix.Rusage
	_ = unix.Getrusage(unix.RUSAGE_SELF, &u) // never fails
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
