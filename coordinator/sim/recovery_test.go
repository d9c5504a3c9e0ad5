package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/raftstore/cluster"
)

// This file says what I2 demands after several faults. It follows "Bounds of I2" in docs/internals/protocol.md.

// recoveryBound counts from the last repair. It is that of the slowest single fault.
func recoveryBound(sim *simCluster) time.Duration { return handshakeBound(sim) }

// suspendBound says that several faults come at once. Gaps have no bound until the last of them is repaired.
func (c *checker) suspendBound(faults string) {
	c.setBound(faults, 0)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.several, c.repaired = true, time.Time{}
}

// setLastNodeBound gives the equal peers' buckets the bound of a last node, until suspendBound takes it away.
func (c *checker) setLastNodeBound() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.bound, c.waived = c.sim.lastNodeBound()+c.sim.timing.AskNewBuckets, roleBuckets
}

// canServe reports whether the log lets a node serve all services of equal peers.
func (c *checker) canServe(n *node) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	member, known := c.log.Nodes[n.name]
	return known && member.Serves("web") && member.Serves("dns")
}

// judgeRecovery starts the bound when the last of several faults is repaired. A script may have faults that simCluster
// does not know of, so its gaps get no bound.
func (sim *simCluster) judgeRecovery() {
	if sim.randomFaults && sim.isRepaired() {
		sim.checker.noteLastRepair()
	}
}

// isRepaired reports whether nothing is left of any fault. A pause and a slow write outlast the fault that has begun
// them.
func (sim *simCluster) isRepaired() bool {
	delayed := time.Now().Before(time.Unix(0, sim.delayed.Load()))
	return sim.active.Load() == 0 && !delayed && !slices.ContainsFunc(sim.all(), (*node).isAway)
}

// isAway reports whether the agent is off, stands still, or ends.
func (n *node) isAway() bool {
	p := n.running()
	return p == nil || p.stopped() || !n.shouldRestart(p)
}

func (c *checker) noteLastRepair() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.several || !c.repaired.IsZero() {
		return
	}
	sim := c.sim
	c.bound, c.waived, c.repaired = recoveryBound(sim), allBuckets, time.Now()
	var unserved time.Duration
	for _, n := range sim.all() {
		unserved = max(unserved, c.lostInRestart(n))
	}
	sim.excusedIf(unserved > 0, restartLost)
	c.bound += unserved
}

// lostInRestart is for how long the leader may wait for a kernel that is silent, because the node has lost its disk while
// its agent restarted. It returns as a new server, which cannot end that restart. A new leader counts the restart lease
// from its election (rule P6). The caller holds the lock.
func (c *checker) lostInRestart(n *node) time.Duration {
	if !n.wiped.Load() || !c.log.Nodes[n.name].Restarting() {
		return 0
	}
	stillServes := max(time.Until(c.openings[n.i].until), 0)
	return c.sim.timing.RestartLease - stillServes
}

// No TCP passes, and the checker is not told of that fault. The gap begins amid the faults, where it has no bound.
func TestTheBoundOfSeveralFaultsCountsFromTheLastRepair(t *testing.T) {
	for late, want := range map[time.Duration]string{-2 * time.Second: "", time.Second: "I2"} {
		o := bubble(t, setting{nodes: 3, lease: 300 * time.Millisecond, noClients: true}, func(sim *simCluster) {
			sim.randomFaults = true
			sim.startCluster()
			sim.checker.suspendBound("two faults")
			harmless, length := fault{name: "harmless", do: doubled}, 2*recoveryBound(sim)
			sim.begin(harmless, sim.all()[0], sim.timing.Lease)
			sim.after(length+recoveryBound(sim)+late, blockTCP(sim, nil, 0))
			time.Sleep(length * 3 / 5) // the first repair is not the last one
			sim.begin(harmless, sim.all()[0], length*2/5)
			sim.recover("two faults")
		})
		assertViolation(t, late.String()+" late", o, want)
	}
}

// The agent of the node that stays stands still, so it does not claim.
func TestTheCheckerDemandsTheClaimOfALastNode(t *testing.T) {
	for name, c := range map[string]struct {
		stands, out bool
		want        string
	}{
		"it claims":       {},
		"it stands still": {stands: true, want: "I2"},
		"it is out":       {out: true},
	} {
		s := setting{nodes: 3, lease: 300 * time.Millisecond, quorumLoss: cluster.QuorumLossSurvive, lastNode: true, noClients: true}
		o := bubble(t, s, func(sim *simCluster) {
			sim.startCluster()
			last := sim.followers()[0]
			sim.setOut(last, c.out)
			sim.comeToRest()
			if c.stands {
				defer stop(sim, last, 0)()
			}
			sim.boundLossOfAllBut(last)
			sim.onEach(sim.allBut(last), reboot)
			time.Sleep(sim.lastNodeBound() + 2*sim.timing.Lease)
			sim.checker.findGaps()
		})
		assertViolation(t, name, o, c.want)
	}
}

// The fault's own time is over while the agent still prepares its end. A rest then would make it the last node that stays.
func TestARestartLastsUntilTheAgentRunsAgain(t *testing.T) {
	surviving(t, setting{nodes: 3, lastNode: true, noClients: true}, func(sim *simCluster) {
		for _, f := range []fault{{name: "restart", do: restart}, {name: "restart that fails", do: restartFails}} {
			n := sim.followers()[0]
			before := n.running()
			sim.begin(f, n, 0)
			sim.settle(f.name, time.Minute)
			assert.NotSame(t, before, n.running(), "at rest amid a %s", f.name)
		}
	})
}
