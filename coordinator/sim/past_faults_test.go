package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"earshot/coordinator/api"
	"earshot/coordinator/status/warning"
	"earshot/hashmode"
	"earshot/raftstore/cluster"
)

// The faults of this file have several steps. Each begins in a cluster at rest, and demands that it heals without a command.

// pastFault is the one machine, or the first of several, that meets such a fault with a backup.
type pastFault struct {
	name string
	play func(sim *simCluster, n *node, b backup)
}

// pastPrefix begins their names, for -sim.only.
const pastPrefix = "past"

func pastFaults() []pastFault {
	return []pastFault{
		{"past-disk", func(sim *simCluster, n *node, b backup) { sim.bootFrom(b, n) }},
		{"past-disk-and-clock", (*simCluster).bootYesterday},
		{"past-two-disks", (*simCluster).bootTwoFrom},
		{"past-clone", (*simCluster).runClone},
		{"past-isolated-clone", (*simCluster).connectClone},
		{"past-recover-together", func(sim *simCluster, n *node, _ backup) { sim.returnAfterRecovery(n, 0) }},
		{"past-recover-in-turn", func(sim *simCluster, n *node, _ backup) { sim.returnAfterRecovery(n, 20*sim.timing.Lease) }},
		{"past-forgotten", func(sim *simCluster, n *node, _ backup) { sim.recoverForgotten(n) }},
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
func (sim *simCluster) randomPastFault() {
	all := slices.DeleteFunc(pastFaults(), func(f pastFault) bool { return !strings.Contains(f.name, option[string]("only")) })
	f := all[sim.faultRandom.below(len(all))]
	sim.checker.setBound("rest", 0)
	for _, n := range sim.all() {
		sim.operator.restore(n)
	}
	if !sim.comeToRest() {
		return
	}
	before, _ := sim.status(sim.leader()) // without one, every warning counts
	sim.warnedBefore = before.Warnings
	n := sim.pickNode()
	sim.backups = append(sim.backups, sim.backUp())
	usable := slices.DeleteFunc(slices.Clone(sim.backups), func(b backup) bool { return !sim.mayRestore(b, n) })
	sim.judgePastFault(f, n, usable[sim.faultRandom.below(len(usable))])
}

// mayRestore allows a backup from before the node became a new server, unless the only vote would be lost with its disk.
func (sim *simCluster) mayRestore(b backup, n *node) bool {
	return b.has(n) || n.i < len(b.disks) && !sim.votesAlone(n)
}

func (sim *simCluster) votesAlone(n *node) bool { return len(sim.all()) == 2 && n == sim.leader() }

// judgePastFault makes the fault. Then any node loses its power, which must be an ordinary failover.
func (sim *simCluster) judgePastFault(f pastFault, n *node, b backup) {
	sim.countFault()
	sim.log.fault("%s: %s, %s leads, backup of %v", f.name, n.name, sim.leader().name, b.taken)
	f.play(sim, n, b)
	if !sim.comeToRest() {
		return
	}
	if sim.faultRandom.chance(0.5) {
		n = sim.pickNode()
	}
	death := fault{"reboot", bounded(4), rebootWithAnyClock}
	sim.judgeFault(death, n, sim.longestShort()+sim.roleDelay())
}

// pinSome makes a change that must not be lost (I5).
func (sim *simCluster) pinSome(to *node) {
	leader := sim.leader()
	if leader != nil {
		sim.operator.pin(leader, sim.faultRandom.below(webBuckets), to)
	}
}

// healingTime is 30 s at the default lease.
func (sim *simCluster) healingTime() time.Duration { return max(30*time.Second, 100*sim.timing.Lease) }

// awaitHealthy demands that all nodes are members again, and that the status says healthy once the operator has seen what was lost.
func (sim *simCluster) awaitHealthy() {
	end := time.Now().Add(sim.healingTime())
	for sim.checker.ok() {
		time.Sleep(sim.timing.Lease)
		sim.checker.findGaps()
		sim.seeLosses()
		sim.followRouteHints()
		why := sim.unhealthy()
		if why == "" {
			return
		}
		if time.Now().After(end) {
			sim.checker.fail("not healthy within %v: %s", sim.healingTime(), why)
		}
	}
}

// losses are the warnings history_lost in the leader's status.
func (sim *simCluster) losses() []warning.Warning {
	leader := sim.leader()
	if leader == nil {
		return nil
	}
	s, _ := sim.status(leader) // the next look may get one
	return slices.DeleteFunc(s.Details, func(one warning.Warning) bool { return !one.Is(warning.HistoryLost) })
}

// seeLosses is `earshot status --seen` on the leader.
func (sim *simCluster) seeLosses() {
	leader := sim.leader()
	for _, loss := range sim.losses() {
		if leader == nil || leader.running() == nil {
			return
		}
		_, err := tell[struct{}](leader, "/v1/seen", api.SeenRequest{Node: loss.Node})
		sim.log.fault("operator: has seen %q: %v", loss.Text, err)
		sim.lossesSeen.Add(1)
	}
}

func (sim *simCluster) unhealthy() string {
	leader := sim.leader()
	if leader == nil {
		return "no leader"
	}
	st := leader.running().store.State()
	for _, n := range sim.all() {
		p := n.running()
		if p == nil || st.Nodes[n.name].ServerID != p.store.ServerID() || p.store.State().Epoch != st.Epoch {
			return n.name + " does not follow " + leader.name
		}
	}
	s, ok := sim.status(leader)
	s.Warnings = slices.DeleteFunc(s.Warnings, sim.isStanding)
	for i, n := range s.Nodes {
		s.Nodes[i].Problems = slices.DeleteFunc(n.Problems, func(text string) bool { return sim.isStanding(n.Name + ": " + text) })
	}
	if !ok || !healthy(s) && !sim.barred {
		return fmt.Sprintf("%+v %+v", s.Warnings, s.Nodes)
	}
	return ""
}

// isStanding reports whether a warning has another cause: an earlier fault, or a service with fence on two nodes.
func (sim *simCluster) isStanding(warning string) bool {
	fenced := len(sim.all()) == 2 && sim.survivingBuckets() != allBuckets
	ofVoter := strings.Contains(warning, "will stop if") || strings.Contains(warning, "stops if the leader fails")
	ofCrash := sim.roles() && strings.Contains(warning, "may fail to take db") // a disk keeps it until `earshot in`, and so does a backup
	return fenced && ofVoter || ofCrash || slices.Contains(sim.warnedBefore, warning)
}

// forbidSplit takes the exception of two nodes away until the returned function is called.
func (sim *simCluster) forbidSplit() (end func()) {
	sim.lan.change(func(lan *clientLAN) { lan.agentsTalk = true })
	return func() { sim.lan.change(func(lan *clientLAN) { lan.agentsTalk = false }) }
}

// bootFrom switches nodes off, and boots them with their disks of the backup.
func (sim *simCluster) bootFrom(b backup, nodes ...*node) {
	defer sim.forbidSplit()()
	sim.connectFor(20 * sim.timing.Lease)
	sim.checker.setBound("an older disk", bounded(7)(sim))
	sim.checker.waive(sim.awaitRepair(fault{name: "reboot"}, nodes[0]))
	if len(nodes) > 1 {
		sim.checker.setBound("older disks", 0)
		sim.olderDisks.Store(true)
		defer sim.olderDisks.Store(false)
		sim.excuse(historyLost)
	}
	off := sim.length()
	sim.hit.Store(1 << nodes[0].i)
	for _, n := range nodes {
		boot := reboot(sim, n, 0)
		n.load(b.disks[n.i])
		sim.active.Add(1)
		sim.after(off+sim.faultRandom.upTo(sim.timing.Lease), func() {
			boot()
			sim.endFault()
		})
	}
	time.Sleep(off)
	sim.awaitHealthy()
}

// bootYesterday is for a machine without a battery, whose clock goes on from where its image was taken.
func (sim *simCluster) bootYesterday(n *node, b backup) {
	n.setClock(-day)
	sim.bootFrom(b, n)
}

// bootTwoFrom adds a second node, if a third one keeps the newer history.
func (sim *simCluster) bootTwoFrom(n *node, b backup) {
	others := slices.DeleteFunc(sim.allBut(n), func(o *node) bool { return !b.has(o) })
	if len(others) < 2 || !b.has(n) {
		sim.bootFrom(b, n)
		return
	}
	sim.bootFrom(b, n, others[sim.faultRandom.below(len(others))])
}

// runClone runs a clone beside its original for a while.
func (sim *simCluster) runClone(n *node, b backup) {
	c := sim.cloneOf(n, b.disks[n.i])
	sim.besideClone(c, c.start)
}

// connectClone starts a clone where it reaches nobody, and connects it later.
func (sim *simCluster) connectClone(n *node, b backup) {
	c := sim.cloneOf(n, b.disks[n.i])
	connect := sim.isolateClone(c)
	c.start()
	time.Sleep(sim.faultRandom.upTo(30 * sim.timing.Lease))
	sim.besideClone(c, connect)
}

// besideClone lets a clone appear, and switches it off later. Clients must notice neither.
func (sim *simCluster) besideClone(c *node, appear func()) {
	defer sim.forbidSplit()()
	sim.connectFor(20 * sim.timing.Lease)
	sim.checker.setBound("a clone", bounded(1)(sim))
	sim.calmDown()
	sim.log.fault("the clone appears")
	appear()
	time.Sleep(sim.faultRandom.upTo(20 * sim.timing.Lease))
	sim.log.fault("the clone is switched off")
	reboot(sim, c, 0)
	sim.awaitHealthy()
}

// servable are the buckets that any remaining node must come to serve.
func (sim *simCluster) servable() uint64 {
	if sim.barred {
		return everything
	}
	return allBuckets
}

// recoverOn loses all nodes but one, and recovers the cluster there.
func (sim *simCluster) recoverOn(survivor *node) {
	sim.checker.setBound("the majority is lost", 0)
	sim.excuse(historyLost)
	sim.burst.Store(true)
	defer sim.burst.Store(false)
	for _, n := range sim.allBut(survivor) {
		reboot(sim, n, 0)
	}
	time.Sleep(sim.length())
	survivor.halt()
	survivor.recoverDisk()
	survivor.start()
	sim.within(sim.healingTime(), survivor.name+" serves alone", func() bool {
		return sim.leader() == survivor && !survivor.kernel.answersAll() && !sim.checker.requires(sim.servable()&^sim.serves(survivor))
	})
	time.Sleep(4*sim.timing.Lease + 3*checkInterval) // a bar takes so long
}

// leaveBehind switches a node off, and has the others make more changes than a recovery will. They are meant to be lost.
func (sim *simCluster) leaveBehind(n *node) {
	sim.checker.setBound("a node is left behind", 0)
	reboot(sim, n, 0)
	for bucket := range webBuckets {
		time.Sleep(sim.timing.Lease / 3)
		leader := sim.leader()
		if leader != nil {
			sim.operator.propose(leader, cluster.Command{Pin: &cluster.Pin{Service: "web", Buckets: fmt.Sprint(bucket), Node: leader.name}}, nil)
		}
	}
}

// returnAfterRecovery boots the nodes that a recovery has given up, with a pause of up to so long after each.
func (sim *simCluster) returnAfterRecovery(survivor *node, pause time.Duration) {
	if survivor.witness {
		survivor = sim.all()[0]
	}
	// A recovery on a node that has missed a promotion serves old data, as docs/active-one.md says.
	if sim.manager == "" && sim.faultRandom.chance(0.3) {
		sim.leaveBehind(survivor)
	}
	sim.recoverOn(survivor)
	sim.pinSome(survivor)
	defer sim.forbidSplit()()
	if sim.sendsPackets {
		sim.connect(hashmode.Range(0, webBuckets-1), 20*sim.timing.Lease)
	}
	sim.checker.setBound("the lost nodes return", bounded(1)(sim))
	sim.calmDown()
	lost := sim.allBut(survivor)
	first := sim.faultRandom.below(len(lost))
	for _, n := range slices.Concat(lost[first:], lost[:first]) {
		sim.log.fault("%s returns", n.name)
		n.start()
		time.Sleep(sim.faultRandom.upTo(pause))
	}
	sim.awaitHealthy()
}

// recoverForgotten forgets a node, which then recovers itself. It must stay out until its disk is emptied.
func (sim *simCluster) recoverForgotten(n *node) {
	sim.checker.setBound("a node is forgotten", 0)
	if sim.votesAlone(n) { // as the manual removes the only voter
		sim.recoverOn(sim.allBut(n)[0])
	}
	reboot(sim, n, 0)
	sim.operator.noteForgetting(n)
	sim.within(sim.healingTime(), n.name+" is forgotten", func() bool {
		time.Sleep(4 * sim.timing.Lease)
		leader := sim.leader()
		return leader != nil && sim.operator.forgetOnce(leader, n)
	})
	n.maybeForgotten.Store(false) // this operator does not empty the disk when the agent ends
	sim.within(sim.healingTime(), "the others serve", func() bool { return sim.checker.findGaps()&sim.servable() == 0 })
	defer sim.forbidSplit()()
	sim.connectFor(20 * sim.timing.Lease)
	sim.checker.setBound("a forgotten node recovers itself", bounded(1)(sim))
	n.recoverDisk()
	n.start()
	time.Sleep(20 * sim.timing.Lease)
	for _, o := range sim.allBut(n) {
		p := o.running()
		if p == nil || p.store.State().Nodes[n.name].Name != "" {
			sim.checker.fail("%s has given way to %s, which was forgotten", o.name, n.name)
		}
	}
	reboot(sim, n, 0)
	n.wipe()
	n.start()
	sim.awaitHealthy()
}
