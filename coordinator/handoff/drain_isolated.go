package handoff

import (
	"time"

	"earshot/raftstore/cluster"
)

// A switch may take all carriers, and leave no leader to log that. So a node that has neither link nor lease keeps its
// draining flows (G3). That delays no client, because neither a reset nor the end of the drain could leave the node. It
// does not restart the grace, or a flapping lease would renew it.
//
// But the fault may be the node's own, and its peers may have reset the clients. Only these clients can tell (G4).

// isolated reports that the node has neither a lease nor the service's link.
func (d *drainer) isolated(service string) bool {
	return d.Readiness.LinkDown(service) && d.Lease.Left(time.Now()) == 0
}

// noteDoubted notes the draining buckets that the node keeps beyond their grace, because it is isolated.
func (d *drainer) noteDoubted(st *cluster.State) {
	for name, v := range st.Services {
		if !v.OneActive() && v.FlowGrace() > 0 && d.isolated(name) && d.Readiness.FlowsLost(name) {
			d.doubted.add(name, shareOf(v.Map, d.Node, nil)[Draining])
		}
	}
}

// tickleDoubted ends the connections in those buckets whose clients were reset, or the drain would wait for them. It
// waits until clients can be reached, and reports whether it still waits.
func (d *drainer) tickleDoubted() (waits bool) {
	due := bucketSets{}
	for service, buckets := range d.doubted {
		if d.Lease.Left(time.Now()) > 0 && !d.guard.active() && !d.Readiness.Unreachable(service) {
			due.add(service, buckets)
			delete(d.doubted, service)
		}
	}
	if due.any() {
		err := d.Kernel.TickleServers(d.byMap(d.Store.State()).Services, due)
		if err != nil {
			d.repeats.Warn(d.Log, "cannot find the connections that clients have lost: drains may wait for them", "error", err)
		}
	}
	return d.doubted.any()
}
