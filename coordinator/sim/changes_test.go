package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"earshot/coordinator/status/warning"
)

// This file has the changes of the cluster that come amid random faults, so that a node may miss them.

// changeCounts say how often such changes were made.
type changeCounts struct {
	Fences, Joins, Forgets int
	// Missed counts the steps of faultsAfterAMissedChange. Warned counts the looks that have found fence_missed.
	Missed, Warned int
}

func (c *changeCounts) add(more changeCounts) {
	c.Fences += more.Fences
	c.Joins += more.Joins
	c.Forgets += more.Forgets
	c.Missed += more.Missed
	c.Warned += more.Warned
}

func (c changeCounts) String() string {
	return fmt.Sprintf("%d fences, %d joins, %d forgets, %d steps with a missed change, %d warnings of that", c.Fences, c.Joins, c.Forgets, c.Missed, c.Warned)
}

// countChange counts for the cluster's size.
func (sim *simCluster) countChange(count func(*changeCounts)) {
	twoNodes := len(sim.all()) == 2
	sim.count(func(c *coverage) {
		if twoNodes {
			count(&c.ChangesOfTwo)
		} else {
			count(&c.ChangesOfMore)
		}
	})
}

// possibleChanges are those that a burst may make. A forget is a fault of its own.
func (sim *simCluster) possibleChanges() (all []fault) {
	if sim.survivingBuckets() != 0 && !sim.fencing.Load() {
		all = append(all, fault{name: "quorum_loss changes", do: fenceForAWhile})
	}
	if sim.mayGrow() {
		all = append(all, fault{name: "join", do: joinNow})
	}
	return slices.DeleteFunc(all, func(f fault) bool { return !f.isChosen() })
}

// mayGrow reports whether a node may join. A cluster never shrinks again, so it keeps its size for most of its life.
func (sim *simCluster) mayGrow() bool {
	return time.Since(sim.log.began) > sim.keepsSize && len(sim.all()) < min(cloneSlot, sim.first+2)
}

// mayChange begins one of the changes, if there is any.
func (sim *simCluster) mayChange() {
	if all := sim.possibleChanges(); len(all) > 0 {
		sim.begin(all[sim.faultRandom.below(len(all))], sim.pickNode(), 4*sim.length())
	}
}

// fenceForAWhile gives all services quorum_loss: fence. It lasts until they have their first values again, because the
// bounds of single faults go by those.
func fenceForAWhile(sim *simCluster, _ *node, length time.Duration) func() {
	end := time.Now().Add(length)
	sim.fencing.Store(true)
	sim.active.Add(1)
	sim.timers.Go(func() {
		defer sim.endFault()
		defer sim.fencing.Store(false)
		if sim.insist(sim.setFence, func() bool { return time.Now().After(end) }) {
			sim.countChange(func(c *changeCounts) { c.Fences++ })
		}
		_ = wait(time.Until(end), sim.ended)
		sim.insist(sim.restoreQuorumLoss, sim.over)
	})
	return func() {}
}

// insist repeats a command until it is acknowledged, and reports that.
func (sim *simCluster) insist(command, givesUp func() bool) bool {
	for !command() {
		if wait(sim.timing.Lease, sim.ended) != nil || givesUp() {
			return false
		}
	}
	return true
}

// joinNow starts a new machine, which asks until a leader admits it.
func joinNow(sim *simCluster, _ *node, _ time.Duration) func() {
	sim.countChange(func(c *changeCounts) { c.Joins++ })
	sim.add(sim.faultRandom.chance(0.25)).start()
	return func() {}
}

// faultsAfterAMissedChange changes the cluster while a node is off or has no TCP. Then the others lose their power, so
// that this node may claim by its old state. A burst follows.
func (sim *simCluster) faultsAfterAMissedChange() bool {
	lease, random := sim.timing.Lease, sim.faultRandom
	sim.checker.suspendBound("a missed change")
	sim.burst.Store(true)
	sim.countChange(func(c *changeCounts) { c.Missed++ })
	followers := sim.followers()
	absent := followers[random.below(len(followers))]
	absences := []fault{{name: "power lost", do: reboot}, {name: "cut off", do: cutOff}}
	changes := append(sim.possibleChanges(), fault{name: "forget", do: forget})
	change, length := changes[random.below(len(changes))], 8*lease+random.upTo(12*lease)
	sim.begin(absences[random.below(len(absences))], absent, length)
	time.Sleep(random.upTo(4 * lease))
	if change.name == "forget" { // its node returns when it ends
		sim.begin(change, absent, length/2)
	} else {
		sim.begin(change, absent, 2*length)
	}
	time.Sleep(2*lease + random.upTo(6*lease))
	for _, n := range sim.allBut(absent) {
		sim.begin(fault{name: "power lost", do: reboot}, n, 4*lease+random.upTo(length))
	}
	time.Sleep(random.upTo(2 * length))
	return sim.severalFaults()
}

// judgeFenceWarning demands that the leader's status names each failed member that could claim by a state without fence.
// A new leader warns only when a lease has shown that its state is current, so it has some leases for that.
func (sim *simCluster) judgeFenceWarning() {
	const patience = 3
	var unnamed [mostNodes]int // in so many looks in a row
	for wait(sim.timing.Lease, sim.ended) == nil {
		for _, n := range sim.all() {
			unnamed[n.i]++
			if !sim.lacksFenceWarning(n) {
				unnamed[n.i] = 0
			}
			if unnamed[n.i] > patience {
				sim.checker.fail("status: %s has missed the change to fence, and the leader does not warn of that", n.name)
			}
		}
	}
}

// lacksFenceWarning reports that a leader with a quorum has to name the node, and does not.
func (sim *simCluster) lacksFenceWarning(n *node) bool {
	leader := sim.leader()
	if !sim.missesFence(n, leader) {
		return false
	}
	s, answers := sim.status(leader)
	names := func(w warning.Warning) bool { return w.Is(warning.FenceMissed) && strings.Contains(w.Text, n.name) }
	if slices.ContainsFunc(s.Details, names) {
		sim.countChange(func(c *changeCounts) { c.Warned++ })
		return false
	}
	return answers && s.Cluster.Quorum && !sim.excusedIf(sim.goesByDeath(leader, n), fenceUnwarned)
}

// goesByDeath reports that the leader's agent may never have heard the node, and that the log has its death after the
// change. So the leader takes the node for informed.
func (sim *simCluster) goesByDeath(leader, n *node) bool {
	p := leader.running()
	if p == nil {
		return false
	}
	restarted := p.started.After(time.Unix(0, sim.restedAt.Load()))
	return restarted && p.store.State().Nodes[n.name].Changed > p.store.FencedSince()["web"]
}

// missesFence reports that the leader has the node as failed, and has fence for a service that the node knows without it.
func (sim *simCluster) missesFence(n, leader *node) bool {
	if leader == nil || n.witness {
		return false
	}
	p := leader.running()
	if p == nil {
		return false
	}
	own, st := sim.views.newestOf(n), p.store.State()
	member := st.Nodes[n.name]
	if own == nil || !member.Failed || own.Nodes[n.name].ServerID != member.ServerID {
		return false
	}
	return bucketsWhere(st, isFenced)&^bucketsWhere(own, isFenced) != 0 && len(own.Services) > 0
}
