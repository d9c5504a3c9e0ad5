package leader

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/leader/plan"
	"earshot/raftstore/cluster"
)

// Of many nodes that fall ill at once each has its turn, one at a time; none
// has two before all have had one.
func TestReadinessChangesAreCommittedRoundRobin(t *testing.T) {
	f := newLeaseTableFixture(t)
	sick := func(reason string) {
		for _, n := range []string{"a", "b", "c"} {
			r := f.renewal(n)
			r.NotReady = map[string]string{"web": reason}
			require.NoError(t, f.ask(r))
		}
	}
	sick("first")
	seen := map[string]int{}
	for range 5 {
		if change, found := f.table.changedReadiness(f.now, f.history.State, plan.Damping{}); found {
			seen[change.Node]++ // whether it is committed is another matter
		}
	}
	if len(seen) != 3 || seen["a"] != 1 || seen["b"] != 1 || seen["c"] != 1 {
		t.Errorf("turns in one moment: %v", seen)
	}
	f.pass(50)
	sick("second")
	if change, found := f.table.changedReadiness(f.now, f.history.State, plan.Damping{}); found {
		t.Errorf("%s again within the lease", change.Node)
	}
	f.pass(51)
	sick("third")
	if change, found := f.table.changedReadiness(f.now, f.history.State, plan.Damping{}); !found || change.NotReady["web"] != "third" {
		t.Errorf("after a lease: %+v, %v", change, found)
	}
	clear(seen)
	for i := range 6 { // a leader that has time for one only
		f.pass(101)
		sick(fmt.Sprint(i))
		change, _ := f.table.changedReadiness(f.now, f.history.State, plan.Damping{})
		seen[change.Node]++
	}
	if seen["a"] != 2 || seen["b"] != 2 || seen["c"] != 2 {
		t.Errorf("six turns, one in a lease: %v", seen)
	}
}

// A renewal that was overtaken by a newer one says nothing of the node's
// fitness any more; one of a later process does.
func TestOvertakenRenewalDoesNotChangeReadiness(t *testing.T) {
	f := newLeaseTableFixture(t)
	say := func(process int64, number uint64, why string) {
		t.Helper()
		r := f.renewal("a")
		r.Process, r.Number = process, number
		if why != "" {
			r.NotReady = map[string]string{"web": why}
		}
		require.NoError(t, f.ask(r))
	}
	say(1, 7, "ill")
	say(1, 6, "")
	assert.Equal(t, "ill", f.table.nodes["a"].notReady["web"], "after an older renewal")
	say(2, 1, "")
	assert.Empty(t, f.table.nodes["a"].notReady["web"], "after one of a later process")
}

// A process that starts reads in its log, a moment later, that its server is ill.
// Until it has a lease of its own it is not believed to be well: where all are ill,
// it would be given everything.
func TestAStartingNodeHasNotRecovered(t *testing.T) {
	f := newLeaseTableFixture(t)
	for _, n := range []string{"a", "b", "c"} {
		f.history.Must(cluster.Command{SetReadiness: &cluster.SetReadiness{Node: n, NotReady: map[string]string{"web": "refused"}}})
	}
	f.pass(200)
	tell := func(node string, starts bool) {
		r := f.renewal(node)
		r.NoLease = starts
		if !starts && node != "c" {
			r.NotReady = map[string]string{"web": "refused"}
		}
		require.NoError(t, f.ask(r))
	}
	tell("a", false)
	tell("b", false)
	tell("c", true)
	if change, found := f.table.changedReadiness(f.now, f.history.State, plan.Damping{}); found {
		t.Errorf("entered before c has a lease: %+v", change)
	}
	tell("c", false)
	if change, found := f.table.changedReadiness(f.now, f.history.State, plan.Damping{}); !found || change.Node != "c" || len(change.NotReady) > 0 {
		t.Errorf("entered when c is well: %+v, %v", change, found)
	}
}
