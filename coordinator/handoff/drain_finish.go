package handoff

import (
	"context"
	"maps"
	"slices"
	"time"

	"earshot/coordinator/protocol"
	"earshot/hashmode"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// closed says that the kernel has closed buckets whose drain ends.
func (d *drainer) closed(buckets bucketSets) {
	raised := d.ends.raise(buckets, endDecided, endClosed)
	if raised {
		d.wakeUp()
	}
}

// finish takes the ends of closed buckets through the barrier, the resets and the commit. It returns when the next
// commit is due; zero for none.
func (d *drainer) finish(ctx context.Context) (next time.Time) {
	if closed, open := d.ends.closed(); len(closed) > 0 {
		if err := d.Kernel.Barrier(); err != nil {
			d.repeats.Error(d.Log, "cannot end drains: retrying", "error", err)
			return time.Time{}
		}
		for service, buckets := range open {
			// An unreachable node's resets would reach no client. Without a grace, a client that sends nothing
			// meanwhile can go on when the link is back.
			if st := d.Store.State(); !d.Readiness.Unreachable(service) {
				d.resetIn(d.byMap(st).Services, service, buckets)
			} else if st.Services[service].FlowGrace() > 0 {
				d.lost(service)
			}
		}
		if open.any() { // the last datagram that this node accepted may reach the other kernels later
			protocol.Pause(ctx, d.Timing.Lease/2)
		}
		d.ends.raise(closed, endClosed, endReset)
	}
	all, next := d.ends.toCommit(time.Now())
	for seen, ended := range all {
		for service, buckets := range ended {
			confirm := d.graces.expectEnd()
			committed := d.commitEnd(ctx, service, buckets, seen)
			if committed {
				confirm()
				d.ends.raise(bucketSets{service: buckets}, endReset, endCommitted)
			}
		}
	}
	return next
}

// resetIn ends the connections that are left when a drain ends early or at its limit. A client that waits for a reply
// would otherwise wait for ever. And conntrack must not know the connection when the bucket comes back: the client may
// have opened a new connection from the same port.
func (d *drainer) resetIn(services []spec.Service, service string, buckets hashmode.Set) {
	n, err := d.Kernel.ResetFlows(services, service, buckets)
	if err != nil {
		d.repeats.Warn(d.Log, "cannot reset the connections of "+service+": their clients notice when they send", "service", service, "error", err)
	}
	d.noteResets(service, n)
}

func (d *drainer) noteResets(service string, n int) {
	if n > 0 {
		d.mu.Lock()
		d.cut[service] += uint64(n)
		d.mu.Unlock()
		d.Log.Info(service+": open connections reset", "service", service, "connections", n)
	}
}

// commitEnd has the leader commit the end of a drain, and reports whether it did. If not, the caller tries again later.
func (d *drainer) commitEnd(ctx context.Context, service string, buckets hashmode.Set, seen uint64) bool {
	return d.commit(ctx, cluster.Command{EndDrain: &cluster.EndDrain{Node: d.Node, Service: service, Buckets: buckets.String(), Seen: seen}})
}

// commitTime allows for slow disks. Each repetition is another log entry, behind which plans and commands wait.
const commitTime = 5 * time.Second

// commit reports whether the leader has committed a command about a drain.
func (s *shared) commit(ctx context.Context, c cluster.Command) bool {
	ctx, cancel := context.WithTimeout(ctx, commitTime)
	defer cancel()
	err := s.Leader.Execute(ctx, c)
	if err != nil {
		s.Log.Debug("change of a drain not committed", "error", err)
	}
	return err == nil
}

// lost says that other nodes have reset connections of a service while this node was away.
func (d *drainer) lost(service string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.stale[service] = true
	d.wakeUp()
}

// dropStale resets the connections that other nodes have reset at the client: a later drain would wait for them (G4).
// It waits for a lease, which shows that the map is current, and until clients can be reached. It reports whether it
// still waits.
func (d *drainer) dropStale() (waits bool) {
	d.mu.Lock()
	stale := slices.Collect(maps.Keys(d.stale))
	d.mu.Unlock()
	for _, service := range stale {
		if d.Lease.Left(time.Now()) == 0 || d.graces.beyondMap() || d.Readiness.Unreachable(service) {
			waits = true
			continue
		}
		d.mu.Lock()
		delete(d.stale, service)
		d.mu.Unlock()
		st := d.Store.State()
		m := st.Services[service].Map
		if foreign := m.Where(m.Buckets(), func(slot cluster.Slot) bool { return !slot.Names(d.Node) }); !foreign.Empty() {
			d.resetIn(d.byMap(st).Services, service, foreign)
		}
	}
	return waits
}
