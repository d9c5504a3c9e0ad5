package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"earshot/coordinator/api"
	"earshot/hashmode"
	"earshot/internal/warning"
	"earshot/raftstore/cluster"
)

// The faults of this file have several steps. Each begins in a cluster at rest, and demands that it heals without a command.

// pastFault is the one machine, or the first of several, that meets such a fault with a backup.
type pastFault struct {
	name string
	play func(w *world, n *node, b backup)
}

// pastPrefix begins their names, for -sim.only.
const pastPrefix = "past"

func pastFaults() []pastFault {
	return []pastFault{
		{"past-disk", func(w *world, n *node, b backup) { w.bootFrom(b, n) }},
		{"past-disk-and-clock", (*world).bootYesterday},
		{"past-two-disks", (*world).bootTwoFrom},
		{"past-clone", (*world).runClone},
		{"past-isolated-clone", (*world).connectClone},
		{"past-recover-together", func(w *world, n *node, _ backup) { w.returnAfterRecovery(n, 0) }},
		{"past-recover-in-turn", func(w *world, n *node, _ backup) { w.returnAfterRecovery(n, 20*w.timing.Lease) }},
		{"past-forgotten", func(w *world, n *node, _ backup) { w.recoverForgotten(n) }},
	}
}

// onlyPast reports whether -sim.only names these faults. All others still come between them, to make a history.
func onlyPast() bool { return strings.HasPrefix(option[string]("only"), pastPrefix) }

// pastShare is the part of a run's steps that are such faults.
func pastShare() float64 {
	switch {
	case onlyPast():
		return 0.7
	case option[string]("only") != "":
		return 0
	}
	return 0.05
}

// randomPastFault makes one of them, with a backup of any age.
func (w *world) randomPastFault() {
	all := slices.DeleteFunc(pastFaults(), func(f pastFault) bool { return !strings.Contains(f.name, option[string]("only")) })
	f := all[w.faultRandom.below(len(all))]
	w.checker.expect("rest", 0)
	time.Sleep(time.Until(time.Unix(0, w.lastStart.Load()))) // a node that is off must stay off
	for _, n := range w.all() {
		w.operator.restore(n)
	}
	if !w.comeToRest() {
		return
	}
	before, _ := w.status(w.leader()) // without one, every warning counts
	w.warnedBefore = before.Warnings
	n := w.pickNode()
	w.backups = append(w.backups, w.backUp())
	usable := slices.DeleteFunc(slices.Clone(w.backups), func(b backup) bool { return !w.mayRestore(b, n) })
	w.judgePastFault(f, n, usable[w.faultRandom.below(len(usable))])
}

// mayRestore allows a backup from before the node became a new server, unless the only vote would be lost with its disk.
func (w *world) mayRestore(b backup, n *node) bool {
	return b.has(n) || n.i < len(b.disks) && !w.votesAlone(n)
}

func (w *world) votesAlone(n *node) bool { return len(w.all()) == 2 && n == w.leader() }

// judgePastFault makes the fault. Then any node loses its power, which must be an ordinary failover.
func (w *world) judgePastFault(f pastFault, n *node, b backup) {
	w.countFault()
	w.log.fault("%s: %s, %s leads, backup of %v", f.name, n.name, w.leader().name, b.taken)
	f.play(w, n, b)
	if !w.comeToRest() {
		return
	}
	if w.faultRandom.chance(0.5) {
		n = w.pickNode()
	}
	death := fault{"reboot", bounded(4), rebootWithAnyClock}
	w.judgeFault(death, n, w.longestShort()+w.roleDelay())
}

// pinSome makes a change that must not be lost (I5).
func (w *world) pinSome(to *node) {
	leader := w.leader()
	if leader != nil {
		w.operator.pin(leader, w.faultRandom.below(webBuckets), to)
	}
}

// healingTime is 30 s at the default lease.
func (w *world) healingTime() time.Duration { return max(30*time.Second, 100*w.timing.Lease) }

// awaitHealthy demands that all nodes are members again, and that the status says healthy once the operator has seen what was lost.
func (w *world) awaitHealthy() {
	end := time.Now().Add(w.healingTime())
	for w.checker.ok() {
		time.Sleep(w.timing.Lease)
		w.checker.findGaps()
		w.seeLosses()
		why := w.unhealthy()
		if why == "" {
			return
		}
		if time.Now().After(end) {
			w.checker.fail("not healthy within %v: %s", w.healingTime(), why)
		}
	}
}

// losses are the warnings history_lost in the leader's status.
func (w *world) losses() []warning.Warning {
	leader := w.leader()
	if leader == nil {
		return nil
	}
	s, _ := w.status(leader) // the next look may get one
	return slices.DeleteFunc(s.Details, func(one warning.Warning) bool { return !one.Is(warning.HistoryLost) })
}

// seeLosses is `earshot status --seen` on the leader.
func (w *world) seeLosses() {
	leader := w.leader()
	for _, loss := range w.losses() {
		if leader == nil || leader.running() == nil {
			return
		}
		_, err := tell[struct{}](leader, "/v1/seen", api.SeenRequest{Node: loss.Node})
		w.log.fault("operator: has seen %q: %v", loss.Text, err)
		w.lossesSeen.Add(1)
	}
}

func (w *world) unhealthy() string {
	leader := w.leader()
	if leader == nil {
		return "no leader"
	}
	st := leader.running().store.State()
	for _, n := range w.all() {
		p := n.running()
		if p == nil || st.Nodes[n.name].ServerID != p.store.ServerID() || p.store.State().Epoch != st.Epoch {
			return n.name + " does not follow " + leader.name
		}
	}
	s, ok := w.status(leader)
	s.Warnings = slices.DeleteFunc(s.Warnings, w.isStanding)
	for i, n := range s.Nodes {
		s.Nodes[i].Problems = slices.DeleteFunc(n.Problems, func(text string) bool { return w.isStanding(n.Name + ": " + text) })
	}
	if !ok || !healthy(s) && !w.barred {
		return fmt.Sprintf("%+v %+v", s.Warnings, s.Nodes)
	}
	return ""
}

// isStanding reports whether a warning has another cause: an earlier fault, or a service with fence on two nodes.
func (w *world) isStanding(warning string) bool {
	fenced := len(w.all()) == 2 && w.survivingBuckets() != allBuckets
	ofVoter := strings.Contains(warning, "will not fail over if") || strings.Contains(warning, "stops if the leader fails")
	ofCrash := w.roles() && strings.Contains(warning, "may fail to take db") // a disk keeps it until `earshot in`, and so does a backup
	return fenced && ofVoter || ofCrash || slices.Contains(w.warnedBefore, warning)
}

// expectNoSplit takes the exception of two nodes away until the returned function is called.
func (w *world) expectNoSplit() (end func()) {
	w.air.change(func(a *air) { a.agentsTalk = true })
	return func() { w.air.change(func(a *air) { a.agentsTalk = false }) }
}

// bootFrom switches nodes off, and boots them with their disks of the backup.
func (w *world) bootFrom(b backup, nodes ...*node) {
	defer w.expectNoSplit()()
	w.connectFor(20 * w.timing.Lease)
	w.checker.expect("an older disk", bounded(7)(w))
	w.checker.waive(w.awaitRepair(fault{name: "reboot"}, nodes[0]))
	if len(nodes) > 1 {
		w.checker.expect("older disks", 0)
		w.olderDisks.Store(true)
		defer w.olderDisks.Store(false)
		w.excuse(historyLost)
	}
	off := w.length()
	w.hit.Store(1 << nodes[0].i)
	for _, n := range nodes {
		boot := reboot(w, n, 0)
		n.load(b.disks[n.i])
		w.active.Add(1)
		w.after(off+w.faultRandom.upTo(w.timing.Lease), func() {
			boot()
			w.endFault()
		})
	}
	time.Sleep(off)
	w.awaitHealthy()
}

// bootYesterday is for a machine without a battery, whose clock goes on from where its image was taken.
func (w *world) bootYesterday(n *node, b backup) {
	n.setClock(-day)
	w.bootFrom(b, n)
}

// bootTwoFrom adds a second node, if a third one keeps the newer history.
func (w *world) bootTwoFrom(n *node, b backup) {
	others := slices.DeleteFunc(w.allBut(n), func(o *node) bool { return !b.has(o) })
	if len(others) < 2 || !b.has(n) {
		w.bootFrom(b, n)
		return
	}
	w.bootFrom(b, n, others[w.faultRandom.below(len(others))])
}

// runClone runs a clone beside its original for a while.
func (w *world) runClone(n *node, b backup) {
	c := w.cloneOf(n, b.disks[n.i])
	w.besideClone(c, c.start)
}

// connectClone starts a clone where it reaches nobody, and connects it later.
func (w *world) connectClone(n *node, b backup) {
	c := w.cloneOf(n, b.disks[n.i])
	connect := w.isolateClone(c)
	c.start()
	time.Sleep(w.faultRandom.upTo(30 * w.timing.Lease))
	w.besideClone(c, connect)
}

// besideClone lets a clone appear, and switches it off later. Clients must notice neither.
func (w *world) besideClone(c *node, appear func()) {
	defer w.expectNoSplit()()
	w.connectFor(20 * w.timing.Lease)
	w.checker.expect("a clone", bounded(1)(w))
	w.calmDown()
	w.log.fault("the clone appears")
	appear()
	time.Sleep(w.faultRandom.upTo(20 * w.timing.Lease))
	w.log.fault("the clone is switched off")
	reboot(w, c, 0)
	w.awaitHealthy()
}

// servable are the buckets that any remaining node must come to serve.
func (w *world) servable() uint64 {
	if w.barred {
		return everything
	}
	return allBuckets
}

// recoverOn loses all nodes but one, and recovers the cluster there.
func (w *world) recoverOn(survivor *node) {
	w.checker.expect("the majority is lost", 0)
	w.excuse(historyLost)
	w.burst.Store(true)
	defer w.burst.Store(false)
	for _, n := range w.allBut(survivor) {
		reboot(w, n, 0)
	}
	time.Sleep(w.length())
	survivor.halt()
	survivor.recoverDisk()
	survivor.start()
	w.within(w.healingTime(), survivor.name+" serves alone", func() bool {
		return w.leader() == survivor && !survivor.kernel.answersAll() && !w.checker.requires(w.servable()&^w.serves(survivor))
	})
	time.Sleep(4*w.timing.Lease + 3*checkInterval) // a bar takes so long
}

// leaveBehind switches a node off, and has the others make more changes than a recovery will. They are meant to be lost.
func (w *world) leaveBehind(n *node) {
	w.checker.expect("a node is left behind", 0)
	reboot(w, n, 0)
	for bucket := range webBuckets {
		time.Sleep(w.timing.Lease / 3)
		leader := w.leader()
		if leader != nil {
			w.operator.propose(leader, cluster.Command{Pin: &cluster.Pin{Service: "web", Buckets: fmt.Sprint(bucket), Node: leader.name}}, nil)
		}
	}
}

// returnAfterRecovery boots the nodes that a recovery has given up, with a pause of up to so long after each.
func (w *world) returnAfterRecovery(survivor *node, pause time.Duration) {
	if survivor.witness {
		survivor = w.all()[0]
	}
	// A recovery on a node that has missed a promotion serves old data, as docs/active-one.md says.
	if w.manager == "" && w.faultRandom.chance(0.3) {
		w.leaveBehind(survivor)
	}
	w.recoverOn(survivor)
	w.pinSome(survivor)
	defer w.expectNoSplit()()
	if w.sendsPackets {
		w.connect(hashmode.Range(0, webBuckets-1), 20*w.timing.Lease)
	}
	w.checker.expect("the lost nodes return", bounded(1)(w))
	w.calmDown()
	lost := w.allBut(survivor)
	first := w.faultRandom.below(len(lost))
	for _, n := range slices.Concat(lost[first:], lost[:first]) {
		w.log.fault("%s returns", n.name)
		n.start()
		time.Sleep(w.faultRandom.upTo(pause))
	}
	w.awaitHealthy()
}

// recoverForgotten forgets a node, which then recovers itself. It must stay out until its disk is emptied.
func (w *world) recoverForgotten(n *node) {
	w.checker.expect("a node is forgotten", 0)
	if w.votesAlone(n) { // as the manual removes the only voter
		w.recoverOn(w.allBut(n)[0])
	}
	reboot(w, n, 0)
	w.operator.noteForgetting(n)
	w.within(w.healingTime(), n.name+" is forgotten", func() bool {
		time.Sleep(4 * w.timing.Lease)
		leader := w.leader()
		return leader != nil && w.operator.forgetOnce(leader, n)
	})
	n.maybeForgotten.Store(false) // this operator does not empty the disk when the agent ends
	w.within(w.healingTime(), "the others serve", func() bool { return w.checker.findGaps()&w.servable() == 0 })
	defer w.expectNoSplit()()
	w.connectFor(20 * w.timing.Lease)
	w.checker.expect("a forgotten node recovers itself", bounded(1)(w))
	n.recoverDisk()
	n.start()
	time.Sleep(20 * w.timing.Lease)
	for _, o := range w.allBut(n) {
		p := o.running()
		if p == nil || p.store.State().Nodes[n.name].Name != "" {
			w.checker.fail("%s has given way to %s, which was forgotten", o.name, n.name)
		}
	}
	reboot(w, n, 0)
	n.wipe()
	n.start()
	w.awaitHealthy()
}
