package sim

import (
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/hashmode"
	"earshot/raftstore/cluster"
)

// This file checks I3 for db. Its active node may reset its connections only if the log has moved the role, or if the
// node itself has had a fault. A fault of a standby is no reason, also if that standby leads.

// roleFaults are the nodes that have had a reason to give up the role since the cluster was at rest. It takes no other lock.
type roleFaults struct {
	mu    sync.Mutex
	nodes map[string]bool
}

func (r *roleFaults) rest() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.nodes = nil
}

func (r *roleFaults) note(node string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.nodes == nil {
		r.nodes = map[string]bool{}
	}
	r.nodes[node] = true
}

// follow notes the nodes that are dead, out or not ready in a state.
func (r *roleFaults) follow(st *cluster.State) {
	for name, n := range st.Nodes {
		if !n.Serves("db") {
			r.note(name)
		}
	}
}

// include reports whether the node has had a fault. The log may lack it, as when the node has lost its port or its peer.
func (r *roleFaults) include(n *node) bool {
	cutOff := n.sim.checker.outageOf(n.i).cutOff
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.nodes[n.name] || cutOff.After(time.Unix(0, n.sim.restedAt.Load()))
}

// roleHasMoved reports whether the log has taken the role from a node after the map of that index.
func roleHasMoved(st *cluster.State, n *node, index uint64) bool {
	db, defined := st.Services["db"]
	return !defined || db.Map.At(0).Owner != n.name || db.Map.At(0).MovedAt > index
}

// mayHaveMissedTakeover reports that neither of two nodes has a lease, and that the peer may have taken db at once (O11).
func (sim *simCluster) mayHaveMissedTakeover(st *cluster.State) bool {
	db := st.Services["db"]
	hasLease := func(n *node) bool { return sim.checker.leaseLeft(n.i) > 0 }
	return sim.burst.Load() && len(sim.all()) == 2 && st.Claimable(db) && db.Grace == 0 && !slices.ContainsFunc(sim.all(), hasLease)
}

// judgeRoleCut judges a node that resets connections of db. It has opened them by the map of that index.
func (sim *simCluster) judgeRoleCut(n *node, st *cluster.State, openedBy uint64) {
	switch {
	case sim.excusedIf(roleHasMoved(st, n, openedBy), activeMoved):
	case sim.excusedIf(sim.roleFaults.include(n), activeFailed):
	case sim.excusedIf(sim.mayHaveMissedTakeover(st), activeLapsed):
	default:
		sim.checker.fail("I3: %s resets the connections of db, although it keeps the role and has had no fault", n.name)
	}
	sim.judgeRoleCutOnHealthySite(n)
}

// The test takes the agent's place, and resets the connections of db.
func TestTheActiveNodeResetsOnlyForAReason(t *testing.T) {
	for name, c := range map[string]struct {
		fault   func(*simCluster, *node, time.Duration) func()
		standby bool // it has the fault
		want    string
	}{
		"a standby dies":          {fault: reboot, standby: true, want: "I3"},
		"its agent restarts":      {fault: restart, want: "I3"},
		"it loses its port":       {fault: noCarrier},
		"a standby loses its own": {fault: noCarrier, standby: true, want: "I3"},
	} {
		o := bubble(t, setting{nodes: 3, lease: 300 * time.Millisecond, one: true, noClients: true}, func(sim *simCluster) {
			sim.startCluster()
			sim.comeToRest()
			active := sim.writers.last
			victim, wait := active, sim.timing.Lease/10
			if c.standby {
				victim = sim.allBut(active)[0]
			}
			if c.want != "" {
				wait = 5 * sim.timing.Lease
			}
			c.fault(sim, victim, 0)
			time.Sleep(wait)
			agent := kernelPort{active.running(), active.kernel}
			_, err := agent.resetFlows("db", hashmode.Range(0, 0))
			assert.NoError(t, err)
		})
		assertViolation(t, name, o, c.want)
	}
}

// The checker follows the connections of db.
func TestAStandbyRebootsAndNoConnectionIsResetO2(t *testing.T) {
	withActiveNode(t, setting{nodes: 3}, func(sim *simCluster, _, _ *node) {
		for _, standby := range sim.allBut(sim.writers.last) {
			boot := reboot(sim, standby, 0)
			time.Sleep(10 * sim.timing.Lease)
			boot()
			sim.comeToRest()
		}
	})
}
