package sim

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"earshot/internal/devtools/testenv"
	"earshot/raftstore/cluster"
)

// site is a cluster for the tests of planned absences.
type site struct {
	name string
	setting
}

// sites are clusters of each size and MAC mode, of both kinds. Seeds of 1 modulo 4 have clients, and those of 3 a witness.
func sites() []site {
	const survive = cluster.QuorumLossSurvive
	return []site{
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
func onAllSites(t *testing.T, play func(w *world)) {
	t.Helper()
	for _, s := range testenv.Repeats(sites()...) {
		t.Run(s.name, func(t *testing.T) {
			s.lease, s.debug = 300*time.Millisecond, option[bool]("debug")
			o := bubble(t, s.setting, func(w *world) {
				if w.startCluster() {
					time.Sleep(12 * w.timing.Lease)
					play(w)
					w.settle("script", time.Minute)
				}
			})
			if o.violation != "" {
				t.Fatalf("%s\n%s", o.violation, o.story)
			}
		})
	}
}

// allGo ends the agents of all nodes within the skew, and starts each again within the time that a start may take.
func (w *world) allGo(skew, start time.Duration, end func(*node)) {
	var going sync.WaitGroup
	for _, n := range w.all() {
		before, away := w.faultRandom.upTo(skew), w.faultRandom.upTo(start)
		going.Go(func() {
			time.Sleep(before)
			w.log.fault("%s goes, for %v", n.name, away)
			end(n)
			time.Sleep(away)
			n.start()
		})
	}
	going.Wait()
}

// changes are the indices at which the nodes last died or came back.
func (w *world) changes() string {
	st, all := w.leader().running().store.State(), ""
	for _, name := range st.NodeNames() {
		all += fmt.Sprintf("%s:%d ", name, st.Nodes[name].Changed)
	}
	return all
}

// allGoUnnoticed does so with short and long skews. No node may be declared dead.
func (w *world) allGoUnnoticed(gap time.Duration, end func(*node)) {
	before := w.changes()
	for _, times := range [][2]time.Duration{
		{5 * time.Millisecond, 100 * time.Millisecond}, {50 * time.Millisecond, 3 * time.Second},
		{300 * time.Millisecond, 300 * time.Millisecond}, {3 * time.Second, 3 * time.Second}, {time.Second, 5 * time.Second},
	} {
		what := fmt.Sprintf("all agents go within %v, for up to %v", times[0], times[1])
		w.checker.expect(what, gap)
		if w.allGo(times[0], times[1], end); !w.settle(what, time.Minute) {
			return
		}
		if after := w.changes(); after != before {
			w.checker.fail("%s: a node was declared dead: %s, before %s", what, after, before)
		}
	}
}

// Ansible or unattended upgrades restart all agents, in any order. Every bucket is open all the time, although
// the quorum is away.
func TestRestartsOnAllNodesCostNothingP33(t *testing.T) {
	testenv.Smoke(t)
	onAllSites(t, func(w *world) { w.allGoUnnoticed(time.Nanosecond, (*node).stop) })
}

// The voter of two restarts and cannot pass its vote on, so the other node takes a restart lease, too. The voter
// never comes back.
func TestANodeUnderARestartLeaseStillTakesOverP33(t *testing.T) {
	testenv.Smoke(t)
	twoSurvive(t, func(w *world) {
		voter, other := w.leader(), w.followers()[0]
		w.checker.expect("the voter does not return", restBound(w))
		other.stop()
		stopped := make(chan struct{})
		w.timers.Go(func() {
			voter.stop()
			close(stopped)
		})
		other.start()
		<-stopped
		time.Sleep(2 * w.timing.RestartLease)
		if gaps := w.checker.findGaps(); gaps != 0 {
			w.checker.fail("%s is there, and nobody opens %x", other.name, gaps)
		}
		voter.start()
	})
}

// One node of three is dead, and another one restarts. The third serves on, and ends its restart lease
// when the quorum is back.
func TestARestartBesideADeadNodeCostsNothingP33(t *testing.T) {
	testenv.Smoke(t)
	script(t, 3, func(w *world) {
		w.checker.expect("a node dies", bounded(4)(w))
		dead := w.all()[w.seed%2]
		repair := reboot(w, dead, 0)
		time.Sleep(30 * w.timing.Lease)
		w.checker.findGaps()
		w.checker.expect("a restart beside a dead node", time.Nanosecond)
		for _, n := range w.all() {
			if n == dead {
				continue
			}
			n.stop()
			time.Sleep(3 * time.Second)
			n.start()
			time.Sleep(5 * w.timing.Lease)
			w.checker.findGaps()
			for _, m := range w.all() {
				if left := w.checker.leaseLeft(m.i); left > w.timing.Lease {
					w.checker.fail("the quorum is back, and %s still has a lease of %v", m.name, left)
				}
			}
		}
		w.checker.expect("it returns", bounded(1)(w))
		repair()
	})
}

// The leader has accepted a move just before its owner began to restart, and the entry comes in the agent's last moment.
func TestAnEndingAgentClosesNoBucket(t *testing.T) {
	script(t, 3, func(w *world) {
		leader, n := w.leader(), w.followers()[0]
		for late := time.Duration(0); late < 20*time.Millisecond && w.checker.ok(); late += time.Millisecond {
			w.checker.expect("a move beside a restart", bounded(1)(w))
			w.operator.pin(leader, 0, n)
			time.Sleep(2 * w.timing.Lease)
			w.after(late, func() { w.operator.pin(leader, 0, leader) })
			n.stop()
			time.Sleep(4 * w.timing.Lease)
			n.start()
			w.settle("restart", time.Minute)
		}
	})
}
