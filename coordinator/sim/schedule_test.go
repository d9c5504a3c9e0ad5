package sim

import (
	"context"
	"math"
	"slices"
	"strings"
	"testing/synctest"
	"time"

	"earshot/hashmode"
	"earshot/raftstore/cluster"
)

func timeout(d time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.Background(), d)
}

// longestShort is the limit of length.
func (sim *simCluster) longestShort() time.Duration { return 8 * sim.timing.Lease }

// length is a random length of a short fault: from a twentieth of a lease to eight.
func (sim *simCluster) length() time.Duration {
	leases := math.Exp(math.Log(0.05) + sim.faultRandom.float()*math.Log(8/0.05))
	return time.Duration(leases * float64(sim.timing.Lease))
}

// pickNode is the leader every second time, and a random node otherwise.
func (sim *simCluster) pickNode() *node {
	if leader := sim.leader(); leader != nil && sim.faultRandom.chance(0.5) {
		return leader
	}
	return sim.all()[sim.faultRandom.below(len(sim.all()))]
}

// chosenFaults are the faults of the run, as far as -sim.only allows them.
func (sim *simCluster) chosenFaults() []fault {
	all := append(sim.faultKinds(), sim.factFaults()...)
	if sim.unicast {
		all = unicastFaults(all)
	}
	if sim.checks {
		all = append(all, slices.Repeat([]fault{{"server fails", bounded(1), lasting(serverFails)}}, 3)...)
	}
	if sim.roles() {
		all = append(all, serverFaults()...)
	}
	if sim.one {
		all = sim.activeFaults(all)
	}
	if onlyPast() {
		return all
	}
	return slices.DeleteFunc(all, func(f fault) bool { return !f.isChosen() })
}

// isChosen reports whether -sim.only allows the fault.
func (f fault) isChosen() bool { return strings.Contains(f.name, option[string]("only")) }

// oneFault makes one fault, besides the operator's commands, and waits until the cluster is at rest
// again. No bucket may be without an opener for longer than the fault's bound (I2).
func (sim *simCluster) oneFault(long bool) bool {
	all := sim.chosenFaults()
	f := all[sim.faultRandom.below(len(all))]
	sim.checker.setBound("rest", 0)
	for _, n := range sim.all() {
		if sim.in() < min(3, sim.answering()) {
			sim.operator.restore(n)
		}
	}
	if !sim.comeToRest() {
		return false
	}
	victim, length := sim.pickNode(), sim.length()
	if long && !f.isEvent() {
		length = sim.longLength(f)
		sim.connectFor(length + 2*time.Second)
	}
	return sim.judgeFault(f, victim, length)
}

// comeToRest waits until nothing is left of earlier faults.
func (sim *simCluster) comeToRest() bool {
	// Messages that are still under way belong to the last fault, and have to arrive. A leader that
	// has just started does not declare nodes dead yet.
	time.Sleep(sim.timing.Lease + 2*resend)
	if leader := sim.leader(); leader != nil {
		if p := leader.running(); p != nil {
			time.Sleep(12*sim.timing.Lease - time.Since(p.started))
		}
	}
	sim.calmDown()
	if !sim.settle("rest", 60*time.Second+60*sim.timing.Lease) {
		return false
	}
	time.Sleep(time.Until(time.Unix(0, sim.delayed.Load()))) // a slow write belongs to the last fault
	return true
}

// connectFor opens some connections that last so long. The usual ones end before any grace does.
func (sim *simCluster) connectFor(life time.Duration) {
	if !sim.sendsPackets {
		return
	}
	var buckets hashmode.Set
	for range 2 * len(sim.all()) {
		buckets.Add(hashmode.Bucket(sim.faultRandom.below(webBuckets)))
	}
	sim.connect(buckets, life)
}

// judgeFault makes a fault in a cluster at rest, and judges it against its bound.
func (sim *simCluster) judgeFault(f fault, victim *node, length time.Duration) bool {
	bound, waiting := f.bound(sim), sim.awaitRepair(f, victim)
	sim.checker.setBound(f.name, bound)
	sim.checker.setSurvivorBound(sim.survivorTakes(f))
	sim.lan.change(func(lan *clientLAN) { lan.agentsTalk = true })
	defer sim.lan.change(func(lan *clientLAN) { lan.agentsTalk = false })
	if sim.checker.requires(waiting) {
		sim.excuse(boundFromRepair)
		sim.checker.waive(waiting)
	}
	sim.hit.Store(f.hits(victim))
	sim.ports.rest()
	sim.begin(f, victim, length)
	for range sim.faultRandom.below(mostCommands + 1) {
		time.Sleep(sim.faultRandom.upTo(sim.timing.Lease))
		sim.checker.noteCommand()
		bound += sim.timing.AskNewBuckets
		sim.operator.command(true)
	}
	if waiting != allBuckets && !f.isEvent() {
		sim.countOutlasting(length, bound)
	}
	time.Sleep(sim.faultRandom.upTo(sim.timing.Lease / 4))
	return sim.recover(f.name)
}

// severalFaults makes a burst of faults, and waits until the cluster is at rest again.
func (sim *simCluster) severalFaults() bool {
	sim.checker.suspendBound("several faults")
	sim.burst.Store(true)
	sim.count(func(c *coverage) { c.Bursts++ })
	for range 3 + sim.faultRandom.below(12) {
		all := sim.chosenFaults() // a join changes them
		sim.begin(all[sim.faultRandom.below(len(all))], sim.pickNode(), sim.length())
		sim.excuse(severalAtOnce)
		if sim.faultRandom.chance(0.3) {
			sim.operator.command(false)
		}
		if sim.faultRandom.chance(0.04) {
			sim.mayChange()
		}
		// Close to each other, or some leases apart.
		time.Sleep(sim.faultRandom.upTo(time.Duration(sim.faultRandom.float() * 3 * float64(sim.timing.Lease))))
		if !sim.checker.ok() {
			return false
		}
	}
	return sim.recover("several faults")
}

// burstInLongFault begins a burst at any moment of a fault that outlasts its bound. So the burst meets that fault's
// failover, the end of its grace, or its repair.
func (sim *simCluster) burstInLongFault() bool {
	sim.checker.suspendBound("a long fault")
	sim.burst.Store(true)
	lasting := slices.DeleteFunc(sim.chosenFaults(), fault.isEvent)
	if len(lasting) > 0 { // -sim.only may leave none
		f := lasting[sim.faultRandom.below(len(lasting))]
		length := sim.longLength(f)
		sim.connectFor(length + 2*time.Second)
		sim.begin(f, sim.pickNode(), length)
		sim.excuse(severalAtOnce)
		time.Sleep(sim.faultRandom.upTo(length))
	}
	return sim.severalFaults()
}

// faultsOfTheSwitch has a healthy site meet a switch that reboots for longer than any grace, and perhaps further faults
// of ports and uplink.
func (sim *simCluster) faultsOfTheSwitch() bool {
	kinds := slices.DeleteFunc(sim.chosenFaults(), func(f fault) bool { return !f.leavesSiteHealthy() })
	reboots := slices.IndexFunc(kinds, func(f fault) bool { return f.name == switchReboots })
	if reboots < 0 { // -sim.only has left it out
		return sim.severalFaults()
	}
	sim.checker.setBound("rest", 0)
	if !sim.comeToRest() {
		return false
	}
	length := sim.longLength(kinds[reboots])
	sim.connectFor(length + 6*time.Second)
	sim.ports.rest()
	sim.checker.suspendBound("faults of the switch")
	sim.burst.Store(true)
	sim.begin(kinds[reboots], sim.pickNode(), length)
	for range sim.faultRandom.below(3) {
		time.Sleep(sim.faultRandom.upTo(length / 2))
		sim.begin(kinds[sim.faultRandom.below(len(kinds))], sim.pickNode(), sim.length())
	}
	return sim.recover("faults of the switch")
}

// killAll kills all nodes at once.
func (sim *simCluster) killAll() bool {
	sim.checker.suspendBound("all killed")
	sim.log.fault("kill everything")
	sim.countFault()
	sim.excuse(severalAtOnce)
	for _, n := range sim.all() {
		n.kill()
		if sim.faultRandom.chance(0.5) {
			n.kernel.reboot()
		}
	}
	for _, n := range sim.all() {
		sim.after(sim.faultRandom.upTo(4*sim.timing.Lease), n.start)
	}
	time.Sleep(4 * sim.timing.Lease)
	return sim.recover("all killed")
}

// calmDown says that earlier faults excuse nothing from here on.
func (sim *simCluster) calmDown() { sim.calm.Store(true) }

// noteDelay notes that a process waits for so long. A slow write outlasts the repair of its disk.
func (sim *simCluster) noteDelay(d time.Duration) {
	if d > sim.timing.Lease/4 {
		sim.delayed.Store(max(sim.delayed.Load(), time.Now().Add(d).UnixNano()))
	}
}

// isCalm reports whether no fault can be the cause of a death. A node that was refused for a delay dies a lease later.
func (sim *simCluster) isCalm() bool {
	return sim.calm.Load() && time.Since(time.Unix(0, sim.delayed.Load())) > 2*sim.timing.Lease
}

// countFault tells the checkers that a fault is about to come.
func (sim *simCluster) countFault() {
	sim.ports.disturb()
	sim.countSwitchFault()
}

// countSwitchFault is countFault for one that leaves the site healthy.
func (sim *simCluster) countSwitchFault() {
	sim.faults++
	sim.calm.Store(false)
}

// begin makes a fault, and ends it when its time is over.
func (sim *simCluster) begin(f fault, victim *node, length time.Duration) {
	synctest.Wait()
	if f.leavesSiteHealthy() {
		sim.countSwitchFault()
	} else {
		sim.countFault()
	}
	role := "a follower"
	if victim == sim.leader() {
		role = "the leader"
	}
	sim.log.fault("%s: %s, %s, for %v", f.name, victim.name, role, length)
	repair := f.do(sim, victim, length)
	sim.active.Add(1)
	sim.after(length, func() {
		sim.log.note(victim, "ended: %s", f.name)
		repair()
		sim.endFault()
	})
}

// endFault notes the repair of a fault, or of a part of it.
func (sim *simCluster) endFault() {
	if sim.active.Add(-1) == 0 {
		sim.checker.noteRepair()
	}
}

// recover waits until the cluster is at rest again. The operator brings back the nodes that it took
// out, now or later.
func (sim *simCluster) recover(after string) bool {
	limit := 60*time.Second + 60*sim.timing.Lease
	if sim.faultRandom.chance(0.3) {
		for _, n := range sim.all() {
			sim.operator.restore(n)
		}
	}
	settled := sim.settle(after, limit)
	sim.wiped = false
	return settled
}

// join adds a node to the cluster.
func (sim *simCluster) join() bool {
	n := sim.add(sim.faultRandom.chance(0.25))
	sim.checker.setBound("join", bounded(4)(sim))
	sim.log.fault("join of %s", n.name)
	n.start()
	return sim.settle("join", 60*time.Second+60*sim.timing.Lease)
}

// A schedule says how a run spends its time. All have the rare steps, such as a machine from the past.
type schedule string

const (
	// mostlySingle judges single faults against their bounds. A third of all its faults outlast them.
	mostlySingle schedule = ""
	// bursts has one burst after another. The cluster comes to rest between them.
	bursts schedule = "bursts"
	// longBursts begins each during a long fault.
	longBursts schedule = "long-bursts"
)

// run makes faults for so much simulated time, and until it has the long faults that its schedule demands.
func (sim *simCluster) run(until time.Duration) {
	sim.randomFaults, sim.keepsSize = true, until*2/3
	sim.timers.Go(sim.judgeFenceWarning)
	if !sim.startCluster() {
		return
	}
	for (time.Since(sim.log.began) < until || sim.lacksLongFaults()) && sim.checker.ok() {
		sim.backups = append(sim.backups, sim.backUp())
		sim.step()
	}
}

// step makes one fault or several, and ends with a cluster at rest.
func (sim *simCluster) step() {
	x := sim.faultRandom.float()
	switch {
	case sim.faultRandom.chance(pastShare()):
		sim.randomPastFault()
	case sim.lacksLongFaults():
		sim.oneFault(true)
	case x < 0.01 && sim.mayGrow():
		sim.join()
	case x < 0.03:
		sim.killAll()
	case x < 0.07 && sim.quorumLoss == cluster.QuorumLossSurvive && len(sim.all()) == 3 && sim.manager == "":
		sim.faultsOfTheLastTwo()
	case x > 0.95 && (sim.twoSurvive() || sim.mayBeLast()) && sim.manager == "":
		sim.faultsAfterAnIn()
	case x < 0.25 && sim.mayBeLast():
		sim.faultsOfTheLastNode(sim.schedule != mostlySingle || sim.faultRandom.chance(0.5))
	case x > 0.9:
		sim.faultsOfTheSwitch()
	case x > 0.8 && sim.schedule != mostlySingle && sim.survivingBuckets() != 0 && option[string]("only") == "":
		sim.faultsAfterAMissedChange()
	case sim.schedule == longBursts:
		sim.burstInLongFault()
	case sim.schedule == bursts, x < 0.4:
		sim.severalFaults()
	default:
		sim.oneFault(x > 0.8)
	}
}
