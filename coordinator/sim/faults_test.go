package sim

import (
	"maps"
	"slices"
	"time"

	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// fault is one kind of fault.
type fault struct {
	name string
	// bound is how long a bucket may be without an opener because of this fault alone: see the
	// package's documentation.
	bound func(sim *simCluster) time.Duration
	// do makes the fault and returns what ends it.
	do func(sim *simCluster, victim *node, length time.Duration) (repair func())
}

// slack is for what does not depend on the lease: disks, latency, the wait between two attempts to
// write to the kernel.
const slack = 250 * time.Millisecond

// bounded is the bound of a fault in leases. A bucket whose flows are still asked about does not
// count as open.
func bounded(leases int) func(*simCluster) time.Duration {
	return func(sim *simCluster) time.Duration {
		return time.Duration(leases)*sim.timing.Lease + slack + sim.timing.AskNewBuckets
	}
}

// restBound is the bound of a restart that fails. Its long lease ends earlier than it should, and is
// waited for longer: both come on top.
func restBound(sim *simCluster) time.Duration { return bounded(4)(sim) + sim.timing.RestartLease*3/25 }

func faults() []fault {
	one, hung := bounded(4), bounded(7)
	// Single lost messages may cost an election first. Then a node may be heard and have no lease: it
	// takes two leases until that shows, and its death comes on top.
	partly := bounded(7)
	return append([]fault{
		{"kill", one, kill},
		{"reboot", one, rebootWithAnyClock},
		{"stop", one, stop},
		{"stop within Lease", one, stopInLease},
		{"cut off", one, cutOff},
		{"receives nothing", partly, cutIn},
		{"sends nothing", partly, cutOut},
		{"one pair cut", partly, cutPair},
		{"halves", one, halves},
		{"slow links", one, slowLinks},
		{"lossy links", one, lossyLinks},
		{"doubled requests", one, doubled},
		{"held up", hung, heldUp},
		{"disk stalls", hung, diskStall},
		{"disk slow", hung, diskSlow},
		{"disk full", hung, diskFull},
		{"restart", restBound, restart},
		{"restart that fails", restBound, restartFails},
		{"shutdown", one, planned((*node).shutDown)},
		{"stop and start", restBound, planned((*node).halt)},
		{"wipe", one, wipe},
		{"forget", one, forget},
		{"no carrier", one, noCarrier},
		{"wrong VLAN", segmentBound, lasting(wrongVLAN)},
		{"cluster MAC filtered", segmentBound, lasting(filtered)},
		{"port sends nothing", segmentBound, lasting(sendsNothing)},
		{"default route lost", segmentBound, lasting(routeLost)},
		{"dead uplink", segmentBound, lasting(deadUplink)},
		{switchReboots, handshakeBound, lasting(rebootSwitch)},
		{"firewall drops clients", handshakeBound, amidClients(4*time.Second, firewall(spec.StepDropped))},
		{"firewall resets clients", handshakeBound, amidClients(2*time.Second, firewall(spec.StepReset))},
		{"gateway sends to one node", one, amidClients(time.Second, straysTo)},
		{"port drops large frames", one, amidClients(7*time.Second, smallMTU)},
		{"kernel slow", hung, kernelSlow},
		{"kernel refuses", hung, kernelRefuses},
		{"leader hands over", one, handOver},
	}, sharedDiskFaults()...)
}

func kill(sim *simCluster, n *node, _ time.Duration) func() {
	n.kill()
	return n.start
}

func reboot(sim *simCluster, n *node, _ time.Duration) func() {
	n.kill()
	n.kernel.reboot()
	return n.start
}

func stop(sim *simCluster, n *node, _ time.Duration) func() {
	p := n.running()
	if p == nil {
		return func() {}
	}
	return p.freeze()
}

func heldUp(sim *simCluster, n *node, length time.Duration) func() {
	p := n.running()
	if p == nil {
		return func() {}
	}
	set := func(late time.Duration) {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.late = late
	}
	set(length)
	return func() { set(0) }
}

func stopInLease(sim *simCluster, n *node, length time.Duration) func() {
	n.kernel.mu.Lock()
	defer n.kernel.mu.Unlock()
	n.kernel.stopInLease = length
	return func() {
		n.kernel.mu.Lock()
		defer n.kernel.mu.Unlock()
		n.kernel.stopInLease = 0
	}
}

// cut cuts one direction between two nodes, or repairs it.
func (sim *simCluster) cut(from, to *node, by int) {
	sim.lan.change(func(lan *clientLAN) { lan.agentsTalk = false })
	sim.network.change(from.i, to.i, func(l *link) { l.cut += by })
}

// onLinks changes all links of a node, and returns what undoes it.
func (sim *simCluster) onLinks(n *node, do func(other *node, sign int)) func() {
	others := sim.all()
	for _, o := range others {
		if o != n {
			do(o, 1)
		}
	}
	return func() {
		for _, o := range others {
			if o != n {
				do(o, -1)
			}
		}
	}
}

func cutOff(sim *simCluster, n *node, _ time.Duration) func() {
	return sim.onLinks(n, func(o *node, sign int) {
		sim.cut(n, o, sign)
		sim.cut(o, n, sign)
	})
}

func cutIn(sim *simCluster, n *node, _ time.Duration) func() {
	return sim.onLinks(n, func(o *node, sign int) { sim.cut(o, n, sign) })
}

func cutOut(sim *simCluster, n *node, _ time.Duration) func() {
	return sim.onLinks(n, func(o *node, sign int) { sim.cut(n, o, sign) })
}

func cutPair(sim *simCluster, n *node, _ time.Duration) func() {
	other := sim.all()[(n.i+1+sim.faultRandom.below(len(sim.all())-1))%len(sim.all())]
	both := sim.faultRandom.chance(0.5)
	do := func(sign int) {
		sim.cut(n, other, sign)
		if both {
			sim.cut(other, n, sign)
		}
	}
	do(1)
	return func() { do(-1) }
}

// halves cuts the cluster in two, with the node in the smaller part.
func halves(sim *simCluster, n *node, _ time.Duration) func() {
	all := sim.all()
	minority := map[*node]bool{n: true}
	for len(minority) < (len(all)-1)/2 {
		minority[all[sim.faultRandom.below(len(all))]] = true
	}
	do := func(sign int) {
		for _, a := range all {
			for _, b := range all {
				if minority[a] != minority[b] {
					sim.cut(a, b, sign)
				}
			}
		}
	}
	do(1)
	return func() { do(-1) }
}

func slowLinks(sim *simCluster, n *node, _ time.Duration) func() {
	slow := sim.faultRandom.upTo(sim.timing.Lease / 4)
	return sim.onLinks(n, func(o *node, sign int) {
		sim.network.change(n.i, o.i, func(l *link) { l.slow += time.Duration(sign) * slow })
		sim.network.change(o.i, n.i, func(l *link) { l.slow += time.Duration(sign) * slow })
	})
}

func lossyLinks(sim *simCluster, n *node, _ time.Duration) func() {
	loss := sim.faultRandom.float() * 0.2
	return sim.onLinks(n, func(o *node, sign int) {
		sim.network.change(n.i, o.i, func(l *link) { l.loss += float64(sign) * loss })
		sim.network.change(o.i, n.i, func(l *link) { l.loss += float64(sign) * loss })
	})
}

func doubled(sim *simCluster, _ *node, _ time.Duration) func() {
	set := func(p float64) {
		sim.network.mu.Lock()
		defer sim.network.mu.Unlock()
		sim.network.twice = p
	}
	set(0.1)
	return func() { set(0) }
}

func diskStall(sim *simCluster, n *node, _ time.Duration) func() { return n.disk.stall() }

func diskSlow(sim *simCluster, n *node, _ time.Duration) func() {
	return slowDisk(sim.faultRandom.upTo(sim.timing.Lease))(n.disk)
}

func diskFull(_ *simCluster, n *node, _ time.Duration) func() { return fullDisk(n.disk) }

// restart is systemctl restart, or an upgrade.
func restart(sim *simCluster, n *node, length time.Duration) func() {
	return planned((*node).stop)(sim, n, min(length, sim.timing.RestartLease/2))
}

// restartFails is one that takes longer than the restart lease.
func restartFails(sim *simCluster, n *node, length time.Duration) func() {
	return planned((*node).stop)(sim, n, sim.timing.RestartLease+length)
}

// mayShrink reports whether one disk may have the only vote, because a node was taken out and has failed.
func (sim *simCluster) mayShrink() bool {
	isGone := func(m cluster.Node) bool { return m.Out && (m.Failed || m.Restarting()) }
	hasShrunk := func(st *cluster.State) bool {
		return slices.ContainsFunc(slices.Collect(maps.Values(st.Nodes)), isGone)
	}
	if hasShrunk(sim.views.committedState()) { // the agents that run may all have missed that
		return true
	}
	known := false // only an agent that runs can tell
	for _, n := range sim.all() {
		p := n.running()
		if p == nil {
			continue
		}
		if hasShrunk(p.store.Newest()) || voters(p.store.Servers()) < 3 {
			return true
		}
		known = true
	}
	return !known
}

// wipe empties one disk. No cluster survives the loss of a majority of them.
func wipe(sim *simCluster, n *node, length time.Duration) func() {
	if sim.wiped || sim.mayShrink() {
		return kill(sim, n, length)
	}
	sim.wiped = true
	n.kill()
	if sim.faultRandom.chance(0.5) {
		n.kernel.reboot()
	}
	n.wipe()
	return n.start
}

// forget has the operator remove a node that may still be alive, but cut off. Later the node comes
// back with its old disk for a while, and then joins with a new one. Of two nodes, the voter forgets the other one.
func forget(sim *simCluster, n *node, length time.Duration) func() {
	if sim.wiped || len(sim.all()) > 2 && sim.mayShrink() {
		return kill(sim, n, length)
	}
	sim.wiped = true
	heal := func() {}
	if sim.faultRandom.chance(0.5) {
		heal = cutOff(sim, n, length)
	} else {
		n.kill()
	}
	insists, late, reboot := sim.faultRandom.upTo(4*sim.timing.Lease), sim.faultRandom.upTo(2*sim.timing.Lease), sim.faultRandom.chance(0.5)
	if sim.burst.Load() { // time enough for a claim
		late *= 8
	}
	sim.active.Add(1)
	ended := make(chan struct{})
	sim.timers.Go(func() {
		forgotten := sim.operator.forget(n, ended)
		if forgotten && sim.burst.Load() {
			sim.countChange(func(c *changeCounts) { c.Forgets++ })
		}
		_ = wait(late, sim.ended)
		shrunk := sim.mayShrink() // other faults may have left this node the only vote meanwhile
		n.kill()
		if reboot {
			n.kernel.reboot()
		}
		if forgotten || !shrunk {
			n.wipe()
		} else {
			n.maybeForgotten.Store(true)
		}
		n.start()
		sim.endFault()
	})
	return func() {
		sim.after(insists, func() {
			heal()
			n.start()
			close(ended)
		})
	}
}

func noCarrier(sim *simCluster, n *node, _ time.Duration) func() {
	n.kernel.setNoCarrier(true)
	return func() { n.kernel.setNoCarrier(sim.lan.isUnplugged(n)) } // another fault may have taken it, too
}

func kernelSlow(sim *simCluster, n *node, length time.Duration) func() {
	n.kernel.takeTime(sim.faultRandom.upTo(min(length, 2*sim.timing.Lease)))
	return func() { n.kernel.takeTime(0) }
}

func kernelRefuses(sim *simCluster, n *node, _ time.Duration) func() {
	set := func(b bool) {
		n.kernel.mu.Lock()
		defer n.kernel.mu.Unlock()
		n.kernel.broken = b
	}
	set(true)
	return func() { set(false) }
}

func handOver(sim *simCluster, n *node, _ time.Duration) func() {
	leader := sim.leader()
	if leader == nil {
		return func() {}
	}
	p := leader.running()
	sim.timers.Go(func() {
		ctx, cancel := timeout(sim.timing.Lease)
		defer cancel()
		_ = p.store.Transfer(ctx)
	})
	return func() {}
}
