package sim

import (
	"testing"
	"time"

	"earshot/raftstore/cluster"
)

// macChanges is a bond that takes the MAC of another card, say. Until a node's state has that MAC, the frames that it
// relays to this node are lost, and so are its beacons.
func macChanges(sim *simCluster, n *node, _ time.Duration) func() {
	for k := range mostNodes {
		if k != n.i {
			sim.separateUntilMACIsKnown(n, k)
		}
	}
	sim.fabric.change(func() { sim.fabric.kernels[n.i].cards++ })
	n.kernel.mu.Lock()
	changed := n.kernel.watcher
	n.kernel.mu.Unlock()
	if changed != nil {
		changed()
	}
	return func() {}
}

// separateUntilMACIsKnown counts a fault between a node and machine k, until both have its MAC. No third node matters.
func (sim *simCluster) separateUntilMACIsKnown(n *node, k int) {
	unknown := func(by int) {
		sim.spoilRelay(n, by)
		sim.lan.change(func(lan *clientLAN) { lan.newMACs[n.i][k] += by })
	}
	unknown(1)
	sim.timers.Go(func() {
		defer unknown(-1)
		for wait(sim.timing.Lease, sim.ended) == nil {
			if other := sim.machine(k); sim.knowsMAC(n, n) && (other == nil || sim.knowsMAC(other, n)) {
				return
			}
		}
	})
}

// knowsMAC reports whether the newest state that a node has read has the MAC of n.
func (sim *simCluster) knowsMAC(reader, n *node) bool {
	st := sim.views.newestOf(reader)
	return st != nil && st.Nodes[n.name].MACs["192.0.2.20"] == sim.fabric.macOf(n).String()
}

// The test itself opens the leader's buckets on the kernel of a follower, as if that claimed. One follower is off.
func TestANewMACExcusesAnOverlapOnlyUntilBothNodesKnowIt(t *testing.T) {
	const lease = 300 * time.Millisecond
	for name, c := range map[string]struct {
		after       time.Duration
		claimantOff bool // it is the follower that is off, and so lacks the MAC
		want        string
	}{
		"at once":               {after: 0},
		"both know it":          {after: 10 * lease, want: "I1"},
		"the claimant lacks it": {after: 10 * lease, claimantOff: true},
	} {
		s := setting{nodes: 3, lease: lease, unicast: true, noClients: true, quorumLoss: cluster.QuorumLossSurvive, lastNode: true}
		o := bubble(t, s, func(sim *simCluster) {
			sim.startCluster()
			leader, claimant, off := sim.leader(), sim.followers()[0], sim.followers()[1]
			if c.claimantOff {
				claimant = off
			}
			reboot(sim, off, 0)
			time.Sleep(10 * lease)
			sim.lan.change(func(lan *clientLAN) { lan.survive = true })
			macChanges(sim, leader, 0)
			time.Sleep(c.after)
			buckets := sim.checker.mask(leader.i)
			sim.checker.update(claimant.i, func(o *opening) {
				o.mask, o.until, o.claims = buckets, time.Now().Add(lease), true
			})
		})
		assertViolation(t, name, o, c.want)
	}
}
