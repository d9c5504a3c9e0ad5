package leader

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/leader/plan"
	"earshot/coordinator/protocol"
	"earshot/hashmode"
	"earshot/raftstore/cluster"
)

// New damping counts for the round that is running, too.
func TestDampingCountsForTheRunningRound(t *testing.T) {
	h := coordtest.NewHistory(t)
	h.Join("a", 1)
	h.Define("web", 40)
	h.Replan()
	h.Join("b", 1)
	now := time.Now()
	m := newMoveState(plan.Damping{Round: time.Second, MovesPerRound: 8})
	m.limiter.Spend(now, h.State, []cluster.Move{{Service: "web", Buckets: "0-5", To: "b"}})
	moves := func() (n int) {
		for _, move := range plan.Plan(h.State, nil, m.limiter.Budget(now)) {
			buckets, _ := hashmode.ParseSet(move.Buckets, 40)
			n += buckets.Len()
		}
		return n
	}
	assert.Equal(t, 2, moves(), "the moves that are left")
	m.settled = h.State
	m.setDamping(plan.Damping{Round: time.Second, MovesPerRound: 8})
	assert.NotNil(t, m.settled, "the same damping has it plan again")
	m.setDamping(plan.Damping{Round: time.Second, MovesPerRound: 20})
	if left := moves(); left != 14 || m.settled != nil {
		t.Errorf("%d more may move; settled: %v", left, m.settled != nil)
	}
}

// The nodes bring a full plan into their kernels before the next one.
func TestFullPlansWaitForTheNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newProposeFixture(t)
		f.Formed()
		f.Define("large", hashmode.MaxBuckets)
		plans := func() bool {
			before := f.State.Epoch
			f.planMoves(t.Context(), time.Now())
			return f.State.Epoch != before
		}
		installs := func() {
			applied := protocol.Progress{Applied: f.State.Index, Released: f.State.Index}
			f.progress.Learn(protocol.ProgressOfAll{"a": applied})
			renewal := protocol.Renewal{Node: "a", ServerID: "id-a", Process: 1, Progress: applied}
			_, err := f.leases.grant(time.Now(), time.Now(), coordtest.Term, f.store, renewal)
			require.NoError(t, err)
		}
		installs()
		require.True(t, plans(), "the first plan")
		require.False(t, plans(), "the second plan waits for the first")
		installs()
		if !plans() || plans() {
			t.Fatal("the third plan did not wait for the second alone")
		}
		time.Sleep(2 * f.timing.Lease)
		require.True(t, plans(), "a node that does not follow holds all moves up")
	})
}

// The founders of a cluster join one after another. They get their first buckets together.
func TestFirstAssignmentWaitsForFoundingNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newProposeFixture(t)
		step := func() (dealt bool) {
			now := time.Now()
			f.endFormation(t.Context(), now, f.store.State())
			f.planMoves(t.Context(), now)
			return f.store.State().Services["web"].Map.At(0).Owner != ""
		}
		require.False(t, step(), "the first node took all buckets")
		time.Sleep(founderPause / 2)
		f.join(t, "b")
		time.Sleep(founderPause / 2)
		require.False(t, step(), "another one may be about to join")
		time.Sleep(founderPause)
		require.True(t, step(), "no bucket has an owner")
		f.join(t, "c")
		step()
		assert.False(t, f.formation.awaitsFounders(time.Now(), f.store.State()), "moves wait for a later one, too")
	})
}

// join adds a node of weight 1.
func (f *proposeFixture) join(t *testing.T, name string) {
	join := cluster.Join{Name: name, ServerID: "id-" + name, Listen: name + ":7440", Weight: 1}
	_, err := f.store.Propose(t.Context(), cluster.Command{Join: &join})
	require.NoError(t, err)
}
