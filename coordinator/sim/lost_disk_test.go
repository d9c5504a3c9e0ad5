package sim

import (
	"slices"
	"testing"
	"time"

	"earshot/coordinator/api"
	"earshot/internal/devtools/testenv"
)

// The random faults lose no disk while a cluster has shrunk (mayShrink). These scripts do.

// shrink takes one of three nodes out and switches it off. That leaves one vote. The status warns of it, unless the
// other node would take all services over.
func (sim *simCluster) shrink() (voter, other, off *node, ok bool) {
	off = sim.followers()[0]
	sim.checker.setBound("out and off", bounded(4)(sim))
	if sim.setOut(off, true); !sim.drained(off) {
		return nil, nil, nil, false
	}
	reboot(sim, off, 0)
	time.Sleep(5 * time.Second)
	voter = sim.leader()
	if voter == nil {
		sim.checker.fail("no leader")
		return nil, nil, nil, false
	}
	s := sim.statusOf(voter)
	secondVote := slices.ContainsFunc(s.Nodes, func(n api.NodeStatus) bool { return n.Voter && n.Name != voter.name })
	needsVote := slices.ContainsFunc(s.Services, func(v api.ServiceStatus) bool { return !v.ServedAlone })
	warns := sim.hasWarning("will stop if " + voter.name + " fails")
	if secondVote || warns != needsVote {
		sim.checker.fail("with the only vote: %+v, %q", s.Nodes, s.Warnings)
		return nil, nil, nil, false
	}
	return voter, sim.all()[3-voter.i-off.i], off, true
}

// The node without a vote loses its disk and joins anew. Then the one that is off is forgotten, and joins anew, too.
func TestAShrunkClusterLosesDisksWithoutAVote(t *testing.T) {
	once(t, 3, func(sim *simCluster) {
		voter, other, off, ok := sim.shrink()
		if !ok {
			return
		}
		sim.checker.setBound("a disk is lost", bounded(4)(sim))
		reboot(sim, other, 0)
		other.wipe()
		other.start()
		sim.servedWithin(20 * time.Second)
		if sim.checker.mask(other.i) == 0 {
			sim.checker.fail("%s serves nobody with its new disk", other.name)
		}
		sim.operator.forgetting[off.name] = true
		if !sim.operator.forgetOnce(voter, off) {
			sim.checker.fail("%s is not forgotten", off.name)
		}
		off.wipe()
		off.start()
	})
}

// The only vote is lost with its disk. Nobody serves until `earshot recover`, or until the disk is back. The
// empty disk never founds a second cluster, which would lack the acknowledged commands.
func TestAShrunkClusterLosesTheDiskWithTheVote(t *testing.T) {
	once(t, 3, func(sim *simCluster) {
		voter, _, off, ok := sim.shrink()
		if !ok {
			return
		}
		sim.checker.setBound("the only vote is lost", 0)
		reboot(sim, voter, 0)
		lost := voter.disk.on
		voter.wipe()
		voter.start()
		off.start()
		time.Sleep(30 * time.Second)
		if gaps := sim.checker.findGaps(); gaps != everything || sim.leader() != nil {
			sim.checker.fail("without a vote, a node leads or opens %x", everything&^gaps)
		}
		voter.kill()
		voter.disk.set(func(d *disk) { d.on = lost })
		voter.start()
	})
}

// `earshot forget` times out while the disks are full, and its entry never reaches the log. That must not lock the name out.
func TestAForgetThatTimesOutLocksNobodyOutP4(t *testing.T) {
	testenv.Smoke(t)
	once(t, 3, func(sim *simCluster) {
		leader, n := sim.leader(), sim.followers()[0]
		sim.checker.setBound("a node is replaced", 0)
		n.kill()
		time.Sleep(8 * sim.timing.Lease)
		repair := spoil(sim.all(), fullDisk)
		sim.setOut(leader, false) // changes nothing, and keeps Raft waiting for the disk
		sim.operator.forgetting[n.name] = true
		if sim.operator.forgetOnce(leader, n) {
			sim.checker.fail("%s was forgotten on full disks", n.name)
		}
		time.Sleep(10 * time.Second)
		repair()
		n.wipe()
		n.start()
	})
}

// The node's config names no other node. The checker would notice if it served beside its former cluster.
func TestAReinstalledNodeRejoinsP39(t *testing.T) {
	testenv.Smoke(t)
	for _, m := range testenv.Repeats(nodeCase{2, 0}, nodeCase{3, 0}, nodeCase{2, 1}, nodeCase{3, 1}) {
		t.Run(m.String(), func(t *testing.T) {
			surviving(t, setting{nodes: m.nodes, clients: true, one: true}, func(sim *simCluster) {
				n := sim.all()[m.index]
				sim.pinSome(sim.all()[1-m.index])
				sim.comeToRest()
				sim.checker.setBound("a reinstall", bounded(7)(sim))
				sim.checker.waive(sim.awaitRepair(fault{name: "reboot"}, n))
				boot := reboot(sim, n, 0)
				n.wipe()
				n.listsItself.Store(true)
				time.Sleep(sim.length())
				boot()
				sim.awaitHealthy()
				if sim.lossesSeen.Load() > 0 {
					sim.checker.fail("a warning has named a loss")
				}
			})
		})
	}
}
