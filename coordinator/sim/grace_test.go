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
func withConnections(t *testing.T, play func(w *world, victim *node)) {
	t.Helper()
	for _, s := range []setting{{nodes: 2, quorumLoss: cluster.QuorumLossSurvive}, {nodes: 3}} {
		for _, leads := range []bool{true, false} {
			t.Run(fmt.Sprintf("%d nodes, leader %v", s.nodes, leads), func(t *testing.T) {
				s.lease = 300 * time.Millisecond
				bubble(t, s, func(w *world) {
					if w.drain = 3 * w.grace; !w.startCluster() {
						return
					}
					time.Sleep(12 * s.lease)
					w.connect(hashmode.Range(0, webBuckets-1), time.Hour)
					play(w, map[bool]*node{true: w.leader(), false: w.followers()[0]}[leads])
				}).report(t)
			})
		}
	}
}

// connections counts those that a node's kernel has, and those of them that some node has cut.
func (w *world) connections(n *node) (all, cut int) {
	w.traffic.mu.Lock()
	defer w.traffic.mu.Unlock()
	for _, f := range w.traffic.table(n).flows {
		if all++; f.lost {
			cut++
		}
	}
	return all, cut
}

func (w *world) wantConnections(n *node, all, cut int) {
	if a, c := w.connections(n); a != all || c != cut {
		w.checker.fail("%s has %d connections, %d of them cut; want %d and %d", n.name, a, c, all, cut)
	}
}

func TestAHiccupCostsNoConnectionAndNoBucketG1G5(t *testing.T) {
	withConnections(t, func(w *world, n *node) {
		had := w.owned(n)
		for _, length := range testenv.Repeats(5*time.Second, time.Second) {
			for _, hiccup := range []func(*world, *node, time.Duration) func(){stop, kill, noCarrier} {
				repair := hiccup(w, n, length)
				time.Sleep(length)
				repair()
				time.Sleep(2 * time.Second)
				w.within(time.Minute, "the node has its own buckets again", func() bool { return w.owned(n).Equal(had) })
				w.wantConnections(n, had.Len(), 0)
			}
		}
	})
}

func TestALateNodeDropsItsConnectionsG3G4(t *testing.T) {
	withConnections(t, func(w *world, n *node) {
		had := w.owned(n).Len()
		thaw := stop(w, n, 0)
		time.Sleep(w.grace / 2)
		if len(w.all()) > 2 {
			handOver(w, w.leader(), 0) // it must not start the grace again
		}
		time.Sleep(w.grace / 2)
		w.wantConnections(n, had, 0)
		time.Sleep(time.Second)
		w.wantConnections(n, had, had)
		thaw()
		w.settle("a long pause", time.Minute)
		w.wantConnections(n, 0, 0)
	})
}

func TestBeaconsRenewTheGraceUpToTheDrainTimeG3(t *testing.T) {
	withConnections(t, func(w *world, n *node) {
		if len(w.all()) == 2 {
			n = w.followers()[0] // the voter needs no peer
		}
		had := w.owned(n).Len()
		defer cutOff(w, n, 0)()
		time.Sleep(w.drain)
		w.wantConnections(n, had, 0)
		time.Sleep(2 * time.Second)
		w.wantConnections(n, had, had)
	})
}

func TestADeafNodesBeaconsRenewNoGraceG3(t *testing.T) {
	withConnections(t, func(w *world, n *node) {
		had := w.owned(n).Len()
		defer cutOff(w, n, 0)()
		defer getsNothing(w, n, 0)()
		time.Sleep(w.grace)
		w.wantConnections(n, had, 0)
		time.Sleep(2 * time.Second)
		w.wantConnections(n, had, had)
	})
}

func TestANodeThatDropsAllInputRenewsNoGraceG3(t *testing.T) {
	withConnections(t, func(w *world, n *node) {
		had := w.owned(n).Len()
		defer dropInput(w, n, 0)()
		time.Sleep(w.grace + 10*time.Second)
		w.wantConnections(n, had, 0)
		time.Sleep(2 * time.Second)
		w.wantConnections(n, had, had)
	})
}

// With fence, the voter has no other reason to send beacons.
func TestANodeWithoutTCPOutlastsHiccupsG3(t *testing.T) {
	bubble(t, setting{nodes: 2, lease: 300 * time.Millisecond}, func(w *world) {
		w.drain = time.Hour
		if !w.startCluster() {
			return
		}
		time.Sleep(12 * w.timing.Lease)
		w.connect(hashmode.Range(0, webBuckets-1), time.Hour)
		voter, other := w.leader(), w.followers()[0]
		had := w.owned(other).Len()
		defer cutOff(w, other, 0)()
		time.Sleep(2 * w.grace)
		w.after(w.grace/2, getsNothing(w, other, 0))
		time.Sleep(2 * w.grace)
		w.after(2*w.grace, stop(w, voter, 0))
		time.Sleep(4 * w.grace)
		w.wantConnections(other, had, 0)
		defer getsNothing(w, other, 0)()
		time.Sleep(w.grace + time.Second)
		w.wantConnections(other, had, had)
	}).report(t)
}

// Both nodes serve all buckets in a partition, and the claimant yields.
func TestAClaimantDrainsWhatItHasAcceptedG6(t *testing.T) {
	once(t, 2, func(w *world) {
		voter, other := w.leader(), w.followers()[0]
		foreign, heal := w.owned(voter), cableCut(w, other, 0)
		time.Sleep(2 * time.Second)
		for b := range foreign.All() {
			w.traffic.mu.Lock()
			p := w.traffic.syn("web", b)
			w.traffic.mu.Unlock()
			p.life = 20 * time.Second
			w.traffic.send(p, voter)
		}
		time.Sleep(w.timing.Lease)
		heal()
		time.Sleep(2 * w.grace)
		w.wantConnections(other, foreign.Len(), 0)
	})
}
