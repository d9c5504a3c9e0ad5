package coordinator

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/leader/plan"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// What a node says of itself changes with its config, while it runs: the weight
// from a number to another and to a file's, and the buckets that it prefers.
func TestWeightAndPreferencesAreReloaded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newReloadFixture(t)
		f.run(t)
		reloads := func(keys ...string) {
			t.Helper()
			got, err := f.Reload()
			if err != nil || !slices.Equal(got.Changed, keys) || len(got.Restart)+len(got.Apply) > 0 {
				t.Fatalf("%+v, %v, want %q changed", got, err, keys)
			}
		}
		committed := func(weight int, prefer string) {
			t.Helper()
			time.Sleep(2 * time.Second)
			n := f.store.State().Nodes["a"]
			if n.Weight != weight || n.Prefer["web"] != prefer {
				t.Errorf("weight %d, prefers %q; want %d, %q", n.Weight, n.Prefer, weight, prefer)
			}
		}
		fixed := func(n int) func() (int, error) { return func() (int, error) { return n, nil } }
		committed(1, "")
		f.editFile("weight", "5")
		f.next.Weight = fixed(5)
		reloads("weight")
		committed(5, "")
		file := &fakeWeight{weight: 7}
		f.editFile("weight", "file:/run/weight")
		f.next.Weight = file.read
		reloads("weight")
		committed(7, "")
		file.set(8, nil)
		committed(8, "")
		f.editFile("weight", "2")
		f.editFile("services.web.prefer", "0-2")
		f.next.Weight, f.next.Prefer = fixed(2), map[string]string{"web": "0-2"}
		reloads("services.web.prefer", "weight")
		file.set(9, nil)
		committed(2, "0-2")
	})
}

// A leader goes by the damping of the config as it was last read, at once.
func TestDampingIsReloaded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newReloadFixture(t)
		f.next.Damping = plan.Damping{Probation: time.Minute}
		for _, key := range []string{"mature", "round", "moves_per_round"} {
			f.editFile(key, "other")
		}
		got, err := f.Reload()
		require.NoError(t, err)
		require.Equal(t, []string{"mature", "moves_per_round", "round"}, got.Changed)
		f.run(t)
		time.Sleep(time.Second)
		for _, c := range []cluster.Command{
			{Formed: &cluster.Formed{Term: coordtest.Term}}, {Join: &cluster.Join{Name: "b", ServerID: "id-b", Listen: "b:7440", Weight: 1}},
		} {
			_, err := f.store.Propose(t.Context(), c)
			require.NoError(t, err)
		}
		index := f.store.State().Index
		_, err = f.leader.Grant(t.Context(), protocol.Renewal{Node: "b", ServerID: "id-b", Process: 1, Applied: index})
		require.NoError(t, err)
		heard := time.Now()
		probation := func() time.Duration { return f.leader.Report()["b"].Probation[""].Sub(heard) }
		assert.Equal(t, time.Minute, probation(), "the probation")
		f.next.Damping = plan.Damping{Probation: time.Second}
		_, err = f.Reload()
		require.NoError(t, err)
		assert.Equal(t, time.Second, probation(), "the probation after a reload")
	})
}
