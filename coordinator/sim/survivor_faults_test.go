package sim

import (
	"errors"
	"slices"
	"testing"
	"time"

	"earshot/coordinator/protocol"
	"earshot/internal/devtools/testenv"
	"earshot/raftstore/cluster"
)

var errNoCarrier = errors.New("no carrier")

// unplug pulls a node's cables. No client reaches it, and it knows that its beacons do not leave.
func unplug(sim *simCluster, n *node, length time.Duration) func() {
	repair := cableCut(sim, n, length)
	set := func(by int) {
		sim.lan.change(func(lan *clientLAN) { lan.unplugged[n.i] += by })
		n.kernel.setNoCarrier(sim.lan.isUnplugged(n))
	}
	set(1)
	return func() {
		set(-1)
		repair()
	}
}

func (lan *clientLAN) isUnplugged(n *node) bool {
	lan.mu.Lock()
	defer lan.mu.Unlock()
	return lan.unplugged[n.i] > 0
}

// stopUntilTheClaim lets a stopped agent go on just after the other node has begun to serve, when it can
// do the most harm.
func stopUntilTheClaim(sim *simCluster, n *node, length time.Duration) func() {
	thaw, other := stop(sim, n, length), sim.all()[1-n.i]
	sim.timers.Go(func() {
		defer thaw()
		for end, before := time.Now().Add(length), true; time.Now().Before(end); time.Sleep(time.Millisecond) {
			serves := sim.serves(other) != 0
			if serves && !before {
				break
			}
			before = serves
		}
		time.Sleep(sim.random.upTo(sim.timing.Renew))
	})
	return func() {}
}

// slowMachine takes so long for a map, and a quarter of that for a write to its disk.
func slowMachine(n *node, takes time.Duration) (repair func()) {
	n.kernel.takeTime(takes)
	disk := slowDisk(max(takes/4, time.Millisecond))(n.disk)
	return func() {
		n.kernel.takeTime(0)
		disk()
	}
}

// serves are the buckets in which a node's kernel accepts new flows now.
func (sim *simCluster) serves(n *node) uint64 {
	if sim.checker.leaseLeft(n.i) == 0 {
		return 0
	}
	return sim.checker.mask(n.i)
}

// splitBrain are the buckets that both of two nodes serve.
func (sim *simCluster) splitBrain() uint64 {
	return sim.serves(sim.all()[0]) & sim.serves(sim.all()[1])
}

// judgeHealing demands that the first beacon ends a split brain. The checker looks only when a kernel changes.
func (sim *simCluster) judgeHealing() {
	away := (*node).isAway // one that ends sends no beacon
	for began := time.Now(); time.Since(began) < sim.timing.Lease && !slices.ContainsFunc(sim.all(), away); time.Sleep(time.Millisecond) {
		sim.lan.mu.Lock()
		broken, whole := sim.lan.broken(), protocol.Latest(sim.lan.healed, sim.lan.lost)
		sim.lan.mu.Unlock()
		both := sim.splitBrain()
		if both != 0 && !broken && time.Since(whole) > sim.nextBeacon() && !sim.excusesOverlapOfTwo(both) {
			sim.checker.fail("I1: both nodes serve %x, %v after the network has healed", both, time.Since(whole))
		}
	}
}

// Quick faults of two nodes, a few at a time. After each series one node loses its power, and meets
// another fault when it comes back.
func TestTwoNodesUnderQuickFaults(t *testing.T) {
	names := []string{"kill", "power lost", "stop", "stop until the claim", "cable cut", "cut off", "restart", "beacons lost", "cables out"}
	for _, seed := range testenv.Repeats[uint64](2, 4) {
		s := setting{seed: seed, nodes: 2, lease: 300 * time.Millisecond, quorumLoss: cluster.QuorumLossSurvive, debug: option[bool]("debug")}
		o := bubble(t, s, func(sim *simCluster) {
			kinds := slices.DeleteFunc(sim.faultKinds(), func(f fault) bool { return !slices.Contains(names, f.name) })
			kinds = append(kinds, fault{name: "slow machine", do: func(sim *simCluster, n *node, _ time.Duration) func() {
				return slowMachine(n, sim.faultRandom.upTo(sim.timing.Lease))
			}})
			for round, ok := 0, sim.startCluster(); ok && round < 20; round++ {
				sim.checker.setBound("quick faults", 0)
				for range 1 + sim.faultRandom.below(5) {
					sim.begin(kinds[sim.faultRandom.below(len(kinds))], sim.all()[sim.faultRandom.below(2)], sim.faultRandom.upTo(6*sim.timing.Lease))
					time.Sleep(sim.faultRandom.upTo(4 * sim.timing.Lease))
				}
				time.Sleep(7 * sim.timing.Lease) // all of them have ended
				ok = sim.shareEvenly() && sim.outlive(sim.all()[sim.faultRandom.below(2)])
			}
		})
		if o.violation != "" {
			t.Fatalf("%s\n%s\n%s", o.violation, o.story, o.violation)
		}
	}
}

// shareEvenly waits until each of two nodes serves its half, or the status says that one is too slow.
func (sim *simCluster) shareEvenly() bool {
	a, b := sim.all()[0], sim.all()[1]
	half := func(n *node) bool { return setOf("web", sim.serves(n)).Len() == webBuckets/2 && !n.kernel.answersAll() }
	rests := func(slow, other *node) bool {
		return slow.kernel.isSlow() && sim.serves(other) == everything && !other.kernel.answersAll() && sim.tooSlow(slow)
	}
	for end := time.Now().Add(40 * time.Second); sim.checker.ok(); time.Sleep(sim.timing.Lease / 4) {
		if half(a) && half(b) && sim.checker.findGaps() == 0 || rests(a, b) || rests(b, a) {
			return true
		}
		if time.Now().After(end) {
			sim.checker.fail("not at rest: the nodes serve %x and %x", sim.serves(a), sim.serves(b))
		}
	}
	return false
}

func (k *kernel) isSlow() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.slow > 0
}

// outlive has a node lose its power and come back.
func (sim *simCluster) outlive(n *node) bool {
	time.Sleep(12 * sim.timing.Lease) // a leader that has just started declares nobody dead
	sim.checker.setBound("a node loses power", sim.survived())
	sim.log.fault("%s loses power", n.name)
	start := reboot(sim, n, 0)
	sim.servedWithin(sim.survived())
	time.Sleep(sim.faultRandom.upTo(6 * sim.timing.Lease))
	sim.checker.setBound("it comes back", 0)
	switch sim.faultRandom.below(3) {
	case 0:
		sim.log.fault("it comes back, and the other one stands still")
		stopUntilTheClaim(sim, sim.all()[1-n.i], 12*sim.timing.Lease)
	case 1:
		takes := sim.faultRandom.upTo(sim.timing.Lease)
		sim.log.fault("it comes back, and takes %v for a map", takes)
		defer slowMachine(n, takes)()
	}
	start()
	return sim.shareEvenly()
}
