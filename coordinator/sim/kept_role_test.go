package sim

import (
	"testing"
	"time"

	"earshot/raftstore/cluster"
)

// These settings have role_by: hook, and a grace of 2 s.
var (
	twoWithHook   = setting{seed: 10, nodes: 2, quorumLoss: cluster.QuorumLossSurvive, dbGrace: 2 * time.Second}
	threeWithHook = setting{seed: 10, nodes: 3, dbGrace: 2 * time.Second}
)

// staysActive fails if the node's server is stopped or its connections are reset, during a fault or soon after it.
func (w *world) staysActive(n *node, fault func()) {
	var before, after writer
	w.writers.change(n, func(me *writer) { before = *me })
	fault()
	time.Sleep(5 * time.Second)
	w.writers.change(n, func(me *writer) { after = *me })
	if after.stops > before.stops || after.resets > before.resets {
		w.checker.fail("R6: %s has had %d stops and %d resets", n.name, after.stops-before.stops, after.resets-before.resets)
	}
	w.awaitActive(n)
}

// agentAbsences are the ways in which an agent is away while its machine runs.
var agentAbsences = map[string]func(*world, *node, time.Duration) func(){
	"a stall": stop,
	"a crash": kill,
	"a restart": func(_ *world, n *node, _ time.Duration) func() {
		n.stop()
		return n.start
	},
}

func TestAClaimedRoleOutlastsItsAgentO12(t *testing.T) {
	for name, absence := range agentAbsences {
		t.Run(name, func(t *testing.T) {
			withActiveNode(t, twoWithHook, func(w *world, _, _ *node) {
				voter, survivor := w.leader(), w.followers()[0]
				w.makeActive(voter)
				boot := reboot(w, voter, 0)
				w.awaitActive(survivor)
				time.Sleep(time.Second)
				for _, meanwhile := range []func(){func() {}, boot} {
					w.staysActive(survivor, func() {
						repair := absence(w, survivor, 0)
						meanwhile()
						time.Sleep(1500 * time.Millisecond)
						repair()
						w.within(5*w.timing.Lease, "it serves without a second grace", func() bool { return w.serves(survivor)&dbBucket != 0 })
					})
				}
				w.settle("the voter's return", time.Minute)
			})
		})
	}
}

// Both nodes boot after a power cut, and only the survivor's disk knows that it has been the primary.
func TestAPowerCutHandsNoRoleToAStaleVoterO12(t *testing.T) {
	for name, tcp := range map[string]bool{"with TCP": true, "without TCP": false} {
		t.Run(name, func(t *testing.T) {
			s := setting{seed: 4, nodes: 2, quorumLoss: cluster.QuorumLossSurvive, manager: scripted}
			withActiveNode(t, s, func(w *world, first, _ *node) {
				voter, survivor := w.leader(), w.followers()[0]
				w.demote(first)
				w.promote(voter)
				w.settle("the voter is the primary", time.Minute)
				w.failOver(voter, survivor)
				reboot(w, survivor, 0)
				if !tcp {
					cutOff(w, voter, 0)
				}
				voter.start()
				survivor.start()
				w.awaitActive(survivor)
				time.Sleep(5 * time.Second)
			})
		})
	}
}

func TestAGraceCoversAFlapOfTheLinkO9(t *testing.T) {
	withActiveNode(t, threeWithHook, func(w *world, active, _ *node) {
		w.makeActive(active)
		w.staysActive(active, func() {
			defer noCarrier(w, active, 0)()
			time.Sleep(time.Second)
		})
	})
}

// The former active node stands still while its server stops, and is declared dead.
func TestAGraceCoversAStallDuringAMoveO9(t *testing.T) {
	for _, s := range []setting{threeWithHook, twoWithHook} {
		withActiveNode(t, s, func(w *world, _, _ *node) {
			former, next := w.leader(), w.followers()[0]
			w.makeActive(former)
			w.writers.change(former, func(me *writer) { me.slow = 5 * time.Second })
			w.operator.propose(former, cluster.Command{Pin: &cluster.Pin{Service: "db", Buckets: "0", Node: next.name}}, nil)
			time.Sleep(w.timing.Lease)
			w.after(1500*time.Millisecond, stop(w, former, 0))
			w.awaitActive(next)
			var runs bool
			w.writers.change(former, func(me *writer) { runs = me.started })
			if runs {
				w.checker.fail("R4: %s is active, and the server of %s runs", next.name, former.name)
			}
		})
	}
}

func TestAVoterThatStartsAloneServesAfterTheGraceO12(t *testing.T) {
	withActiveNode(t, twoWithHook, func(w *world, _, _ *node) {
		voter := w.leader()
		w.makeActive(voter)
		reboot(w, w.followers()[0], 0)
		reboot(w, voter, 0)()
		w.within(w.dbGrace+bounded(4)(w), "it serves all", func() bool { return w.serves(voter) == everything|roleBuckets })
	})
}

// The active node loses its peers, and cannot hear of the takeover.
func TestACutOffNodeStopsItsServerAfterTheGraceR6(t *testing.T) {
	withActiveNode(t, threeWithHook, func(w *world, _, _ *node) {
		active := w.followers()[0]
		w.makeActive(active)
		cutOff(w, active, 0)
		w.within(w.dbGrace+bounded(1)(w), "its server has stopped", func() (stopped bool) {
			w.writers.change(active, func(me *writer) { stopped = !me.started })
			return stopped
		})
	})
}
