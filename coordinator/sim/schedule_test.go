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
func (w *world) longestShort() time.Duration { return 8 * w.timing.Lease }

// length is a random length of a short fault: from a twentieth of a lease to eight.
func (w *world) length() time.Duration {
	leases := math.Exp(math.Log(0.05) + w.faultRandom.float()*math.Log(8/0.05))
	return time.Duration(leases * float64(w.timing.Lease))
}

// pickNode is the leader every second time, and a random node otherwise.
func (w *world) pickNode() *node {
	if leader := w.leader(); leader != nil && w.faultRandom.chance(0.5) {
		return leader
	}
	return w.all()[w.faultRandom.below(len(w.all()))]
}

// chosenFaults are the faults of the run, as far as -sim.only allows them.
func (w *world) chosenFaults() []fault {
	all := append(w.faultKinds(), w.factFaults()...)
	if w.unicast {
		all = unicastFaults(all)
	}
	if w.checks {
		all = append(all, slices.Repeat([]fault{{"server fails", bounded(1), lasting(serverFails)}}, 3)...)
	}
	if w.roles() {
		all = append(all, serverFaults()...)
	}
	if w.one {
		all = w.activeFaults(all)
	}
	if onlyPast() {
		return all
	}
	return slices.DeleteFunc(all, func(f fault) bool { return !strings.Contains(f.name, option[string]("only")) })
}

// oneFault makes one fault, besides the operator's commands, and waits until the cluster is at rest
// again. No bucket may be without an opener for longer than the fault's bound (I2).
func (w *world) oneFault(long bool) bool {
	all := w.chosenFaults()
	f := all[w.faultRandom.below(len(all))]
	w.checker.expect("rest", 0)
	for _, n := range w.all() {
		if w.in() < min(3, w.answering()) {
			w.operator.restore(n)
		}
	}
	if !w.comeToRest() {
		return false
	}
	victim, length := w.pickNode(), w.length()
	if long && !f.isEvent() {
		length = w.longLength(f)
		w.connectFor(length + 2*time.Second)
	}
	return w.judgeFault(f, victim, length)
}

// comeToRest waits until nothing is left of earlier faults.
func (w *world) comeToRest() bool {
	// Messages that are still under way belong to the last fault, and have to arrive. A leader that
	// has just started does not declare nodes dead yet.
	time.Sleep(w.timing.Lease + 2*resend)
	if leader := w.leader(); leader != nil {
		if p := leader.running(); p != nil {
			time.Sleep(12*w.timing.Lease - time.Since(p.started))
		}
	}
	w.calmDown()
	if !w.settle("rest", 60*time.Second+60*w.timing.Lease) {
		return false
	}
	time.Sleep(time.Until(time.Unix(0, w.delayed.Load()))) // a slow write belongs to the last fault
	return true
}

// connectFor opens some connections that last so long. The usual ones end before any grace does.
func (w *world) connectFor(life time.Duration) {
	if !w.sendsPackets {
		return
	}
	var buckets hashmode.Set
	for range 2 * len(w.all()) {
		buckets.Add(hashmode.Bucket(w.faultRandom.below(webBuckets)))
	}
	w.connect(buckets, life)
}

// judgeFault makes a fault in a cluster at rest, and judges it against its bound.
func (w *world) judgeFault(f fault, victim *node, length time.Duration) bool {
	bound, waiting := f.bound(w), w.awaitRepair(f, victim)
	w.checker.expect(f.name, bound)
	w.checker.expectSurvivor(w.survivorTakes(f))
	w.air.change(func(a *air) { a.agentsTalk = true })
	defer w.air.change(func(a *air) { a.agentsTalk = false })
	if w.checker.requires(waiting) {
		w.excuse(boundFromRepair)
		w.checker.waive(waiting)
	}
	w.hit.Store(f.hits(victim))
	w.site.rest()
	w.begin(f, victim, length)
	for range w.faultRandom.below(mostCommands + 1) {
		time.Sleep(w.faultRandom.upTo(w.timing.Lease))
		w.checker.noteCommand()
		bound += w.timing.AskNewBuckets
		w.operator.command(true)
	}
	if waiting != allBuckets && !f.isEvent() {
		w.countOutlasting(length, bound)
	}
	time.Sleep(w.faultRandom.upTo(w.timing.Lease / 4))
	return w.recover(f.name)
}

// severalFaults makes a burst of faults, and waits until the cluster is at rest again.
func (w *world) severalFaults() bool {
	w.checker.expectSeveral("several faults")
	w.burst.Store(true)
	w.count(func(c *coverage) { c.Bursts++ })
	all := w.chosenFaults()
	for range 3 + w.faultRandom.below(12) {
		w.begin(all[w.faultRandom.below(len(all))], w.pickNode(), w.length())
		w.excuse(severalAtOnce)
		if w.faultRandom.chance(0.3) {
			w.operator.command(false)
		}
		// Close to each other, or some leases apart.
		time.Sleep(w.faultRandom.upTo(time.Duration(w.faultRandom.float() * 3 * float64(w.timing.Lease))))
		if !w.checker.ok() {
			return false
		}
	}
	return w.recover("several faults")
}

// burstInLongFault begins a burst at any moment of a fault that outlasts its bound. So the burst meets that fault's
// failover, the end of its grace, or its repair.
func (w *world) burstInLongFault() bool {
	w.checker.expectSeveral("a long fault")
	w.burst.Store(true)
	lasting := slices.DeleteFunc(w.chosenFaults(), fault.isEvent)
	if len(lasting) > 0 { // -sim.only may leave none
		f := lasting[w.faultRandom.below(len(lasting))]
		length := w.longLength(f)
		w.connectFor(length + 2*time.Second)
		w.begin(f, w.pickNode(), length)
		w.excuse(severalAtOnce)
		time.Sleep(w.faultRandom.upTo(length))
	}
	return w.severalFaults()
}

// faultsOfTheSwitch has a healthy site meet a switch that reboots for longer than any grace, and perhaps further faults
// of ports and uplink.
func (w *world) faultsOfTheSwitch() bool {
	kinds := slices.DeleteFunc(w.chosenFaults(), func(f fault) bool { return !f.leavesSiteHealthy() })
	reboots := slices.IndexFunc(kinds, func(f fault) bool { return f.name == switchReboots })
	if reboots < 0 { // -sim.only has left it out
		return w.severalFaults()
	}
	w.checker.expect("rest", 0)
	if !w.comeToRest() {
		return false
	}
	length := w.longLength(kinds[reboots])
	w.connectFor(length + 6*time.Second)
	w.site.rest()
	w.checker.expectSeveral("faults of the switch")
	w.burst.Store(true)
	w.begin(kinds[reboots], w.pickNode(), length)
	for range w.faultRandom.below(3) {
		time.Sleep(w.faultRandom.upTo(length / 2))
		w.begin(kinds[w.faultRandom.below(len(kinds))], w.pickNode(), w.length())
	}
	return w.recover("faults of the switch")
}

// killAll kills all nodes at once.
func (w *world) killAll() bool {
	w.checker.expectSeveral("all killed")
	w.log.fault("kill everything")
	w.countFault()
	w.excuse(severalAtOnce)
	for _, n := range w.all() {
		n.kill()
		if w.faultRandom.chance(0.5) {
			n.kernel.reboot()
		}
	}
	for _, n := range w.all() {
		w.after(w.faultRandom.upTo(4*w.timing.Lease), n.start)
	}
	time.Sleep(4 * w.timing.Lease)
	return w.recover("all killed")
}

// calmDown says that earlier faults excuse nothing from here on.
func (w *world) calmDown() { w.calm.Store(true) }

// noteDelay notes that a process waits for so long. A slow write outlasts the repair of its disk.
func (w *world) noteDelay(d time.Duration) {
	if d > w.timing.Lease/4 {
		w.delayed.Store(max(w.delayed.Load(), time.Now().Add(d).UnixNano()))
	}
}

// isCalm reports whether no fault can be the cause of a death. A node that was refused for a delay dies a lease later.
func (w *world) isCalm() bool {
	return w.calm.Load() && time.Since(time.Unix(0, w.delayed.Load())) > 2*w.timing.Lease
}

// countFault tells the checkers that a fault is about to come.
func (w *world) countFault() {
	w.site.disturb()
	w.countSwitchFault()
}

// countSwitchFault is countFault for one that leaves the site healthy.
func (w *world) countSwitchFault() {
	w.faults++
	w.calm.Store(false)
}

// begin makes a fault, and ends it when its time is over.
func (w *world) begin(f fault, victim *node, length time.Duration) {
	synctest.Wait()
	if f.leavesSiteHealthy() {
		w.countSwitchFault()
	} else {
		w.countFault()
	}
	role := "a follower"
	if victim == w.leader() {
		role = "the leader"
	}
	w.log.fault("%s: %s, %s, for %v", f.name, victim.name, role, length)
	repair := f.do(w, victim, length)
	w.active.Add(1)
	w.after(length, func() {
		w.log.note(victim, "ended: %s", f.name)
		repair()
		w.endFault()
	})
}

// endFault notes the repair of a fault, or of a part of it.
func (w *world) endFault() {
	if w.active.Add(-1) == 0 {
		w.checker.noteRepair()
	}
}

// recover waits until the cluster is at rest again. The operator brings back the nodes that it took
// out, now or later.
func (w *world) recover(after string) bool {
	limit := 60*time.Second + 60*w.timing.Lease
	if w.faultRandom.chance(0.3) {
		for _, n := range w.all() {
			w.operator.restore(n)
		}
	}
	settled := w.settle(after, limit)
	w.wiped = false
	return settled
}

// join adds a node to the cluster.
func (w *world) join() bool {
	n := w.add(w.faultRandom.chance(0.25))
	w.checker.expect("join", bounded(4)(w))
	w.log.fault("join of %s", n.name)
	n.start()
	return w.settle("join", 60*time.Second+60*w.timing.Lease)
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
func (w *world) run(until time.Duration) {
	w.randomFaults = true
	if !w.startCluster() {
		return
	}
	for (time.Since(w.log.began) < until || w.lacksLongFaults()) && w.checker.ok() {
		w.backups = append(w.backups, w.backUp())
		w.step()
	}
}

// step makes one fault or several, and ends with a cluster at rest.
func (w *world) step() {
	x := w.faultRandom.float()
	switch {
	case w.faultRandom.chance(pastShare()):
		w.randomPastFault()
	case w.lacksLongFaults():
		w.oneFault(true)
	case x < 0.01 && !w.twoSurvive() && len(w.all()) < min(mostNodes, w.first+2):
		w.join()
	case x < 0.03:
		w.killAll()
	case x < 0.07 && w.quorumLoss == cluster.QuorumLossSurvive && len(w.all()) == 3 && w.manager == "":
		w.faultsOfTheLastTwo()
	case x > 0.95 && (w.twoSurvive() || w.mayBeLast()) && w.manager == "":
		w.faultsAfterAnIn()
	case x < 0.25 && w.mayBeLast():
		w.faultsOfTheLastNode(w.schedule != mostlySingle || w.faultRandom.chance(0.5))
	case x > 0.9:
		w.faultsOfTheSwitch()
	case w.schedule == longBursts:
		w.burstInLongFault()
	case w.schedule == bursts, x < 0.4:
		w.severalFaults()
	default:
		w.oneFault(x > 0.8)
	}
}
