package handoff

import (
	"cmp"
	"slices"
	"time"

	"earshot/hashmode"
	"earshot/raftstore/cluster"
)

// How long connections stay with a server that fails its check while a peer passes (P42).
const (
	idleLimit   = 10 * time.Second
	failedLimit = 30 * time.Second
)

// servicesToLeave names the services whose clients are to leave this node's server. Without a lease, the log may be
// wrong about the peers.
func (d *drainer) servicesToLeave(st *cluster.State, now time.Time) (names []string) {
	if d.Lease.Left(now) == 0 || d.graces.beyondMap() {
		return nil
	}
	for name, v := range st.Services {
		peerPasses := func(peer string) bool { return peer != d.Node && st.Nodes[peer].Serves(name) }
		if v.OnFail == cluster.OnFailMoveUDP && d.serverFails(st, name) && slices.ContainsFunc(st.NodeNames(), peerPasses) {
			names = append(names, name)
		}
	}
	return names
}

// followFailures notes since when clients are to leave the servers of these services, and forgets all others.
func (l *drainLimits) followFailures(services []string, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	before := l.failing
	l.failing = map[string]time.Time{}
	for _, name := range services {
		l.failing[name] = cmp.Or(before[name], now)
	}
}

// leftIdle names the services whose idle connections have had their time.
func (l *drainLimits) leftIdle(now time.Time) (services []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for name, since := range l.failing {
		if now.Sub(since) >= idleLimit {
			services = append(services, name)
		}
	}
	return services
}

// resetIdle resets those connections in the buckets that this node has released. Their drains go on for the others.
func (d *drainer) resetIdle() {
	st, released, buckets := d.Store.State(), d.progress.own().Released, bucketSets{}
	for _, name := range d.limits.leftIdle(time.Now()) {
		m := st.Services[name].Map
		var given hashmode.Set
		for moved, some := range byMove(m, shareOf(m, d.Node, nil)[Draining]) {
			if moved <= released {
				given = given.Union(some)
			}
		}
		buckets.add(name, given)
	}
	if !buckets.any() {
		return
	}
	ended, err := d.Kernel.ResetIdleFlows(d.byMap(st).Services, buckets, quietTime)
	if err != nil {
		d.repeats.Warn(d.Log, "cannot reset the idle connections of a failed server: they stay until the drain ends", "error", err)
	}
	for service, n := range ended {
		d.noteResets(service, n)
	}
}
