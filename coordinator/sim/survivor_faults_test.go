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
func unplug(w *world, n *node, length time.Duration) func() {
	repair := cableCut(w, n, length)
	set := func(by int) {
		w.air.change(func(a *air) { a.unplugged[n.i] += by })
		n.kernel.setNoCarrier(w.air.isUnplugged(n))
	}
	set(1)
	return func() {
		set(-1)
		repair()
	}
}

func (a *air) isUnplugged(n *node) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.unplugged[n.i] > 0
}

// stopUntilTheClaim lets a stopped agent go on just after the other node has begun to serve, when it can
// do the most harm.
func stopUntilTheClaim(w *world, n *node, length time.Duration) func() {
	thaw, other := stop(w, n, length), w.all()[1-n.i]
	w.timers.Go(func() {
		defer thaw()
		for end, before := time.Now().Add(length), true; time.Now().Before(end); time.Sleep(time.Millisecond) {
			serves := w.serves(other) != 0
			if serves && !before {
				break
			}
			before = serves
		}
		time.Sleep(w.random.upTo(w.timing.Renew))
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
func (w *world) serves(n *node) uint64 {
	if w.checker.leaseLeft(n.i) == 0 {
		return 0
	}
	return w.checker.mask(n.i)
}

// splitBrain are the buckets that both of two nodes serve.
func (w *world) splitBrain() uint64 { return w.serves(w.all()[0]) & w.serves(w.all()[1]) }

// judgeHealing demands that the first beacon ends a split brain. The checker looks only when a kernel changes.
func (w *world) judgeHealing() {
	away := (*node).isAway // one that ends sends no beacon
	for began := time.Now(); time.Since(began) < w.timing.Lease && !slices.ContainsFunc(w.all(), away); time.Sleep(time.Millisecond) {
		w.air.mu.Lock()
		broken, whole := w.air.broken(), protocol.Latest(w.air.healed, w.air.lost)
		w.air.mu.Unlock()
		if both := w.splitBrain(); both != 0 && !broken && time.Since(whole) > w.nextBeacon() {
			w.checker.fail("I1: both nodes serve %x, %v after the network has healed", both, time.Since(whole))
		}
	}
}

// Quick faults of two nodes, a few at a time. After each series one node loses its power, and meets
// another fault when it comes back.
func TestTwoNodesUnderQuickFaults(t *testing.T) {
	names := []string{"kill", "power lost", "stop", "stop until the claim", "cable cut", "cut off", "restart", "beacons lost", "cables out"}
	for _, seed := range testenv.Repeats[uint64](2, 4) {
		s := setting{seed: seed, nodes: 2, lease: 300 * time.Millisecond, quorumLoss: cluster.QuorumLossSurvive, debug: option[bool]("debug")}
		o := bubble(t, s, func(w *world) {
			kinds := slices.DeleteFunc(w.faultKinds(), func(f fault) bool { return !slices.Contains(names, f.name) })
			kinds = append(kinds, fault{name: "slow machine", do: func(w *world, n *node, _ time.Duration) func() {
				return slowMachine(n, w.faultRandom.upTo(w.timing.Lease))
			}})
			for round, ok := 0, w.startCluster(); ok && round < 20; round++ {
				w.checker.expect("quick faults", 0)
				for range 1 + w.faultRandom.below(5) {
					w.begin(kinds[w.faultRandom.below(len(kinds))], w.all()[w.faultRandom.below(2)], w.faultRandom.upTo(6*w.timing.Lease))
					time.Sleep(w.faultRandom.upTo(4 * w.timing.Lease))
				}
				time.Sleep(7 * w.timing.Lease) // all of them have ended
				ok = w.shareEvenly() && w.outlive(w.all()[w.faultRandom.below(2)])
			}
		})
		if o.violation != "" {
			t.Fatalf("%s\n%s\n%s", o.violation, o.story, o.violation)
		}
	}
}

// shareEvenly waits until each of two nodes serves its half, or the status says that one is too slow.
func (w *world) shareEvenly() bool {
	a, b := w.all()[0], w.all()[1]
	half := func(n *node) bool { return setOf("web", w.serves(n)).Len() == webBuckets/2 && !n.kernel.answersAll() }
	rests := func(slow, other *node) bool {
		return slow.kernel.isSlow() && w.serves(other) == everything && !other.kernel.answersAll() && w.tooSlow(slow)
	}
	for end := time.Now().Add(40 * time.Second); w.checker.ok(); time.Sleep(w.timing.Lease / 4) {
		if half(a) && half(b) && w.checker.findGaps() == 0 || rests(a, b) || rests(b, a) {
			return true
		}
		if time.Now().After(end) {
			w.checker.fail("not at rest: the nodes serve %x and %x", w.serves(a), w.serves(b))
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
func (w *world) outlive(n *node) bool {
	time.Sleep(12 * w.timing.Lease) // a leader that has just started declares nobody dead
	w.checker.expect("a node loses power", w.survived())
	w.log.fault("%s loses power", n.name)
	start := reboot(w, n, 0)
	w.servedWithin(w.survived())
	time.Sleep(w.faultRandom.upTo(6 * w.timing.Lease))
	w.checker.expect("it comes back", 0)
	switch w.faultRandom.below(3) {
	case 0:
		w.log.fault("it comes back, and the other one stands still")
		stopUntilTheClaim(w, w.all()[1-n.i], 12*w.timing.Lease)
	case 1:
		takes := w.faultRandom.upTo(w.timing.Lease)
		w.log.fault("it comes back, and takes %v for a map", takes)
		defer slowMachine(n, takes)()
	}
	start()
	return w.shareEvenly()
}
