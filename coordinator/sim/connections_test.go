package sim

import (
	"time"

	"earshot/coordinator/protocol"
	"earshot/hashmode"
	"earshot/raftstore/cluster"
)

// This file checks I3. The callers hold the lock of traffic.

// judgeGivenUp judges the flows that a kernel stops serving. It had the rules of before.
func (tm *trafficModel) judgeGivenUp(n *node, before *conntrackTable) {
	t, now := tm.table(n), time.Now()
	for key, f := range t.flows {
		switch {
		case !f.alive(now):
			delete(t.flows, key)
		case f.mask()&roleBuckets != 0: // a closed bucket keeps its sockets, and judgeRoleCut judges their reset
		case before.answers(f.packet) && !t.answers(f.packet):
			tm.lose(n, f, n)
		case f.tcp() && !f.drained && t.sets[f.service].Draining.Has(f.bucket):
			f.drained = true
			t.flows[key] = f
			tm.sim.count(func(c *coverage) { c.Drained++ })
		}
	}
}

// judgeResets judges the connections of other nodes that a kernel resets, because their buckets are its own. A node
// that was declared dead may learn of that only after they would have ended.
func (tm *trafficModel) judgeResets(by *node) {
	for i, t := range tm.tables {
		n := tm.sim.machine(i)
		for key, f := range t.flows {
			if m := tm.table(by).state.Services[f.service].Map; f.claimed && by != n && int(f.bucket) < m.Len() {
				f.logged = f.logged || !t.claims && m.At(f.bucket).Names(n.name)
				t.flows[key] = f
			}
			switch {
			case !tm.resets(by, n, f):
			case f.claimed && tm.table(by).sets[f.service].Grace: // the log has one lease to learn of it (rules G6, G7)
				time.AfterFunc(tm.sim.timing.Lease, func() {
					tm.mu.Lock()
					defer tm.mu.Unlock()
					if f := tm.table(n).flows[key]; tm.resets(by, n, f) {
						tm.lose(n, f, by)
					}
				})
			default:
				tm.lose(n, f, by)
			}
		}
	}
}

// resets reports whether a kernel answers a connection of n with a reset.
func (tm *trafficModel) resets(by, n *node, f flow) bool {
	if by == n || !f.tcp() || f.lost || !f.alive(time.Now()) {
		return false
	}
	s := tm.table(by).sets[f.service]
	return s.Own.Has(f.bucket) && !s.Spared.Has(f.bucket) && tm.table(n).answers(f.packet) && tm.reaches(by)
}

// judgeClosed judges the connections that an agent resets on its own node.
func (tm *trafficModel) judgeClosed(n *node, service string, buckets hashmode.Set) {
	for key, f := range tm.table(n).flows {
		if f.tcp() && f.service == service && buckets.Has(f.bucket) && f.alive(time.Now()) {
			tm.lose(n, f, n)
			delete(tm.table(n).flows, key)
		}
	}
}

// lose demands an excuse for a flow of n that a node has cut.
func (tm *trafficModel) lose(n *node, f flow, by *node) {
	if f.lost {
		return
	}
	f.lost = true
	tm.table(n).flows[f.flow] = f
	e, harm := tm.excuseFor(n, f, by), ""
	hasGrace := f.tcp() && f.mask()&roleBuckets == 0 && tm.sim.grace > 0
	drainIsOver := e == drainLimit || tm.sim.grace < tm.sim.drain && tm.sim.outlastsDrain(n)
	if hasGrace && !drainIsOver { // the drains here are shorter than the default grace
		harm = tm.sim.harm(n, tm.sim.grace)
	}
	if !tm.sim.excusedIf(e != noExcuse && harm == "", e) {
		tm.sim.checker.fail("I3: map %d of %s cuts %v in %s/%d, which began %v ago on %s %s",
			tm.table(by).index(by), by.name, f.flow, f.service, f.bucket, time.Since(f.began), n.name, harm)
	}
}

// excuseFor says why a node may lose a flow. The model decides whether the node has really failed, and for how long.
// With a grace, it is no excuse that the cluster has declared it dead.
func (tm *trafficModel) excuseFor(n *node, f flow, by *node) excuse {
	sim, t, rules := tm.sim, tm.table(n), tm.table(by)
	away := sim.checker.outageOf(n.i)
	if !f.tcp() {
		if e := tm.excuseForUDP(n, f); e != noExcuse {
			return e
		}
	}
	// A node's own state also lacks it before its join, and that excuses nothing.
	forgotten := rules.state.Nodes[n.name].Name == "" && (by != n || rules.state.Index > f.index)
	isRole := f.mask()&roleBuckets != 0
	switch {
	case isRole && roleHasMoved(rules.state, n, f.index):
		return activeMoved
	case isRole && sim.roleFaults.include(n):
		return activeFailed
	case n.wiped.Load():
		return diskLost
	case sim.operator.mayDropFlows(n) || rules.state.Nodes[n.name].Cut || forgotten:
		return toldToDrop
	case n.limits.met(f, sim.drain):
		return drainLimit
	case n.shutsDown.Load() && t.stranded(f, sim.timing.Lease) && !sim.checker.oneFault(): // a shutdown alone keeps the quorum
		return shutdownWithoutMove
	case n.shutsDown.Load() && (n.wasLast.Load() || t.becameLast || n.isLast(t.state, f.service)):
		return lastNodeOff
	case sim.grace > 0 && away.tooLong.After(f.began):
		return graceOver
	case sim.grace <= 0 && away.unreachable.After(f.began):
		return withoutGrace
	case (f.claimed || f.amidClaim) && isFenced(rules.state.Services[f.service]) && sim.fenceEndsClaim(n, f.mask()):
		return claimFenced
	case sim.isCalm():
		return noExcuse
	case f.mask()&sim.survivingAtFirst() != 0 && t.closesByFence(f): // a node may apply that change after it was undone
		return promiseFenced
	case sim.grace <= 0 && (f.claimed || rules.claims || declaredDead(rules.state, n, f.index)):
		return withoutGrace
	case t.stayedFailed(sim, f) && rules.state.Nodes[n.name].Failed:
		return slowNode
	case f.claimed && by != n && !f.logged:
		return claimUnknown
	case f.claimed && !f.logged && n.formerStart.Load() > f.began.UnixNano():
		return claimForgotten
	}
	return noExcuse
}

// closesByFence reports that the flow's service has fence, and that the rules serve it as without a lease.
func (t *conntrackTable) closesByFence(f flow) bool {
	s := t.sets[f.service]
	needsLease := !f.tcp() || !s.Grace
	return needsLease && isFenced(t.state.Services[f.service]) && s.Opening().Empty() && s.Draining.Minus(s.Fenced).Empty()
}

// isLast reports whether no other node serves the service.
func (n *node) isLast(st *cluster.State, service string) bool {
	for name, other := range st.Nodes {
		if name != n.name && other.Serves(service) {
			return false
		}
	}
	return true
}

// stayedFailed reports whether the kernel has been too slow during a flow (rule P5), and the flow has had the time
// that beacons give to a failed node (rule G3).
func (t *conntrackTable) stayedFailed(sim *simCluster, f flow) bool {
	return t.slowMap.After(f.began) && time.Since(f.began) >= max(sim.grace, sim.drain)
}

// noteMapTime notes how long a kernel has taken for a map. It takes the lock.
func (tm *trafficModel) noteMapTime(n *node, took time.Duration) {
	tm.mu.Lock()
	defer tm.mu.Unlock()
	if took > tm.sim.timing.Lease/3 {
		tm.table(n).slowMap = time.Now()
	}
}

// An outage is a time in which a node lacks its lease, its port or relayed frames, or of two nodes its peer.
type outage struct {
	from, to    time.Time
	looked      time.Time
	unreachable time.Time // when it last lacked its port
	cutOff      time.Time // when it last lacked its port or its peer
	unreported  time.Time // the end of the time without a leader that followed one
	tooLong     time.Time // when one had last outlasted the grace
	pending     bool      // the cluster may not know that it is over
}

// sameOutage is how long the cluster may take to notice the end of an outage.
const sameOutage = 2 * time.Second

// noteOutage accounts for a node's time since the last look. The caller holds the lock.
func (c *checker) noteOutage(i int, now time.Time) {
	sim, o := c.sim, &c.openings[i]
	a := &o.outage
	began := a.looked
	a.looked = now
	switch {
	case o.unreachable || o.relayFaults > 0:
		a.unreachable, a.cutOff = now, now
	case sim.lan.excuses(now, 0):
		a.cutOff = now
	default:
		began = protocol.Latest(began, o.until)
	}
	if began.Before(now) {
		a.extend(began, now)
	}
	if n := sim.machine(i); n != nil { // nil while the cluster is made
		a.noteLeaderless(time.Unix(0, n.leaderless.Load()))
	}
	if !a.pending {
		return
	}
	returning := min(now.Sub(a.to), sim.timing.Lease) // its return must still be committed
	if a.to.Sub(a.from)+returning >= sim.grace {
		a.tooLong = a.to
	}
	if now.After(a.to) {
		a.pending = c.log.Nodes[sim.machine(i).name].Failed || now.Sub(a.cutOff) <= sameOutage
	}
}

// untested is until when the node could not learn that its port works again. A test handshake needs a lease (rule H5).
func (a *outage) untested() time.Time {
	if a.unreachable.Before(a.from) {
		return a.unreachable
	}
	return a.to
}

// unmoved is until when the cluster could not move the buckets of a node that has yielded for the outage.
func (a *outage) unmoved() time.Time { return protocol.Latest(a.untested(), a.unreported) }

func (a *outage) noteLeaderless(last time.Time) {
	if last.Sub(a.unmoved()) <= sameOutage {
		a.unreported = last
	}
}

// extend adds a time to the outage, or begins another one with it.
func (a *outage) extend(from, to time.Time) {
	if !a.pending || from.Sub(a.to) > sameOutage {
		a.from = from
	}
	a.to, a.pending = to, true
}

func (c *checker) outageOf(i int) outage {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.noteOutage(i, time.Now())
	return c.openings[i].outage
}

// declaredDead reports whether the cluster has declared a node dead, or replaced it, after the map of that index.
func declaredDead(st *cluster.State, n *node, index uint64) bool {
	self, member := st.Nodes[n.name]
	return !member || self.Failed || self.Changed > index
}

// judgePowerLoss counts the connections that end with their machine.
func (tm *trafficModel) judgePowerLoss(n *node) {
	for _, f := range tm.table(n).flows {
		if f.tcp() && !f.lost && f.alive(time.Now()) {
			tm.sim.excuse(machineOff)
		}
	}
}
