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

// nodeCase is one node of a cluster of some size.
type nodeCase struct{ nodes, index int }

func (m nodeCase) String() string { return fmt.Sprintf("n%d_of_%d", m.index+1, m.nodes) }

// onMembers plays each fault from the past on the first node, which leads, and on another one.
// A short run has one member for each fault, and they take turns.
func onMembers(t *testing.T, members []nodeCase, play func(t *testing.T, f pastFault, m nodeCase)) {
	for i, f := range pastFaults() {
		first := i % len(members)
		for _, m := range testenv.Repeats(slices.Concat(members[first:], members[:first])...) {
			t.Run(fmt.Sprint(f.name, "/", m), func(t *testing.T) { play(t, f, m) })
		}
	}
}

var anyMember = []nodeCase{
	{nodes: 5, index: 0},
	{nodes: 2, index: 0},
	{nodes: 3, index: 1},
	{nodes: 3, index: 0},
	{nodes: 2, index: 1},
	{nodes: 5, index: 1},
}

func TestAMachineFromThePastSplitsNoCluster(t *testing.T) {
	onMembers(t, anyMember, func(t *testing.T, f pastFault, m nodeCase) {
		surviving(t, setting{nodes: m.nodes, clients: true, joined: true}, func(sim *simCluster) {
			n := sim.all()[m.index]
			old := sim.backUp()
			for _, to := range sim.all() {
				sim.pinSome(to)
			}
			n.kill() // the backup lacks a process, too
			n.start()
			time.Sleep(4 * sim.timing.Lease)
			sim.handTo(sim.all()[0])
			if sim.comeToRest() {
				sim.judgePastFault(f, n, old)
			}
			if sim.lossesSeen.Load() > 0 && !strings.Contains(f.name, "recover") {
				sim.checker.fail("a warning has named a loss, and the cluster has had all that the backup has")
			}
		})
	})
}

// A node in the wrong VLAN is recovered, while the others work and get a service.
func TestARecoveryTakesAWorkingServiceAlongP41(t *testing.T) {
	testenv.Smoke(t)
	for _, size := range testenv.Repeats(3, 2, 5) {
		surviving(t, setting{nodes: size, joined: true, noClients: true}, func(sim *simCluster) {
			n, leader := sim.followers()[0], sim.leader()
			others := sim.allBut(n)
			added := services(sim)[0]
			added.Name, added.Address, added.Buckets, added.Managed = "db", netip.MustParsePrefix("192.0.2.22/24"), 1, true
			sim.checker.setBound("the wrong VLAN", 0)
			sim.lan.change(func(lan *clientLAN) { lan.apart[n.i] = true })
			repair := cutOff(sim, n, 0)
			time.Sleep(10 * sim.timing.Lease)
			sim.operator.propose(leader, cluster.Command{Define: &cluster.Define{Definition: added, Seed: 5}}, nil)
			n.kill()
			n.recoverDisk()
			n.start()
			time.Sleep(20 * sim.timing.Lease)

			repair() // the checker leaves the node out until the others have given way
			sim.within(sim.healingTime(), "the others give way", func() bool {
				return !slices.ContainsFunc(others, func(o *node) bool { return o.running() == nil || len(o.running().store.Losses()) == 0 })
			})
			sim.lan.change(func(lan *clientLAN) { lan.apart[n.i] = false })
			warns := func() bool {
				losses := sim.losses()
				return len(losses) == len(others) && strings.Contains(losses[0].Text, "taken along: db")
			}
			sim.within(sim.healingTime(), "the warnings", warns)
			sim.within(sim.healingTime(), "db is served", func() bool {
				return slices.ContainsFunc(sim.all(), func(o *node) bool { return sim.serves(o)&dbBucket != 0 })
			})
			for _, o := range sim.all() {
				reboot(sim, o, 0)
			}
			for _, o := range sim.all() {
				o.start()
			}
			sim.within(sim.healingTime(), "the warnings after a power cut", warns)
			if !sim.checker.ok() {
				return
			}
			kept := sim.leader().running().store.State().Services["db"].Definition
			if len(kept.Differences(added)) > 0 {
				sim.checker.fail("db has %v", kept.Differences(added))
			}
			removal := cluster.ChangeServices{Changes: []cluster.ServiceChange{{Service: "db", Was: &kept}}}
			sim.operator.propose(sim.leader(), cluster.Command{ChangeServices: &removal}, nil)
			sim.comeToRest() // so no note has brought it back
			sim.awaitHealthy()
		})
	}
}

// No disk is of today. The change between the two backups must stay, whichever node has it.
func TestOfTwoOlderDisksTheNewerOneGoesOnP39(t *testing.T) {
	testenv.Smoke(t)
	for _, newer := range testenv.Repeats(0, 1) {
		surviving(t, setting{nodes: 2, clients: true}, func(sim *simCluster) {
			mixed := sim.backUp()
			sim.pinSome(sim.all()[0])
			sim.comeToRest()
			mixed.disks[newer] = sim.backUp().disks[newer]
			sim.outlive(sim.all()[1])
			sim.bootFrom(mixed, sim.all()...)
		})
	}
}

// The node has joined with an empty disk since its backup, so the cluster does not know that server any more.
func TestTheImageOfAFormerServerRejoinsP39(t *testing.T) {
	testenv.Smoke(t)
	for _, nodes := range testenv.Repeats(2, 3) {
		surviving(t, setting{nodes: nodes}, func(sim *simCluster) {
			n, old := sim.followers()[0], sim.backUp()
			reboot(sim, n, 0)
			n.wipe()
			n.start()
			sim.comeToRest()
			sim.bootFrom(old, n)
		})
	}
}

// The vote has moved since the backup, so each node takes the other one for the voter.
func TestAnImageFromBeforeItsNodeGotTheVoteP40(t *testing.T) {
	testenv.Smoke(t)
	surviving(t, setting{nodes: 2, clients: true}, func(sim *simCluster) {
		former, voter, old := sim.leader(), sim.followers()[0], sim.backUp()
		former.stop()
		former.start()
		sim.comeToRest()
		sim.bootFrom(old, voter)
	})
}

// The node takes a state that is ahead of what its leader sends next. In the leader's snapshot, it has the only vote.
func TestATakenStateIsNotReplacedByAnOlderSnapshotP41(t *testing.T) {
	testenv.Smoke(t)
	surviving(t, setting{nodes: 2}, func(sim *simCluster) {
		n := sim.leader()
		sim.returnAfterRecovery(n, 0)
		sim.comeToRest()
		old := sim.backUp()
		n.stop()
		n.start()
		sim.comeToRest()
		sim.checker.setBound("an older disk", 0)
		reboot(sim, n, 0)
		time.Sleep(4 * sim.timing.Lease)
		sim.bootFrom(old, n)
	})
}

// The clone has taken over in its isolation, and tells the router so when it is connected.
func TestClientsReturnFromACloneU6(t *testing.T) {
	for _, i := range testenv.Repeats(1, 0) {
		surviving(t, setting{nodes: 2, unicast: true, clients: true}, func(sim *simCluster) {
			c := sim.cloneOf(sim.all()[i], sim.backUp().disks[i])
			connect := sim.isolateClone(c)
			c.start()
			time.Sleep(6 * time.Second)
			sim.besideClone(c, connect)
		})
	}
}

// The backup is of a time at which the barred node was the right primary. Nobody demotes it, and in the end it is the only one.
func TestABarOutlastsAMachineFromThePastO8(t *testing.T) {
	members := anyMember
	if testing.Short() { // five nodes take most of the time
		members = slices.DeleteFunc(slices.Clone(members), func(m nodeCase) bool { return m.nodes == 5 })
	}
	onMembers(t, members, func(t *testing.T, f pastFault, m nodeCase) {
		surviving(t, setting{seed: 4, nodes: m.nodes, one: true, noClients: true, manager: scripted}, func(sim *simCluster) {
			stale, promoted := sim.all()[0], sim.all()[1]
			old := sim.backUp()
			boot := sim.failOver(stale, promoted)
			boot()
			time.Sleep(5 * time.Second)
			sim.barred = true
			f.play(sim, sim.all()[m.index], old)
			sim.checker.setBound("the primary ends", 0)
			repair := databaseEnds(sim, promoted, 0)
			time.Sleep(5 * time.Second)
			repair()
			sim.demote(stale)
		})
	})
}

// The third node might be the recovered one, with an ARP entry that is still to be resolved.
func TestNoPromisedLeaseComesBeforeTheLeaderHasComparedP40(t *testing.T) {
	testenv.Smoke(t)
	surviving(t, setting{nodes: 3}, func(sim *simCluster) {
		sim.checker.setBound("a power cut", 0)
		for _, n := range sim.all() {
			reboot(sim, n, 0)
		}
		silent := sim.all()[2]
		defer silent.start()
		defer cutOff(sim, silent, 0)()
		time.Sleep(2 * sim.timing.Lease)
		for _, n := range sim.allBut(silent) {
			n.start()
		}
		sim.within(time.Minute, "an election", func() bool { return sim.leader() != nil })
		time.Sleep(time.Until(sim.leader().running().store.Leadership().Since.Add(sim.timing.Lease * 9 / 10)))
		for _, n := range sim.allBut(silent) {
			if sim.checker.leaseLeft(n.i) > 0 {
				sim.checker.fail("%s has a lease", n.name)
			}
		}
	})
}
