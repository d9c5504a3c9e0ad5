package sim

import (
	"time"

	"earshot/raftstore/cluster"
)

// This file checks I3. The callers hold the lock of traffic.

// judgeGivenUp judges the flows that a kernel stops serving. It had the rules of before.
func (v *traffic) judgeGivenUp(n *node, before *table) {
	t, now := v.table(n), time.Now()
	for key, f := range t.flows {
		switch {
		case !f.alive(now):
			delete(t.flows, key)
		case before.answers(f.service, f.bucket) && !t.answers(f.service, f.bucket):
			v.lose(n, f, n, before.claims)
		case f.tcp() && !f.drained && t.sets[f.service].Draining.Has(f.bucket):
			f.drained = true
			t.flows[key] = f
			v.world.count(func(c *coverage) { c.Drained++ })
		}
	}
}

// judgeResets judges the connections of other nodes that a kernel resets, because their buckets are its own. A node
// that was declared dead may learn of that only after they would have ended.
func (v *traffic) judgeResets(by *node) {
	if !v.reaches(by) {
		return
	}
	own, now := v.table(by).sets, time.Now()
	for i, t := range v.tables {
		for _, f := range t.flows {
			if i != by.i && f.tcp() && f.alive(now) && own[f.service].Own.Has(f.bucket) && t.answers(f.service, f.bucket) {
				v.lose(v.world.all()[i], f, by, t.claims)
			}
		}
	}
}

// lose demands an excuse for a flow of n that the rules of a node have cut.
func (v *traffic) lose(n *node, f flow, by *node, claimed bool) {
	if f.lost {
		return
	}
	f.lost = true
	v.table(n).flows[f.flow] = f
	if e := v.excuseFor(n, f, v.table(by), claimed); !v.world.excusedIf(e != noExcuse, e) {
		v.world.checker.fail("I3: map %d of %s cuts %v in %s/%d, which has %v to go on %s",
			v.table(by).index(by), by.name, f.flow, f.service, f.bucket, time.Until(f.began.Add(f.life)), n.name)
	}
}

// excuseFor says why a node may lose a flow. The model decides whether the node has really failed: its disk or port has, or
// its machine went off (see restart). Any other death is false, and without a fault it is no excuse at all.
func (v *traffic) excuseFor(n *node, f flow, by *table, claimed bool) excuse {
	w, t := v.world, v.table(n)
	hears, _ := v.kernelOf(n)
	switch {
	case !f.tcp():
		return udpMoved
	case f.service == "db":
		return activeMoved
	case n.wiped.Load():
		return diskLost
	case !hears || w.air.isolates(n) || t.carrierChanged.After(f.began):
		return portFailed
	case w.operator.mayDropFlows(n) || by.state.Nodes[n.name].DropFlows:
		return toldToDrop
	case t.metLimit(f):
		return drainLimit
	case n.interrupted.Load():
		return shutdownCutShort
	case w.isCalm():
		return noExcuse
	case claimed:
		return claimEnded
	case !by.claims && !declaredDead(by.state, n, f.index):
		return noExcuse
	case n.struck.Load():
		return falseDeath
	}
	return bystandersDeath
}

// declaredDead reports whether the cluster has declared a node dead, or replaced it, after the map of that index.
func declaredDead(st *cluster.State, n *node, index uint64) bool {
	self, member := st.Nodes[n.name]
	return !member || self.Failed || self.Changed > index
}

// judgePowerLoss counts the connections that end with their machine.
func (v *traffic) judgePowerLoss(n *node) {
	for _, f := range v.table(n).flows {
		if f.tcp() && !f.lost && f.alive(time.Now()) {
			v.world.excuse(machineOff)
		}
	}
}
