package sim

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"earshot/internal/devtools/testenv"
	"earshot/raftstore/cluster"
)

// A member is one node of a cluster of some size.
type member struct{ nodes, i int }

func (m member) String() string { return fmt.Sprintf("n%d_of_%d", m.i+1, m.nodes) }

// onMembers plays each fault from the past on the first node, which leads, and on another one.
// A short run has one member for each fault, and they take turns.
func onMembers(t *testing.T, members []member, play func(t *testing.T, f pastFault, m member)) {
	for i, f := range pastFaults() {
		first := i % len(members)
		for _, m := range testenv.Repeats(slices.Concat(members[first:], members[:first])...) {
			t.Run(fmt.Sprint(f.name, "/", m), func(t *testing.T) { play(t, f, m) })
		}
	}
}

var anyMember = []member{{5, 0}, {2, 0}, {3, 1}, {3, 0}, {2, 1}, {5, 1}}

func TestAMachineFromThePastSplitsNoCluster(t *testing.T) {
	onMembers(t, anyMember, func(t *testing.T, f pastFault, m member) {
		surviving(t, setting{nodes: m.nodes, clients: true, joined: true}, func(w *world) {
			n := w.all()[m.i]
			old := w.backUp()
			for _, to := range w.all() {
				w.pinSome(to)
			}
			n.kill() // the backup lacks a process, too
			n.start()
			time.Sleep(4 * w.timing.Lease)
			w.handTo(w.all()[0])
			if w.comeToRest() {
				w.judgePastFault(f, n, old)
			}
			if w.lossesSeen.Load() > 0 && !strings.Contains(f.name, "recover") {
				w.checker.fail("a warning has named a loss, and the cluster has had all that the backup has")
			}
		})
	})
}

// A node in the wrong VLAN is recovered, while the others work and get a service.
func TestARecoveryTakesAWorkingServiceAlongP41(t *testing.T) {
	testenv.Smoke(t)
	for _, size := range testenv.Repeats(3, 2, 5) {
		surviving(t, setting{nodes: size, joined: true, noClients: true}, func(w *world) {
			n, leader := w.followers()[0], w.leader()
			others := w.allBut(n)
			added := services(w)[0]
			added.Name, added.Address, added.Buckets, added.Managed = "db", netip.MustParsePrefix("192.0.2.22/24"), 1, true
			w.checker.expect("the wrong VLAN", 0)
			w.air.change(func(a *air) { a.apart[n.i] = true })
			repair := cutOff(w, n, 0)
			time.Sleep(10 * w.timing.Lease)
			w.operator.propose(leader, cluster.Command{Define: &cluster.Define{Definition: added, Seed: 5}}, nil)
			n.kill()
			n.recoverDisk()
			n.start()
			time.Sleep(20 * w.timing.Lease)

			repair() // the checker leaves the node out until the others have given way
			w.within(w.healingTime(), "the others give way", func() bool {
				return !slices.ContainsFunc(others, func(o *node) bool { return o.running() == nil || len(o.running().store.Losses()) == 0 })
			})
			w.air.change(func(a *air) { a.apart[n.i] = false })
			warns := func() bool {
				losses := w.losses()
				return len(losses) == len(others) && strings.Contains(losses[0].Text, "taken along: db")
			}
			w.within(w.healingTime(), "the warnings", warns)
			w.within(w.healingTime(), "db is served", func() bool {
				return slices.ContainsFunc(w.all(), func(o *node) bool { return w.serves(o)&dbBucket != 0 })
			})
			for _, o := range w.all() {
				reboot(w, o, 0)
			}
			for _, o := range w.all() {
				o.start()
			}
			w.within(w.healingTime(), "the warnings after a power cut", warns)
			if !w.checker.ok() {
				return
			}
			kept := w.leader().running().store.State().Services["db"].Definition
			if len(kept.Differences(added)) > 0 {
				w.checker.fail("db has %v", kept.Differences(added))
			}
			removal := cluster.ChangeServices{Changes: []cluster.ServiceChange{{Service: "db", Was: &kept}}}
			w.operator.propose(w.leader(), cluster.Command{ChangeServices: &removal}, nil)
			w.comeToRest() // so no note has brought it back
			w.awaitHealthy()
		})
	}
}

// No disk is of today. The change between the two backups must stay, whichever node has it.
func TestOfTwoOlderDisksTheNewerOneGoesOnP39(t *testing.T) {
	testenv.Smoke(t)
	for _, newer := range testenv.Repeats(0, 1) {
		surviving(t, setting{nodes: 2, clients: true}, func(w *world) {
			mixed := w.backUp()
			w.pinSome(w.all()[0])
			w.comeToRest()
			mixed.disks[newer] = w.backUp().disks[newer]
			w.outlive(w.all()[1])
			w.bootFrom(mixed, w.all()...)
		})
	}
}

// The node has joined with an empty disk since its backup, so the cluster does not know that server any more.
func TestTheImageOfAFormerServerRejoinsP39(t *testing.T) {
	testenv.Smoke(t)
	for _, nodes := range testenv.Repeats(2, 3) {
		surviving(t, setting{nodes: nodes}, func(w *world) {
			n, old := w.followers()[0], w.backUp()
			reboot(w, n, 0)
			n.wipe()
			n.start()
			w.comeToRest()
			w.bootFrom(old, n)
		})
	}
}

// The vote has moved since the backup, so each node takes the other one for the voter.
func TestAnImageFromBeforeItsNodeGotTheVoteP40(t *testing.T) {
	testenv.Smoke(t)
	surviving(t, setting{nodes: 2, clients: true}, func(w *world) {
		former, voter, old := w.leader(), w.followers()[0], w.backUp()
		former.stop()
		former.start()
		w.comeToRest()
		w.bootFrom(old, voter)
	})
}

// The node takes a state that is ahead of what its leader sends next. In the leader's snapshot, it has the only vote.
func TestATakenStateIsNotReplacedByAnOlderSnapshotP41(t *testing.T) {
	testenv.Smoke(t)
	surviving(t, setting{nodes: 2}, func(w *world) {
		n := w.leader()
		w.returnAfterRecovery(n, 0)
		w.comeToRest()
		old := w.backUp()
		n.stop()
		n.start()
		w.comeToRest()
		w.checker.expect("an older disk", 0)
		reboot(w, n, 0)
		time.Sleep(4 * w.timing.Lease)
		w.bootFrom(old, n)
	})
}

// The clone has taken over in its isolation, and tells the router so when it is connected.
func TestClientsReturnFromACloneU6(t *testing.T) {
	for _, i := range testenv.Repeats(1, 0) {
		surviving(t, setting{nodes: 2, unicast: true, clients: true}, func(w *world) {
			c := w.cloneOf(w.all()[i], w.backUp().disks[i])
			connect := w.isolateClone(c)
			c.start()
			time.Sleep(6 * time.Second)
			w.besideClone(c, connect)
		})
	}
}

// The backup is of a time at which the barred node was the right primary. Nobody demotes it, and in the end it is the only one.
func TestABarOutlastsAMachineFromThePastO8(t *testing.T) {
	members := anyMember
	if testing.Short() { // five nodes take most of the time
		members = slices.DeleteFunc(slices.Clone(members), func(m member) bool { return m.nodes == 5 })
	}
	onMembers(t, members, func(t *testing.T, f pastFault, m member) {
		surviving(t, setting{seed: 4, nodes: m.nodes, one: true, noClients: true, manager: scripted}, func(w *world) {
			stale, promoted := w.all()[0], w.all()[1]
			old := w.backUp()
			boot := w.failOver(stale, promoted)
			boot()
			time.Sleep(5 * time.Second)
			w.barred = true
			f.play(w, w.all()[m.i], old)
			w.checker.expect("the primary ends", 0)
			repair := databaseEnds(w, promoted, 0)
			time.Sleep(5 * time.Second)
			repair()
			w.demote(stale)
		})
	})
}

// The third node might be the recovered one, with an ARP entry that is still to be resolved.
func TestNoPromisedLeaseComesBeforeTheLeaderHasComparedP40(t *testing.T) {
	testenv.Smoke(t)
	surviving(t, setting{nodes: 3}, func(w *world) {
		w.checker.expect("a power cut", 0)
		for _, n := range w.all() {
			reboot(w, n, 0)
		}
		silent := w.all()[2]
		defer silent.start()
		defer cutOff(w, silent, 0)()
		time.Sleep(2 * w.timing.Lease)
		for _, n := range w.allBut(silent) {
			n.start()
		}
		w.within(time.Minute, "an election", func() bool { return w.leader() != nil })
		time.Sleep(time.Until(w.leader().running().store.Leadership().Since.Add(w.timing.Lease * 9 / 10)))
		for _, n := range w.allBut(silent) {
			if w.checker.leaseLeft(n.i) > 0 {
				w.checker.fail("%s has a lease", n.name)
			}
		}
	})
}
