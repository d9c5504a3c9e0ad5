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
func (sim *simCluster) staysActive(n *node, fault func()) {
	var before, after writerState
	sim.writers.change(n, func(me *writerState) { before = *me })
	fault()
	time.Sleep(5 * time.Second)
	sim.writers.change(n, func(me *writerState) { after = *me })
	if after.stops > before.stops || after.resets > before.resets {
		sim.checker.fail("R6: %s has had %d stops and %d resets", n.name, after.stops-before.stops, after.resets-before.resets)
	}
	sim.awaitActive(n)
}

// agentAbsences are the ways in which an agent is away while its machine runs.
var agentAbsences = map[string]func(*simCluster, *node, time.Duration) func(){
	"a stall": stop,
	"a crash": kill,
	"a restart": func(_ *simCluster, n *node, _ time.Duration) func() {
		n.stop()
		return n.start
	},
}

func TestAClaimedRoleOutlastsItsAgentO12(t *testing.T) {
	for name, absence := range agentAbsences {
		t.Run(name, func(t *testing.T) {
			withActiveNode(t, twoWithHook, func(sim *simCluster, _, _ *node) {
				voter, survivor := sim.leader(), sim.followers()[0]
				sim.makeActive(voter)
				boot := reboot(sim, voter, 0)
				sim.awaitActive(survivor)
				time.Sleep(time.Second)
				for _, meanwhile := range []func(){func() {}, boot} {
					sim.staysActive(survivor, func() {
						repair := absence(sim, survivor, 0)
						meanwhile()
						time.Sleep(1500 * time.Millisecond)
						repair()
						sim.within(5*sim.timing.Lease, "it serves without a second grace", func() bool { return sim.serves(survivor)&dbBucket != 0 })
					})
				}
				sim.settle("the voter's return", time.Minute)
			})
		})
	}
}

// Both nodes boot after a power cut, and only the survivor's disk knows that it has been the primary.
func TestAPowerCutHandsNoRoleToAStaleVoterO12(t *testing.T) {
	for name, tcp := range map[string]bool{"with TCP": true, "without TCP": false} {
		t.Run(name, func(t *testing.T) {
			s := setting{seed: 4, nodes: 2, quorumLoss: cluster.QuorumLossSurvive, manager: scripted}
			withActiveNode(t, s, func(sim *simCluster, first, _ *node) {
				voter, survivor := sim.leader(), sim.followers()[0]
				sim.demote(first)
				sim.promote(voter)
				sim.settle("the voter is the primary", time.Minute)
				sim.failOver(voter, survivor)
				reboot(sim, survivor, 0)
				if !tcp {
					cutOff(sim, voter, 0)
				}
				voter.start()
				survivor.start()
				sim.awaitActive(survivor)
				time.Sleep(5 * time.Second)
			})
		})
	}
}

func TestAGraceCoversAFlapOfTheLinkO9(t *testing.T) {
	withActiveNode(t, threeWithHook, func(sim *simCluster, active, _ *node) {
		sim.makeActive(active)
		sim.staysActive(active, func() {
			defer noCarrier(sim, active, 0)()
			time.Sleep(time.Second)
		})
	})
}

// The former active node stands still while its server stops, and is declared dead.
func TestAGraceCoversAStallDuringAMoveO9(t *testing.T) {
	for _, s := range []setting{threeWithHook, twoWithHook} {
		withActiveNode(t, s, func(sim *simCluster, _, _ *node) {
			former, next := sim.leader(), sim.followers()[0]
			sim.makeActive(former)
			sim.writers.change(former, func(me *writerState) { me.slow = 5 * time.Second })
			sim.operator.propose(former, cluster.Command{Pin: &cluster.Pin{Service: "db", Buckets: "0", Node: next.name}}, nil)
			time.Sleep(sim.timing.Lease)
			sim.after(1500*time.Millisecond, stop(sim, former, 0))
			sim.awaitActive(next)
			var runs bool
			sim.writers.change(former, func(me *writerState) { runs = me.started })
			if runs {
				sim.checker.fail("R4: %s is active, and the server of %s runs", next.name, former.name)
			}
		})
	}
}

func TestAVoterThatStartsAloneServesAfterTheGraceO12(t *testing.T) {
	withActiveNode(t, twoWithHook, func(sim *simCluster, _, _ *node) {
		voter := sim.leader()
		sim.makeActive(voter)
		reboot(sim, sim.followers()[0], 0)
		reboot(sim, voter, 0)()
		sim.within(sim.dbGrace+bounded(4)(sim), "it serves all", func() bool { return sim.serves(voter) == everything|roleBuckets })
	})
}

// The active node loses its peers, and cannot hear of the takeover.
func TestACutOffNodeStopsItsServerAfterTheGraceR6(t *testing.T) {
	withActiveNode(t, threeWithHook, func(sim *simCluster, _, _ *node) {
		active := sim.followers()[0]
		sim.makeActive(active)
		cutOff(sim, active, 0)
		sim.within(sim.dbGrace+bounded(1)(sim), "its server has stopped", func() (stopped bool) {
			sim.writers.change(active, func(me *writerState) { stopped = !me.started })
			return stopped
		})
	})
}
