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

// doubts are the draining buckets whose grace has passed while the node was isolated.
type doubts struct {
	buckets bucketSets
	next    time.Time     // of the next tickles
	pause   time.Duration // before them
}

// Nobody repeats a lost ACK, and the uplink may open later than the node's port. So the tickles are repeated, with
// pauses that double, for about two minutes.
const firstTicklePause, lastTicklePause = time.Second, 64 * time.Second

func (d *drainer) noteDoubted(st *cluster.State) {
	for name, v := range st.Services {
		if !v.OneActive() && v.FlowGrace() > 0 && d.isolated(name) && d.Readiness.FlowsLost(name) {
			d.doubted = doubts{buckets: d.doubted.buckets}
			d.doubted.buckets.add(name, shareOf(v.Map, d.Node, nil)[Draining])
		}
	}
}

// tickleDoubted ends the connections in those buckets whose clients were reset, or the drain would wait for them. It
// reports whether it has more to do.
func (d *drainer) tickleDoubted() (more bool) {
	ready := !time.Now().Before(d.doubted.next) && d.Lease.Left(time.Now()) > 0 && !d.guard.active()
	if !d.doubted.buckets.any() || !ready {
		return d.doubted.buckets.any()
	}
	st := d.Store.State()
	err := d.Kernel.TickleServers(d.byMap(st).Services, d.doubted.buckets)
	if err != nil {
		d.repeats.Warn(d.Log, "cannot find the connections that clients have lost: drains may wait for them", "error", err)
	}
	d.doubted = d.doubted.afterTickles(st, d.Node, time.Now())
	return d.doubted.buckets.any()
}

// afterTickles keeps the buckets that the node still drains, unless these tickles were the last.
func (d doubts) afterTickles(st *cluster.State, node string, now time.Time) doubts {
	pause := max(firstTicklePause, 2*d.pause)
	left := doubts{buckets: bucketSets{}, next: now.Add(pause), pause: pause}
	if pause > lastTicklePause {
		return left
	}
	for service, buckets := range d.buckets {
		if v, defined := st.Services[service]; defined {
			left.buckets.add(service, buckets.Intersect(shareOf(v.Map, node, nil)[Draining]))
		}
	}
	return left
}
