package handoff

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"earshot/coordinator/protocol"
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
		d.resetReachable(open)
		if open.any() { // the last datagram that this node accepted may reach the other kernels later
			protocol.Pause(ctx, d.Timing.Lease/2)
		}
		d.ends.raise(closed, endClosed, endReset)
	}
	all, next := d.ends.toCommit(time.Now())
	d.commitDue(ctx, all)
	return next
}

// resetReachable resets the connections in buckets whose drain ends. An unreachable node's resets would reach no client.
// Without a grace, a client that sends nothing meanwhile can go on when the link is back.
func (d *drainer) resetReachable(open bucketSets) {
	st, reachable := d.Store.State(), bucketSets{}
	for service, buckets := range open {
		if !d.Readiness.Unreachable(service) {
			reachable[service] = buckets
		} else if st.Services[service].FlowGrace() > 0 {
			d.lost(service)
		}
	}
	d.resetByMap(st, reachable)
}

// commitDue has the leader commit the ends of all services in one request. all is the result of [drainEnds.toCommit].
func (d *drainer) commitDue(ctx context.Context, all map[uint64]bucketSets) {
	var ends []cluster.EndDrain
	due := bucketSets{}
	for seen, ended := range all {
		due.merge(ended)
		for service, buckets := range ended {
			ends = append(ends, cluster.EndDrain{Node: d.Node, Service: service, Buckets: buckets.String(), Seen: seen})
		}
	}
	if len(ends) == 0 {
		return
	}
	confirm := d.graces.expectEnd()
	committed := d.commitEnds(ctx, ends)
	if committed {
		confirm()
		d.ends.raise(due, endReset, endCommitted)
	}
}

// resetByMap is resetIn for services of a state.
func (d *drainer) resetByMap(st *cluster.State, buckets bucketSets) {
	if len(buckets) > 0 {
		d.resetIn(d.byMap(st).Services, buckets)
	}
}

// resetIn ends the connections that are left when a drain ends early or at its limit. A client that waits for a reply
// would otherwise wait for ever. And conntrack must not know the connection when the bucket comes back: the client may
// have opened a new connection from the same port.
func (d *drainer) resetIn(services []spec.Service, buckets bucketSets) {
	ended, err := d.Kernel.ResetFlows(services, buckets)
	if err != nil {
		names := strings.Join(slices.Sorted(maps.Keys(buckets)), ", ")
		d.repeats.Warn(d.Log, "cannot reset the connections of "+names+": their clients notice when they send", "service", names, "error", err)
	}
	for service, n := range ended {
		d.noteResets(service, n)
	}
}

func (d *drainer) noteResets(service string, n int) {
	if n > 0 {
		d.mu.Lock()
		d.cut[service] += uint64(n)
		d.mu.Unlock()
		d.Log.Info(service+": open connections reset", "service", service, "connections", n)
	}
}

// commitTime allows for slow disks. Each repetition is another log entry, behind which plans and commands wait.
const commitTime = 5 * time.Second

// commit reports whether the leader has committed a command about a drain. If not, the caller tries again later.
func (s *shared) commit(ctx context.Context, c cluster.Command) bool {
	ctx, cancel := context.WithTimeout(ctx, commitTime)
	defer cancel()
	return s.committed(s.Leader.Execute(ctx, c))
}

// commitEnds is commit for the ends of drains. It reports whether all are committed.
func (s *shared) commitEnds(ctx context.Context, ends []cluster.EndDrain) bool {
	if len(ends) == 0 {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, commitTime)
	defer cancel()
	return s.committed(s.Leader.EndDrains(ctx, ends))
}

func (s *shared) committed(err error) bool {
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
	var due []string
	for _, service := range stale {
		if d.Lease.Left(time.Now()) == 0 || d.graces.beyondMap() || d.Readiness.Unreachable(service) {
			waits = true
			continue
		}
		d.mu.Lock()
		delete(d.stale, service)
		d.mu.Unlock()
		due = append(due, service)
	}
	st, foreign := d.Store.State(), bucketSets{}
	for _, service := range due {
		m := st.Services[service].Map
		foreign.add(service, m.Where(m.Buckets(), func(slot cluster.Slot) bool { return !slot.Names(d.Node) }))
	}
	d.resetByMap(st, foreign)
	return waits
}
