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
func (w *world) shrink() (voter, other, off *node, ok bool) {
	off = w.followers()[0]
	w.checker.expect("out and off", bounded(4)(w))
	if w.setOut(off, true); !w.drained(off) {
		return nil, nil, nil, false
	}
	reboot(w, off, 0)
	time.Sleep(5 * time.Second)
	voter = w.leader()
	if voter == nil {
		w.checker.fail("no leader")
		return nil, nil, nil, false
	}
	s := w.statusOf(voter)
	secondVote := slices.ContainsFunc(s.Nodes, func(n api.NodeStatus) bool { return n.Voter && n.Name != voter.name })
	needsVote := slices.ContainsFunc(s.Services, func(v api.ServiceStatus) bool { return !v.ServedAlone })
	warns := w.hasWarning("will not fail over if " + voter.name + " fails")
	if secondVote || warns != needsVote {
		w.checker.fail("with the only vote: %+v, %q", s.Nodes, s.Warnings)
		return nil, nil, nil, false
	}
	return voter, w.all()[3-voter.i-off.i], off, true
}

// The node without a vote loses its disk and joins anew. Then the one that is off is forgotten, and joins anew, too.
func TestAShrunkClusterLosesDisksWithoutAVote(t *testing.T) {
	once(t, 3, func(w *world) {
		voter, other, off, ok := w.shrink()
		if !ok {
			return
		}
		w.checker.expect("a disk is lost", bounded(4)(w))
		reboot(w, other, 0)
		other.wipe()
		other.start()
		w.servedWithin(20 * time.Second)
		if w.checker.mask(other.i) == 0 {
			w.checker.fail("%s serves nobody with its new disk", other.name)
		}
		w.operator.forgetting[off.name] = true
		if !w.operator.forgetOnce(voter, off) {
			w.checker.fail("%s is not forgotten", off.name)
		}
		off.wipe()
		off.start()
	})
}

// The only vote is lost with its disk. Nobody serves until `earshot recover`, or until the disk is back. The
// empty disk never founds a second cluster, which would lack the acknowledged commands.
func TestAShrunkClusterLosesTheDiskWithTheVote(t *testing.T) {
	once(t, 3, func(w *world) {
		voter, _, off, ok := w.shrink()
		if !ok {
			return
		}
		w.checker.expect("the only vote is lost", 0)
		reboot(w, voter, 0)
		lost := voter.disk.on
		voter.wipe()
		voter.start()
		off.start()
		time.Sleep(30 * time.Second)
		if gaps := w.checker.findGaps(); gaps != everything || w.leader() != nil {
			w.checker.fail("without a vote, a node leads or opens %x", everything&^gaps)
		}
		voter.kill()
		voter.disk.set(func(d *disk) { d.on = lost })
		voter.start()
	})
}

// `earshot forget` times out while the disks are full, and its entry never reaches the log. That must not lock the name out.
func TestAForgetThatTimesOutLocksNobodyOutP4(t *testing.T) {
	testenv.Smoke(t)
	once(t, 3, func(w *world) {
		leader, n := w.leader(), w.followers()[0]
		w.checker.expect("a node is replaced", 0)
		n.kill()
		time.Sleep(8 * w.timing.Lease)
		repair := spoil(w.all(), fullDisk)
		w.setOut(leader, false) // changes nothing, and keeps Raft waiting for the disk
		w.operator.forgetting[n.name] = true
		if w.operator.forgetOnce(leader, n) {
			w.checker.fail("%s was forgotten on full disks", n.name)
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
	for _, m := range testenv.Repeats(member{2, 0}, member{3, 0}, member{2, 1}, member{3, 1}) {
		t.Run(m.String(), func(t *testing.T) {
			surviving(t, setting{nodes: m.nodes, clients: true, one: true}, func(w *world) {
				n := w.all()[m.i]
				w.pinSome(w.all()[1-m.i])
				w.comeToRest()
				w.checker.expect("a reinstall", bounded(7)(w))
				w.checker.waive(w.awaitRepair(fault{name: "reboot"}, n))
				boot := reboot(w, n, 0)
				n.wipe()
				n.listsItself.Store(true)
				time.Sleep(w.length())
				boot()
				w.awaitHealthy()
				if w.lossesSeen.Load() > 0 {
					w.checker.fail("a warning has named a loss")
				}
			})
		})
	}
}
