package machine

import (
	"context"
	"errors"
	"fmt"
	"time"

	"earshot/coordinator/protocol"
	"earshot/coordinator/status/warning"
	"earshot/internal/grid"
	"earshot/raftstore"
)

// Disk watches the disk of the data directory.
type Disk struct {
	Dir   string
	Lease time.Duration
	Store interface {
		Disk() raftstore.DiskState
		TestDisk(ctx context.Context) error
	}
	// BlocksOther reports whether this node is one of two, and keeps its peer from serving the clients.
	BlocksOther func() bool
}

// diskInterval is the time between two looks at the disk's state.
const diskInterval = time.Second

// SlowWrite is how long a write takes, if that may keep this node behind the map (rule P5); otherwise 0.
func (w *Disk) SlowWrite() time.Duration {
	d := w.Store.Disk()
	if write := max(d.WriteTime(), d.Previous); write > protocol.SlowWrite(w.Lease) {
		return write
	}
	return 0
}

// warnedWrite is how long a write may take without a warning.
func warnedWrite(lease time.Duration) time.Duration { return max(lease/2, 100*time.Millisecond) }

// Warnings say what is wrong with the disk. A single slow write is no problem.
func (w *Disk) Warnings() []warning.Warning {
	d := w.Store.Disk()
	var kind warning.Kind
	var problem string
	switch limit := warnedWrite(w.Lease); {
	case d.Full:
		kind, problem = warning.DiskFull, "is full"
	case d.Waiting > max(10*w.Lease, 3*time.Second):
		kind, problem = warning.DiskHung, "does not respond"
	case d.Waiting > 4*limit || min(d.Last, d.Previous) > limit:
		kind, problem = warning.DiskSlow, fmt.Sprintf("is slow (a write takes more than %v)", limit)
	default:
		return nil
	}
	return []warning.Warning{kind.New("the disk of %s %s: failovers and other changes may wait for it", w.Dir, problem)}
}

// errDiskBlocks ends the agent of one of two nodes, so that its peer serves for both.
var errDiskBlocks = errors.New("this node has the only vote, cannot serve, and cannot write to its disk: exiting, so that the other node takes over")

// Run measures a slow disk again and again, until ctx ends. At rest there is only one write a minute,
// and the warning would stay for that long.
func (w *Disk) Run(ctx context.Context) error {
	var tested time.Time
	for protocol.Pause(ctx, grid.Near(max(diskInterval, w.Lease))) {
		d := w.Store.Disk()
		if d.Waiting > max(10*w.Lease, 3*time.Second) && w.BlocksOther() {
			return errDiskBlocks
		}
		// Tests take a fifth of a slow disk's time at most.
		if d.Waiting == 0 && max(d.Last, d.Previous) > warnedWrite(w.Lease) && time.Since(tested) > 5*min(d.Last, d.Previous) {
			tested = time.Now()
			testing, cancel := context.WithTimeout(ctx, diskInterval)
			_ = w.Store.TestDisk(testing) // its time is the result
			cancel()
		}
	}
	return nil
}
