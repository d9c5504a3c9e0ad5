package sim

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"earshot/internal/devtools/testenv"
	"earshot/raftstore/cluster"
)

// absenceCase is a cluster for the tests of planned absences.
type absenceCase struct {
	name string
	setting
}

// sites are clusters of each size and MAC mode, of both kinds. Seeds of 1 modulo 4 have clients, and those of 3 a witness.
func sites() []absenceCase {
	const survive = cluster.QuorumLossSurvive
	return []absenceCase{
		{"two", setting{seed: 4, nodes: 2, quorumLoss: survive}},
		{"two joined", setting{seed: 5, nodes: 2, quorumLoss: survive, joined: true}},
		{"two fenced", setting{seed: 6, nodes: 2, joined: true}},
		{"two in unicast", setting{seed: 8, nodes: 2, quorumLoss: survive, unicast: true, joined: true}},
		{"two and a witness", setting{seed: 3, nodes: 3}},
		{"three", setting{seed: 2, nodes: 3}},
		{"three joined", setting{seed: 1, nodes: 3, joined: true}},
		{"three in unicast", setting{seed: 10, nodes: 3, unicast: true}},
		{"five", setting{seed: 12, nodes: 5, joined: true}},
	}
}

// onAllSites runs a schedule on each of them.
func onAllSites(t *testing.T, play func(sim *simCluster)) {
	t.Helper()
	for _, s := range testenv.Repeats(sites()...) {
		t.Run(s.name, func(t *testing.T) {
			s.lease, s.debug = 300*time.Millisecond, option[bool]("debug")
			o := bubble(t, s.setting, func(sim *simCluster) {
				if sim.startCluster() {
					time.Sleep(12 * sim.timing.Lease)
					play(sim)
					sim.settle("script", time.Minute)
				}
			})
			if o.violation != "" {
				t.Fatalf("%s\n%s", o.violation, o.story)
			}
		})
	}
}

// allGo ends the agents of all nodes within the skew, and starts each again within the time that a start may take.
func (sim *simCluster) allGo(skew, start time.Duration, end func(*node)) {
	var going sync.WaitGroup
	for _, n := range sim.all() {
		before, away := sim.faultRandom.upTo(skew), sim.faultRandom.upTo(start)
		going.Go(func() {
			time.Sleep(before)
			sim.log.fault("%s goes, for %v", n.name, away)
			end(n)
			time.Sleep(away)
			n.start()
		})
	}
	going.Wait()
}

// changes are the indices at which the nodes last died or came back.
func (sim *simCluster) changes() string {
	st, all := sim.leader().running().store.State(), ""
	for _, name := range st.NodeNames() {
		all += fmt.Sprintf("%s:%d ", name, st.Nodes[name].Changed)
	}
	return all
}

// allGoUnnoticed does so with short and long skews. No node may be declared dead.
func (sim *simCluster) allGoUnnoticed(gap time.Duration, end func(*node)) {
	before := sim.changes()
	for _, times := range [][2]time.Duration{
		{5 * time.Millisecond, 100 * time.Millisecond}, {50 * time.Millisecond, 3 * time.Second},
		{300 * time.Millisecond, 300 * time.Millisecond}, {3 * time.Second, 3 * time.Second}, {time.Second, 5 * time.Second},
	} {
		what := fmt.Sprintf("all agents go within %v, for up to %v", times[0], times[1])
		sim.checker.setBound(what, gap)
		if sim.allGo(times[0], times[1], end); !sim.settle(what, time.Minute) {
			return
		}
		if after := sim.changes(); after != before {
			sim.checker.fail("%s: a node was declared dead: %s, before %s", what, after, before)
		}
	}
}

// Ansible or unattended upgrades restart all agents, in any order. Every bucket is open all the time, although
// the quorum is away.
func TestRestartsOnAllNodesCostNothingP33(t *testing.T) {
	testenv.Smoke(t)
	onAllSites(t, func(sim *simCluster) { sim.allGoUnnoticed(time.Nanosecond, (*node).stop) })
}

// The voter of two restarts and cannot pass its vote on, so the other node takes a restart lease, too. The voter
// never comes back.
func TestANodeUnderARestartLeaseStillTakesOverP33(t *testing.T) {
	testenv.Smoke(t)
	twoSurvive(t, func(sim *simCluster) {
		voter, other := sim.leader(), sim.followers()[0]
		sim.checker.setBound("the voter does not return", restBound(sim))
		other.stop()
		stopped := make(chan struct{})
		sim.timers.Go(func() {
			voter.stop()
			close(stopped)
		})
		other.start()
		<-stopped
		time.Sleep(2 * sim.timing.RestartLease)
		if gaps := sim.checker.findGaps(); gaps != 0 {
			sim.checker.fail("%s is there, and nobody opens %x", other.name, gaps)
		}
		voter.start()
	})
}

// One node of three is dead, and another one restarts. The third serves on, and ends its restart lease
// when the quorum is back.
func TestARestartBesideADeadNodeCostsNothingP33(t *testing.T) {
	testenv.Smoke(t)
	script(t, 3, func(sim *simCluster) {
		sim.checker.setBound("a node dies", bounded(4)(sim))
		dead := sim.all()[sim.seed%2]
		repair := reboot(sim, dead, 0)
		time.Sleep(30 * sim.timing.Lease)
		sim.checker.findGaps()
		sim.checker.setBound("a restart beside a dead node", time.Nanosecond)
		for _, n := range sim.all() {
			if n == dead {
				continue
			}
			n.stop()
			time.Sleep(3 * time.Second)
			n.start()
			time.Sleep(5 * sim.timing.Lease)
			sim.checker.findGaps()
			for _, m := range sim.all() {
				if left := sim.checker.leaseLeft(m.i); left > sim.timing.Lease {
					sim.checker.fail("the quorum is back, and %s still has a lease of %v", m.name, left)
				}
			}
		}
		sim.checker.setBound("it returns", bounded(1)(sim))
		repair()
	})
}

// The leader has accepted a move just before its owner began to restart, and the entry comes in the agent's last moment.
func TestAnEndingAgentClosesNoBucket(t *testing.T) {
	script(t, 3, func(sim *simCluster) {
		leader, n := sim.leader(), sim.followers()[0]
		for late := time.Duration(0); late < 20*time.Millisecond && sim.checker.ok(); late += time.Millisecond {
			sim.checker.setBound("a move beside a restart", bounded(1)(sim))
			sim.operator.pin(leader, 0, n)
			time.Sleep(2 * sim.timing.Lease)
			sim.after(late, func() { sim.operator.pin(leader, 0, leader) })
			n.stop()
			time.Sleep(4 * sim.timing.Lease)
			n.start()
			sim.settle("restart", time.Minute)
		}
	})
}
