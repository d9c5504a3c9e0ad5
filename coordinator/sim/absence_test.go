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
func (sim *simCluster) noFailure() {
	leader := sim.leader()
	if leader == nil {
		return
	}
	s, _ := sim.status(leader)
	for _, n := range s.Nodes {
		if n.State == api.StateFailed || n.Losses > 0 || n.HeldUntil != "" || len(n.Problems) > 0 {
			sim.checker.fail("a planned absence counts as a failure: %+v", n)
		}
	}
}

// watchAbsence lets some time go by, in which that must hold.
func (sim *simCluster) watchAbsence(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end) && sim.checker.ok(); time.Sleep(sim.timing.Lease / 5) {
		sim.noFailure()
		sim.checker.findGaps()
	}
}

// isStopped demands that the status has the node as stopped, and warns of that.
func (sim *simCluster) isStopped(n *node) {
	s, _ := sim.status(sim.leader())
	if i := slices.IndexFunc(s.Nodes, func(s api.NodeStatus) bool { return s.Name == n.name }); i < 0 || s.Nodes[i].State != api.StateStopped || healthy(s) {
		sim.checker.fail("%s is off, and the status has %+v, %q", n.name, s.Nodes, s.Warnings)
	}
}

// cleanRecords demands that the log has no failure of any node.
func (sim *simCluster) cleanRecords() {
	for _, n := range sim.leader().running().store.State().Nodes {
		if n.OnProbation || len(n.Failures) > 0 {
			sim.checker.fail("%s has failures %v, on probation: %v", n.Name, n.Failures, n.OnProbation)
		}
	}
}

// moveGap is how long a bucket queues its new flows in a planned move.
func (sim *simCluster) moveGap() time.Duration { return sim.timing.Lease/2 + sim.timing.AskNewBuckets }

// Each node reboots, and then each agent is stopped for longer than the restart lease.
func TestAPlannedAbsenceIsNoFailureP35(t *testing.T) {
	onAllSites(t, func(sim *simCluster) {
		for _, way := range []struct {
			name string
			end  func(*node)
			away time.Duration
		}{
			{"reboot", (*node).shutDown, 3 * sim.timing.Lease},
			{"stop", (*node).halt, sim.timing.RestartLease + 5*sim.timing.Lease},
		} {
			for _, n := range []*node{sim.leader(), sim.all()[len(sim.all())-1]} {
				sim.checker.setBound(way.name, sim.moveGap())
				sim.log.fault("%s of %s", way.name, n.name)
				way.end(n)
				if sim.watchAbsence(way.away); !sim.checker.ok() {
					return
				}
				sim.isStopped(n)
				n.start()
				if sim.watchAbsence(4 * sim.timing.Lease); !sim.settle(way.name, time.Minute) {
					return
				}
				sim.cleanRecords()
			}
		}
	})
}

// The same as a restart on all nodes, but by systemctl stop and start. Buckets move, and no connection breaks.
func TestStopAndStartOnAllNodesCostNothing(t *testing.T) {
	onAllSites(t, func(sim *simCluster) { sim.allGoUnnoticed(sim.moveGap(), (*node).halt) })
}

// Both nodes were shut down in order, and either boots alone. Its connections go on when the other one follows.
func TestEitherOfTwoServesAloneAfterAShutdown(t *testing.T) {
	twoSurvive(t, func(sim *simCluster) {
		for i := range 2 {
			sim.checker.setBound("both shut down", 0)
			first, last := sim.leader(), sim.followers()[0]
			first.shutDown()
			time.Sleep(10 * sim.timing.Lease)
			last.shutDown()
			alone, other := []*node{first, last}[i], []*node{last, first}[i]
			alone.start()
			time.Sleep(2 * time.Second)
			if gaps := sim.checker.findGaps(); gaps != 0 {
				sim.checker.fail("%s is back alone, and nobody opens %x", alone.name, gaps)
			}
			sim.checker.setBound("the other one boots", sim.moveGap())
			other.start()
			time.Sleep(12 * sim.timing.Lease)
			sim.settle("both are back", time.Minute)
		}
	})
}

// datagrams sends the first datagram of a new flow in each of some buckets. The result reports how many no server got.
func (sim *simCluster) datagrams(buckets hashmode.Set) (lost func() int) {
	tm := sim.traffic
	var serials []int
	for b := range buckets.All() {
		tm.mu.Lock()
		p := tm.syn("web", b)
		p.flow.Protocol, p.serial = spec.UDP, tm.sent
		tm.mu.Unlock()
		serials = append(serials, p.serial)
		tm.send(p, nil)
	}
	return func() (lost int) {
		tm.mu.Lock()
		defer tm.mu.Unlock()
		for _, serial := range serials {
			if _, got := tm.servers.datagrams[serial]; !got {
				lost++
			}
		}
		return lost
	}
}

// The agent of a node with draining buckets is away. The new owners serve new UDP flows, and leave it the old ones.
func TestNewFlowsNeedNoAgentOfTheFormerOwnerP34(t *testing.T) {
	testenv.Smoke(t)
	for name, end := range map[string]func(*simCluster, *node){
		"stop": func(_ *simCluster, n *node) { n.halt() },
		"restart in a drain": func(sim *simCluster, n *node) {
			sim.takeOut(n)
			time.Sleep(2 * sim.timing.Lease)
			n.stop()
		},
	} {
		t.Run(name, func(t *testing.T) {
			withServers(t, unchanged, func(sim *simCluster) {
				n := sim.all()[sim.seed%3]
				own := sim.owned(n)
				left := sim.stream(own)
				end(sim, n)
				lost := sim.datagrams(own)
				time.Sleep(2 * time.Second)
				if lost() > 0 || left(n) || sim.draining(n).Len() != own.Len() {
					sim.checker.fail("P34: %d new flows are lost; the old ones have moved: %v; it drains %v of %v", lost(), left(n), sim.draining(n), own)
				}
			})
		})
	}
}

// A stop is no failed check and no drain: whatever a service does then, its flows outlast a stop and a start.
func TestAStopCutsNoFlow(t *testing.T) {
	for _, onFail := range []string{cluster.OnFailCut, cluster.OnFailMoveUDP} {
		withServers(t, func(d *cluster.Definition) { d.OnFail, d.Drain = onFail, 0 }, func(sim *simCluster) {
			n := sim.all()[sim.seed%3]
			own := sim.owned(n)
			sim.connect(own, 20*time.Second)
			sim.stream(own)
			sim.drain = time.Hour // the checker excuses no cut
			n.halt()
			time.Sleep(2 * time.Second)
			n.start()
			time.Sleep(5 * time.Second)
			tm := sim.traffic
			tm.mu.Lock()
			defer tm.mu.Unlock()
			for serial, d := range tm.servers.datagrams {
				if d.node != n {
					sim.checker.fail("on_fail %s: datagram %d went to %s", onFail, serial, d.node.name)
				}
			}
		})
	}
}

// While all agents are stopped, their kernels serve. None may take that for a service that nobody can serve.
func TestStoppedNodesRefuseNobody(t *testing.T) {
	withServers(t, func(d *cluster.Definition) { d.Fallback = cluster.FallbackRefuse }, func(sim *simCluster) {
		sim.timers.Go(func() {
			for wait(5*time.Millisecond, sim.ended) == nil {
				sim.traffic.mu.Lock()
				for _, t := range sim.traffic.tables {
					if t.sets["web"].Refuse {
						sim.checker.fail("a kernel refuses clients")
					}
				}
				sim.traffic.mu.Unlock()
			}
		})
		sim.allGo(5*time.Millisecond, time.Second, (*node).halt)
		sim.allGo(2*time.Second, 3*time.Second, (*node).halt)
		sim.settle("all are back", time.Minute)
	})
}

// planned is a fault that ends a node in order, and starts it again after some time. It lasts until that start.
func planned(end func(*node)) func(*simCluster, *node, time.Duration) func() {
	return func(sim *simCluster, n *node, length time.Duration) func() {
		sim.active.Add(1)
		sim.timers.Go(func() {
			end(n)
			sim.after(length, func() {
				n.start()
				sim.endFault()
			})
		})
		return func() {}
	}
}

// A shutdown begins while the cluster has no leader. Its requests get their time, whenever the leader is back.
func TestAShutdownWithoutAQuorumWaitsForRequests(t *testing.T) {
	const request = 5 * time.Second
	for _, outage := range []time.Duration{time.Second, 2200 * time.Millisecond, 2 * request} {
		surviving(t, setting{nodes: 3}, func(sim *simCluster) {
			n := sim.followers()[0]
			began := time.Now()
			sim.connect(sim.owned(n), request)
			sim.after(outage, blockTCP(sim, n, outage))
			n.shutDown()
			if took := time.Since(began); took < request || took > request+3*time.Second {
				sim.checker.fail("no quorum for %v: a node with requests of %v is off after %v", outage, request, took)
			}
			n.start()
		})
	}
}

// The same holds for UDP flows that go on, although their buckets do not drain yet.
func TestAShutdownWithoutAQuorumWaitsForUDPFlows(t *testing.T) {
	const outage = 10 * time.Second
	s := setting{nodes: 3, lease: 300 * time.Millisecond, quorumLoss: cluster.QuorumLossSurvive}
	bubble(t, s, func(sim *simCluster) {
		sim.startCluster()
		time.Sleep(20 * s.lease)
		n := sim.followers()[0]
		sim.stream(sim.owned(n))
		began := time.Now()
		sim.after(outage, blockTCP(sim, n, outage))
		n.shutDown()
		if took := time.Since(began); took < outage {
			sim.checker.fail("a node with UDP clients is off after %v", took)
		}
	}).report(t)
}
