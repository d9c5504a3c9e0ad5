package sim

import (
	"slices"
	"testing"
	"time"

	"earshot/raftstore/cluster"
)

// This file says what I2 demands after several faults. It follows "Bounds of I2" in docs/internals/protocol.md.

// recoveryBound counts from the last repair. It is that of the slowest single fault.
func recoveryBound(w *world) time.Duration { return handshakeBound(w) }

// expectSeveral says that several faults come at once. Gaps have no bound until the last of them is repaired.
func (j *checker) expectSeveral(faults string) {
	j.expect(faults, 0)
	j.mu.Lock()
	defer j.mu.Unlock()
	j.several, j.repaired = true, time.Time{}
}

// expectLastNode gives the equal peers' buckets the bound of a last node, until expectSeveral takes it away.
func (j *checker) expectLastNode() {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.bound, j.waived = j.world.lastNodeBound()+j.world.timing.AskNewBuckets, roleBuckets
}

// canServe reports whether the log lets a node serve all services of equal peers.
func (j *checker) canServe(n *node) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	member, known := j.log.Nodes[n.name]
	return known && member.Serves("web") && member.Serves("dns")
}

// judgeRecovery starts the bound when the last of several faults is repaired. A script may have faults that the world
// does not know of, so its gaps get no bound.
func (w *world) judgeRecovery() {
	if w.randomFaults && w.isRepaired() {
		w.checker.noteLastRepair()
	}
}

// isRepaired reports whether nothing is left of any fault. A restart, a pause and a slow write outlast the fault that
// has begun them.
func (w *world) isRepaired() bool {
	delayed := time.Now().Before(time.Unix(0, w.delayed.Load()))
	return w.active.Load() == 0 && !delayed && !slices.ContainsFunc(w.all(), (*node).isAway)
}

// isAway reports whether the agent is off, stands still, or ends.
func (n *node) isAway() bool {
	p := n.running()
	return p == nil || p.stopped() || !n.wants(p)
}

func (j *checker) noteLastRepair() {
	j.mu.Lock()
	defer j.mu.Unlock()
	if !j.several || !j.repaired.IsZero() {
		return
	}
	w := j.world
	j.bound, j.waived, j.repaired = recoveryBound(w), allBuckets, time.Now()
	var unserved time.Duration
	for _, n := range w.all() {
		unserved = max(unserved, j.lostInRestart(n))
	}
	w.excusedIf(unserved > 0, restartLost)
	j.bound += unserved
}

// lostInRestart is for how long the leader may wait for a kernel that is silent, because the node has lost its disk while
// its agent restarted. It returns as a new server, which cannot end that restart. A new leader counts the restart lease
// from its election (rule P6). The caller holds the lock.
func (j *checker) lostInRestart(n *node) time.Duration {
	if !n.wiped.Load() || !j.log.Nodes[n.name].Restarting() {
		return 0
	}
	stillServes := max(time.Until(j.openings[n.i].until), 0)
	return j.world.timing.RestartLease - stillServes
}

// No TCP passes, and the checker is not told of that fault. The gap begins amid the faults, where it has no bound.
func TestTheBoundOfSeveralFaultsCountsFromTheLastRepair(t *testing.T) {
	for late, want := range map[time.Duration]string{-2 * time.Second: "", time.Second: "I2"} {
		o := bubble(t, setting{nodes: 3, lease: 300 * time.Millisecond, noClients: true}, func(w *world) {
			w.randomFaults = true
			w.startCluster()
			w.checker.expectSeveral("two faults")
			harmless, length := fault{name: "harmless", do: doubled}, 2*recoveryBound(w)
			w.begin(harmless, w.all()[0], w.timing.Lease)
			w.after(length+recoveryBound(w)+late, blockTCP(w, nil, 0))
			time.Sleep(length * 3 / 5) // the first repair is not the last one
			w.begin(harmless, w.all()[0], length*2/5)
			w.recover("two faults")
		})
		wantViolation(t, late.String()+" late", o, want)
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
		o := bubble(t, s, func(w *world) {
			w.startCluster()
			last := w.followers()[0]
			w.setOut(last, c.out)
			w.comeToRest()
			if c.stands {
				defer stop(w, last, 0)()
			}
			w.expectLossOfAllBut(last)
			w.onEach(w.allBut(last), reboot)
			time.Sleep(w.lastNodeBound() + 2*w.timing.Lease)
			w.checker.findGaps()
		})
		wantViolation(t, name, o, c.want)
	}
}
