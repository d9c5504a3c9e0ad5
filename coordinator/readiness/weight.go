package readiness

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"earshot/coordinator/protocol"
)

// weightEvery is the time between two looks at a weight that may change.
const weightEvery = time.Second

// weight follows this node's weight where that is no fixed number. It has a goroutine of its own:
// a file may be on a disk that hangs, and no renewal may wait for that.
type weight struct {
	store   Store
	lease   Lease
	log     *slog.Logger
	read    atomic.Pointer[func() (int, error)]
	wake    chan struct{}
	now     atomic.Pointer[int]
	trouble protocol.Trouble
}

func (w *weight) follow(read func() (int, error)) {
	if read == nil {
		return
	}
	w.read.Store(&read)
	protocol.Signal(w.wake)
}

// run looks until ctx ends.
func (w *weight) run(ctx context.Context) error {
	ticker := time.NewTicker(weightEvery)
	defer ticker.Stop()
	for {
		w.look()
		var tick <-chan time.Time
		if w.read.Load() != nil {
			tick = ticker.C
		}
		select {
		case <-ctx.Done():
			return nil
		case <-w.wake:
		case <-tick:
		}
	}
}

// look reads the weight once. If it cannot be read, the last weight stays.
func (w *weight) look() {
	read := w.read.Load()
	if read == nil {
		return
	}
	next, err := (*read)()
	news := w.trouble.Note(err)
	if err != nil {
		if news {
			w.log.Warn("cannot read the weight: the previous one stays active", "error", err)
		}
		return
	}
	if before := w.now.Load(); before == nil || *before != next {
		w.now.Store(&next)
		if before != nil {
			w.log.Info(fmt.Sprintf("this node's weight has changed from %v to %v", *before, next))
		}
		w.store.SetWeight(next)
		w.lease.RenewNow()
	}
}
