package sim

import (
	"slices"
	"testing"
	"time"

	"earshot/coordinator/api"
	"earshot/hashmode"
	"earshot/internal/devtools/testenv"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// noFailure demands that the leader's status calls no node failed, and has none on probation.
func (w *world) noFailure() {
	leader := w.leader()
	if leader == nil {
		return
	}
	s, _ := w.status(leader)
	for _, n := range s.Nodes {
		if n.State == api.StateFailed || n.Losses > 0 || n.HeldUntil != "" || len(n.Problems) > 0 {
			w.checker.fail("a planned absence counts as a failure: %+v", n)
		}
	}
}

// watchAbsence lets some time go by, in which that must hold.
func (w *world) watchAbsence(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end) && w.checker.ok(); time.Sleep(w.timing.Lease / 5) {
		w.noFailure()
		w.checker.findGaps()
	}
}

// isStopped demands that the status has the node as stopped, and warns of that.
func (w *world) isStopped(n *node) {
	s, _ := w.status(w.leader())
	if i := slices.IndexFunc(s.Nodes, func(s api.NodeStatus) bool { return s.Name == n.name }); i < 0 || s.Nodes[i].State != api.StateStopped || healthy(s) {
		w.checker.fail("%s is off, and the status has %+v, %q", n.name, s.Nodes, s.Warnings)
	}
}

// cleanRecords demands that the log has no failure of any node.
func (w *world) cleanRecords() {
	for _, n := range w.leader().running().store.State().Nodes {
		if n.OnProbation || len(n.Failures) > 0 {
			w.checker.fail("%s has failures %v, on probation: %v", n.Name, n.Failures, n.OnProbation)
		}
	}
}

// moveGap is how long a bucket queues its new flows in a planned move.
func (w *world) moveGap() time.Duration { return w.timing.Lease/2 + w.timing.AskNewBuckets }

// Each node reboots, and then each agent is stopped for longer than the restart lease.
func TestAPlannedAbsenceIsNoFailureP35(t *testing.T) {
	onAllSites(t, func(w *world) {
		for _, way := range []struct {
			name string
			end  func(*node)
			away time.Duration
		}{
			{"reboot", (*node).shutDown, 3 * w.timing.Lease},
			{"stop", (*node).halt, w.timing.RestartLease + 5*w.timing.Lease},
		} {
			for _, n := range []*node{w.leader(), w.all()[len(w.all())-1]} {
				w.checker.expect(way.name, w.moveGap())
				w.log.fault("%s of %s", way.name, n.name)
				way.end(n)
				if w.watchAbsence(way.away); !w.checker.ok() {
					return
				}
				w.isStopped(n)
				n.start()
				if w.watchAbsence(4 * w.timing.Lease); !w.settle(way.name, time.Minute) {
					return
				}
				w.cleanRecords()
			}
		}
	})
}

// The same as a restart on all nodes, but by systemctl stop and start. Buckets move, and no connection breaks.
func TestStopAndStartOnAllNodesCostNothing(t *testing.T) {
	onAllSites(t, func(w *world) { w.allGoUnnoticed(w.moveGap(), (*node).halt) })
}

// Both nodes were shut down in order, and either boots alone. Its connections go on when the other one follows.
func TestEitherOfTwoServesAloneAfterAShutdown(t *testing.T) {
	twoSurvive(t, func(w *world) {
		for i := range 2 {
			w.checker.expect("both shut down", 0)
			first, last := w.leader(), w.followers()[0]
			first.shutDown()
			time.Sleep(10 * w.timing.Lease)
			last.shutDown()
			alone, other := []*node{first, last}[i], []*node{last, first}[i]
			alone.start()
			time.Sleep(2 * time.Second)
			if gaps := w.checker.findGaps(); gaps != 0 {
				w.checker.fail("%s is back alone, and nobody opens %x", alone.name, gaps)
			}
			w.checker.expect("the other one boots", w.moveGap())
			other.start()
			time.Sleep(12 * w.timing.Lease)
			w.settle("both are back", time.Minute)
		}
	})
}

// datagrams sends the first datagram of a new flow in each of some buckets. The result reports how many no server got.
func (w *world) datagrams(buckets hashmode.Set) (lost func() int) {
	v := w.traffic
	var serials []int
	for b := range buckets.All() {
		v.mu.Lock()
		p := v.syn("web", b)
		p.flow.Protocol, p.serial = spec.UDP, v.sent
		v.mu.Unlock()
		serials = append(serials, p.serial)
		v.send(p, nil)
	}
	return func() (lost int) {
		v.mu.Lock()
		defer v.mu.Unlock()
		for _, serial := range serials {
			if _, got := v.servers.datagrams[serial]; !got {
				lost++
			}
		}
		return lost
	}
}

// The agent of a node with draining buckets is away. The new owners serve new UDP flows, and leave it the old ones.
func TestNewFlowsNeedNoAgentOfTheFormerOwnerP34(t *testing.T) {
	testenv.Smoke(t)
	for name, end := range map[string]func(*world, *node){
		"stop": func(_ *world, n *node) { n.halt() },
		"restart in a drain": func(w *world, n *node) {
			w.takeOut(n)
			time.Sleep(2 * w.timing.Lease)
			n.stop()
		},
	} {
		t.Run(name, func(t *testing.T) {
			withServers(t, unchanged, func(w *world) {
				n := w.all()[w.seed%3]
				own := w.owned(n)
				left := w.stream(own)
				end(w, n)
				lost := w.datagrams(own)
				time.Sleep(2 * time.Second)
				if lost() > 0 || left(n) || w.draining(n).Len() != own.Len() {
					w.checker.fail("P34: %d new flows are lost; the old ones have moved: %v; it drains %v of %v", lost(), left(n), w.draining(n), own)
				}
			})
		})
	}
}

// A stop is no failed check and no drain: whatever a service does then, its flows outlast a stop and a start.
func TestAStopCutsNoFlow(t *testing.T) {
	for _, onFail := range []string{cluster.OnFailCut, cluster.OnFailMoveUDP} {
		withServers(t, func(d *cluster.Definition) { d.OnFail, d.Drain = onFail, 0 }, func(w *world) {
			n := w.all()[w.seed%3]
			own := w.owned(n)
			w.connect(own, 20*time.Second)
			w.stream(own)
			w.drain = time.Hour // the checker excuses no cut
			n.halt()
			time.Sleep(2 * time.Second)
			n.start()
			time.Sleep(5 * time.Second)
			v := w.traffic
			v.mu.Lock()
			defer v.mu.Unlock()
			for serial, d := range v.servers.datagrams {
				if d.node != n {
					w.checker.fail("on_fail %s: datagram %d went to %s", onFail, serial, d.node.name)
				}
			}
		})
	}
}

// While all agents are stopped, their kernels serve. None may take that for a service that nobody can serve.
func TestStoppedNodesRefuseNobody(t *testing.T) {
	withServers(t, func(d *cluster.Definition) { d.Fallback = cluster.FallbackRefuse }, func(w *world) {
		w.timers.Go(func() {
			for wait(5*time.Millisecond, w.ended) == nil {
				w.traffic.mu.Lock()
				for _, t := range w.traffic.tables {
					if t.sets["web"].Refuse {
						w.checker.fail("a kernel refuses clients")
					}
				}
				w.traffic.mu.Unlock()
			}
		})
		w.allGo(5*time.Millisecond, time.Second, (*node).halt)
		w.allGo(2*time.Second, 3*time.Second, (*node).halt)
		w.settle("all are back", time.Minute)
	})
}

// planned is a fault that ends a node in order, and starts it again after some time.
func planned(end func(*node)) func(*world, *node, time.Duration) func() {
	return func(w *world, n *node, length time.Duration) func() {
		w.active.Add(1)
		w.timers.Go(func() {
			end(n)
			w.after(length, func() {
				n.start()
				w.endFault()
			})
		})
		return func() {}
	}
}

// A shutdown begins while the cluster has no leader. Its requests get their time, whenever the leader is back.
func TestAShutdownWithoutAQuorumWaitsForRequests(t *testing.T) {
	const request = 5 * time.Second
	for _, outage := range []time.Duration{time.Second, 2200 * time.Millisecond, 2 * request} {
		surviving(t, setting{nodes: 3}, func(w *world) {
			n := w.followers()[0]
			began := time.Now()
			w.connect(w.owned(n), request)
			w.after(outage, blockTCP(w, n, outage))
			n.shutDown()
			if took := time.Since(began); took < request || took > request+3*time.Second {
				w.checker.fail("no quorum for %v: a node with requests of %v is off after %v", outage, request, took)
			}
			n.start()
		})
	}
}

// The same holds for UDP flows that go on, although their buckets do not drain yet.
func TestAShutdownWithoutAQuorumWaitsForUDPFlows(t *testing.T) {
	const outage = 10 * time.Second
	s := setting{nodes: 3, lease: 300 * time.Millisecond, quorumLoss: cluster.QuorumLossSurvive}
	bubble(t, s, func(w *world) {
		w.startCluster()
		time.Sleep(20 * s.lease)
		n := w.followers()[0]
		w.stream(w.owned(n))
		began := time.Now()
		w.after(outage, blockTCP(w, n, outage))
		n.shutDown()
		if took := time.Since(began); took < outage {
			w.checker.fail("a node with UDP clients is off after %v", took)
		}
	}).report(t)
}
