package sim

import (
	"fmt"
	"testing"
	"time"

	"earshot/hashmode"
	"earshot/internal/devtools/testenv"
	"earshot/raftstore/cluster"
)

// withConnections plays a script on two and three nodes, for the leader and another node. Each bucket has a long connection.
func withConnections(t *testing.T, play func(sim *simCluster, victim *node)) {
	t.Helper()
	for _, s := range []setting{{nodes: 2, quorumLoss: cluster.QuorumLossSurvive}, {nodes: 3}} {
		for _, leads := range []bool{true, false} {
			t.Run(fmt.Sprintf("%d nodes, leader %v", s.nodes, leads), func(t *testing.T) {
				s.lease = 300 * time.Millisecond
				bubble(t, s, func(sim *simCluster) {
					if sim.drain = 3 * sim.grace; !sim.startCluster() {
						return
					}
					time.Sleep(12 * s.lease)
					sim.connect(hashmode.Range(0, webBuckets-1), time.Hour)
					play(sim, map[bool]*node{true: sim.leader(), false: sim.followers()[0]}[leads])
				}).report(t)
			})
		}
	}
}

// connections counts those that a node's kernel has, and those of them that some node has cut.
func (sim *simCluster) connections(n *node) (all, cut int) {
	sim.traffic.mu.Lock()
	defer sim.traffic.mu.Unlock()
	for _, f := range sim.traffic.table(n).flows {
		if all++; f.lost {
			cut++
		}
	}
	return all, cut
}

func (sim *simCluster) assertConnections(n *node, all, cut int) {
	if a, c := sim.connections(n); a != all || c != cut {
		sim.checker.fail("%s has %d connections, %d of them cut; want %d and %d", n.name, a, c, all, cut)
	}
}

func TestAHiccupCostsNoConnectionAndNoBucketG1G5(t *testing.T) {
	withConnections(t, func(sim *simCluster, n *node) {
		had := sim.owned(n)
		for _, length := range testenv.Repeats(5*time.Second, time.Second) {
			for _, hiccup := range []func(*simCluster, *node, time.Duration) func(){stop, kill, noCarrier} {
				repair := hiccup(sim, n, length)
				time.Sleep(length)
				repair()
				time.Sleep(2 * time.Second)
				sim.within(time.Minute, "the node has its own buckets again", func() bool { return sim.owned(n).Equal(had) })
				sim.assertConnections(n, had.Len(), 0)
			}
		}
	})
}

func TestALateNodeDropsItsConnectionsG3G4(t *testing.T) {
	withConnections(t, func(sim *simCluster, n *node) {
		had := sim.owned(n).Len()
		thaw := stop(sim, n, 0)
		time.Sleep(sim.grace / 2)
		if len(sim.all()) > 2 {
			handOver(sim, sim.leader(), 0) // it must not start the grace again
		}
		time.Sleep(sim.grace / 2)
		sim.assertConnections(n, had, 0)
		time.Sleep(time.Second)
		sim.assertConnections(n, had, had)
		thaw()
		sim.settle("a long pause", time.Minute)
		sim.assertConnections(n, 0, 0)
	})
}

func TestBeaconsRenewTheGraceUpToTheDrainTimeG3(t *testing.T) {
	withConnections(t, func(sim *simCluster, n *node) {
		if len(sim.all()) == 2 {
			n = sim.followers()[0] // the voter needs no peer
		}
		had := sim.owned(n).Len()
		defer cutOff(sim, n, 0)()
		time.Sleep(sim.drain)
		sim.assertConnections(n, had, 0)
		time.Sleep(2 * time.Second)
		sim.assertConnections(n, had, had)
	})
}

func TestADeafNodesBeaconsRenewNoGraceG3(t *testing.T) {
	withConnections(t, func(sim *simCluster, n *node) {
		had := sim.owned(n).Len()
		defer cutOff(sim, n, 0)()
		defer getsNothing(sim, n, 0)()
		time.Sleep(sim.grace)
		sim.assertConnections(n, had, 0)
		time.Sleep(2 * time.Second)
		sim.assertConnections(n, had, had)
	})
}

func TestANodeThatDropsAllInputRenewsNoGraceG3(t *testing.T) {
	withConnections(t, func(sim *simCluster, n *node) {
		had := sim.owned(n).Len()
		defer dropInput(sim, n, 0)()
		time.Sleep(sim.grace + 10*time.Second)
		sim.assertConnections(n, had, 0)
		time.Sleep(2 * time.Second)
		sim.assertConnections(n, had, had)
	})
}

// With fence, the voter has no other reason to send beacons.
func TestANodeWithoutTCPOutlastsHiccupsG3(t *testing.T) {
	bubble(t, setting{nodes: 2, lease: 300 * time.Millisecond}, func(sim *simCluster) {
		sim.drain = time.Hour
		if !sim.startCluster() {
			return
		}
		time.Sleep(12 * sim.timing.Lease)
		sim.connect(hashmode.Range(0, webBuckets-1), time.Hour)
		voter, other := sim.leader(), sim.followers()[0]
		had := sim.owned(other).Len()
		defer cutOff(sim, other, 0)()
		time.Sleep(2 * sim.grace)
		sim.after(sim.grace/2, getsNothing(sim, other, 0))
		time.Sleep(2 * sim.grace)
		sim.after(2*sim.grace, stop(sim, voter, 0))
		time.Sleep(4 * sim.grace)
		sim.assertConnections(other, had, 0)
		defer getsNothing(sim, other, 0)()
		time.Sleep(sim.grace + time.Second)
		sim.assertConnections(other, had, had)
	}).report(t)
}

// Both nodes serve all buckets in a partition, and the claimant yields.
func TestAClaimantDrainsWhatItHasAcceptedG6(t *testing.T) {
	once(t, 2, func(sim *simCluster) {
		voter, other := sim.leader(), sim.followers()[0]
		foreign, heal := sim.owned(voter), cableCut(sim, other, 0)
		time.Sleep(2 * time.Second)
		for b := range foreign.All() {
			sim.traffic.mu.Lock()
			p := sim.traffic.syn("web", b)
			sim.traffic.mu.Unlock()
			p.life = 20 * time.Second
			sim.traffic.send(p, voter)
		}
		time.Sleep(sim.timing.Lease)
		heal()
		time.Sleep(2 * sim.grace)
		sim.assertConnections(other, foreign.Len(), 0)
	})
}
