package handoff

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// progress is how far this node's kernel is: the newest map that it has applied, and what it has released of all that
// it gave away (P13). The node reports both to its peers.
//
// A packet may be under way that met the rules before they closed its bucket. So the bucket is reported as released
// only after a barrier (P24).
type progress struct {
	*shared
	applied     atomic.Uint64 // the kernel's map, of whatever cluster
	wake        chan struct{}
	wakeDrainer chan struct{}

	mu           sync.Mutex
	reported     protocol.Progress // the releases that the peers know of
	target       protocol.Progress // what the kernel has released, perhaps before a barrier
	closed       bool              // a bucket was closed since the last barrier began
	barrier      bool              // a barrier is under way
	covered      protocol.Progress // the target when that barrier began
	unreported   bool              // a bucket was closed that is not reported as released
	lastReported time.Time         // when a closed bucket was last reported
	// withheld has the releases that wait for the second count of idle buckets; nil if there are none.
	withheld *withheld
}

// withheld are releases under states after an epoch, which wait until the owner has counted its idle buckets again
// (P32).
type withheld struct {
	epoch  uint64
	given  bucketSets // the buckets for which they wait
	all    protocol.Progress
	closes bool
}

// barrierRetry is the wait after a barrier that failed.
const barrierRetry = 50 * time.Millisecond

// appliedMap is the newest map of this cluster that the kernel has. A map that this node's log
// does not reach may be of an earlier cluster. A lease for it would keep it in the kernel for ever
// (P11).
func (p *progress) appliedMap() uint64 {
	index := p.applied.Load()
	if index > p.Store.LastCommand() {
		return 0
	}
	return index
}

// own is this node's progress.
func (p *progress) own() protocol.Progress {
	p.mu.Lock()
	defer p.mu.Unlock()
	mine := p.reported
	mine.Applied = p.appliedMap()
	return mine
}

// hasReleased reports whether a former owner has released a bucket, whatever the others have.
func hasReleased(node string, p protocol.Progress, slot cluster.Slot) bool {
	slot.FormerOwners = []string{node}
	return protocol.ProgressOfAll{node: p}.Released(slot)
}

// mapApplied reports that the kernel has a map. The buckets' former owners go on serving until they know it.
func (p *progress) mapApplied(index uint64) {
	before := p.applied.Swap(index)
	if before == index {
		return
	}
	p.Lease.MapApplied(index)
	p.report(func(v cluster.Service, slot cluster.Slot) []string {
		// The former owners wait for the new owner, for each other (P13), and for each node that relays (U4).
		awaited := v.Relay.Unicast || slices.Contains(slot.FormerOwners, p.Node)
		if slot.Owner == p.Node || awaited && slot.MovedAt > before {
			return slot.FormerOwners
		}
		return nil
	})
}

// reportReleased reports new releases to the new owners, which wait for them.
func (p *progress) reportReleased() {
	protocol.Signal(p.wakeDrainer)
	p.report(func(_ cluster.Service, slot cluster.Slot) []string {
		if slices.Contains(slot.FormerOwners, p.Node) {
			return []string{slot.Owner}
		}
		return nil
	})
}

// report sends this node's progress to the leader, and to the nodes that concerned names for some slot. The leader
// forwards it to a node that this node does not reach.
func (p *progress) report(concerned func(cluster.Service, cluster.Slot) []string) {
	mine := p.own()
	p.Board.Learn(protocol.ProgressOfAll{p.Node: mine})
	p.Lease.RenewNow()
	st := p.Store.State()
	names := map[string]bool{}
	for _, v := range st.Services {
		for run := range v.Map.Runs() {
			for _, name := range concerned(v, run.Slot) {
				names[name] = true
			}
		}
	}
	delete(names, p.Node)
	for name := range names {
		addr := st.Nodes[name].Listen
		go func() {
			ctx, cancel := context.WithTimeout(context.Background(), p.Timing.Lease)
			defer cancel()
			news := protocol.AppliedNews{Node: p.Node, Progress: mine}
			if err := p.Peers.Call(ctx, addr, protocol.PathApplied, news, nil); err != nil {
				p.Log.Debug("cannot send progress to a node: the leader will forward it", "to", name, "error", err)
			}
		}()
	}
	p.Leader.ProgressChanged()
}

// released says what the kernel has released by its sets, and whether a bucket was closed just
// now.
func (p *progress) released(all protocol.Progress, closes bool) {
	p.mu.Lock()
	p.target = p.target.Max(all)
	p.closed = p.closed || closes
	p.unreported = p.unreported || closes
	rises := false
	if !p.closed && !p.barrier {
		rises = p.raise(p.target)
	}
	wait := p.closed
	p.mu.Unlock()
	switch {
	case rises:
		p.reportReleased()
	case wait:
		protocol.Signal(p.wake)
	}
}

// releasedUnder calls released for the map of a state, without what is withheld.
func (p *progress) releasedUnder(st *cluster.State, all protocol.Progress, closes bool) {
	p.mu.Lock()
	w := p.withheld
	withholds := w != nil && st.Epoch > w.epoch
	if withholds {
		w.all = w.all.Max(all)
		w.closes = w.closes || closes
	}
	p.mu.Unlock()
	if withholds {
		// Other handoffs go on: their nodes may withhold, too, until this node has released.
		all = releasedBeside(st, p.Node, all, w.given)
	}
	p.released(all, closes)
}

// withhold delays the release of buckets that are given away after an epoch, until its result is called. To release
// late is always safe.
func (p *progress) withhold(epoch uint64, given bucketSets) (release func()) {
	w := &withheld{epoch: epoch, given: given}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.withheld = w
	return func() {
		// In one step, so that no later release overtakes the barrier that these need.
		p.mu.Lock()
		p.withheld = nil
		p.closed = p.closed || w.closes
		p.mu.Unlock()
		p.released(w.all, w.closes)
	}
}

// run waits for barriers until ctx ends. A barrier takes some milliseconds, and a lease may be
// waiting for the next map, so the applier does not wait for it.
func (p *progress) run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-p.wake:
		}
		for {
			due := p.beginBarrier()
			if !due {
				break
			}
			err := p.Kernel.Barrier()
			rises := p.endBarrier(err == nil)
			if rises {
				p.reportReleased()
			}
			if err == nil {
				continue
			}
			p.repeats.Error(p.Log, "cannot hand clients over to other nodes: their new connections wait", "error", err)
			select {
			case <-ctx.Done():
				return nil
			case <-time.After(barrierRetry):
			}
		}
	}
}

// beginBarrier reports whether a barrier is due, and if so notes what the barrier will cover.
func (p *progress) beginBarrier() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.barrier = p.closed
	p.covered = p.target
	p.closed = false
	return p.barrier
}

// endBarrier notes what a barrier has released, and reports whether that is more than before. It
// is what was closed before the barrier began, and what came since if that has closed nothing.
func (p *progress) endBarrier(passed bool) (rises bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.barrier = false
	if !passed {
		p.closed = true
		return false
	}
	if !p.closed {
		p.covered = p.target
	}
	return p.raise(p.covered)
}

// raise adds to the reported releases, and reports whether they have grown. The caller holds the lock.
func (p *progress) raise(to protocol.Progress) bool {
	if p.reported.Reaches(to) {
		return false
	}
	p.reported = p.reported.Max(to)
	if p.unreported {
		p.lastReported = time.Now()
		p.unreported = p.closed
	}
	return true
}

// pending reports whether a closed bucket is still to be reported as released.
func (p *progress) pending() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.withheld != nil || p.closed || p.barrier || !p.reported.Reaches(p.target)
}

// lastRelease is when a closed bucket was last reported as released.
func (p *progress) lastRelease() time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.lastReported
}
