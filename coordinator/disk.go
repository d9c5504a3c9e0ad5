package coordinator

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"earshot/coordinator/protocol"
	"earshot/internal/warning"
	"earshot/raftstore"
	"earshot/raftstore/cluster"
)

// diskInterval is the time between two looks at the disk's state.
const diskInterval = time.Second

// slowDisk is how long a write takes, if that may keep this node behind the map (rule P5); otherwise 0.
func (n *thisNode) slowDisk() time.Duration {
	d := n.store.Disk()
	if write := max(d.WriteTime(), d.Previous); write > protocol.SlowWrite(n.cfg.Timing.Lease) {
		return write
	}
	return 0
}

// warnedWrite is how long a write may take without a warning.
func warnedWrite(lease time.Duration) time.Duration { return max(lease/2, 100*time.Millisecond) }

// diskProblems says what is wrong with the disk. A single slow write is no problem.
func diskProblems(d raftstore.DiskState, dir string, lease time.Duration) []warning.Warning {
	var kind warning.Kind
	var problem string
	switch limit := warnedWrite(lease); {
	case d.Full:
		kind, problem = warning.DiskFull, "is full"
	case d.Waiting > max(10*lease, 3*time.Second):
		kind, problem = warning.DiskHung, "does not respond"
	case d.Waiting > 4*limit || min(d.Last, d.Previous) > limit:
		kind, problem = warning.DiskSlow, fmt.Sprintf("is slow (a write takes more than %v)", limit)
	default:
		return nil
	}
	return []warning.Warning{kind.New("the disk of %s %s: clients are served, but failovers and other changes may wait for it", dir, problem)}
}

// errDiskBlocks ends the agent of one of two nodes, so that the other one answers for both.
var errDiskBlocks = errors.New("this node has the only vote, cannot serve, and cannot write to its disk: exiting, so that the other node takes over")

// watchDisk measures a slow disk again and again, until ctx ends. At rest there is only one write a minute,
// and the warning would stay for that long.
func (n *thisNode) watchDisk(ctx context.Context) error {
	var tested time.Time
	for protocol.Pause(ctx, max(diskInterval, n.cfg.Timing.Lease)) {
		d := n.store.Disk()
		if d.Waiting > max(10*n.cfg.Timing.Lease, 3*time.Second) && n.blocksOtherNode() {
			return errDiskBlocks
		}
		// Tests take a fifth of a slow disk's time at most.
		if d.Waiting == 0 && max(d.Last, d.Previous) > warnedWrite(n.cfg.Timing.Lease) && time.Since(tested) > 5*min(d.Last, d.Previous) {
			tested = time.Now()
			testing, cancel := context.WithTimeout(ctx, diskInterval)
			_ = n.store.TestDisk(testing) // its time is the result
			cancel()
		}
	}
	return nil
}

// blocksOtherNode reports whether this one of two nodes keeps the other one from serving its clients. It has
// the only vote, so no other node can move its buckets, and while it runs the other one does not claim.
func (n *thisNode) blocksOtherNode() bool {
	if n.survivor == nil || !n.store.Armed() || n.Alone() || n.Claimant() != "" {
		return false
	}
	if !slices.ContainsFunc(cluster.Voters(n.store.Servers()), func(s cluster.Server) bool { return s.ID == n.store.ServerID() }) {
		return false
	}
	st := n.store.Newest()
	if other := st.Other(n.cfg.Node); !st.Survives() || !other.In() || failsAny(other) {
		return false
	}
	notReady, _ := n.ready.NotReady()
	for service := range notReady {
		if n.store.State().Services[service].Map.Any(func(slot cluster.Slot) bool { return slot.Owner == n.cfg.Node }) {
			return true
		}
	}
	return !n.Answers()
}

// failsAny reports whether a node cannot serve a service that it is meant to serve.
func failsAny(n cluster.Node) bool {
	for _, why := range n.NotReady {
		if why != cluster.NotInNodes {
			return true
		}
	}
	return false
}
