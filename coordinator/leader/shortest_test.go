package leader

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/protocol"
)

// patient is node a, which leads by a lease of 3 s, while b has one of 300 ms.
func patient(t *testing.T) (*Leader, *coordtest.Store) {
	store := coordtest.NewLeader(coordtest.ShorterLease(t))
	return newLeader(t, 3*time.Second, store), store
}

// A leader that was stopped for a third of the node's lease, be that a moment of
// its own, has not heard the node for as long.
func TestPausedLeaderSparesNodeWithShorterLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, store := patient(t)
		work := func(d time.Duration, heard ...string) {
			t.Helper()
			for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(25 * time.Millisecond) {
				for _, n := range heard {
					index := store.State().Index
					r := protocol.Renewal{Node: n, ServerID: "id-" + n, Process: 1, Applied: index, Released: index}
					_, err := l.leases.grant(time.Now(), time.Now(), coordtest.Term, store, r)
					require.NoError(t, err)
				}
				require.NoError(t, l.step(t.Context()))
			}
		}
		work(25 * time.Millisecond)
		work((StartGrace+2)*3*time.Second, "a", "b")
		time.Sleep(800 * time.Millisecond)
		work(25 * time.Millisecond)
		assert.False(t, store.State().Nodes["b"].Failed, "judged by who did not listen")
		work(2*time.Second, "a")
		assert.True(t, store.State().Nodes["b"].Failed, "silent, and not judged")
		l.probing.Wait()
	})
}

// Nor does it keep nodes waiting for as long as its own lease would allow.
func TestRequestsOfAShorterLeaseDoNotWaitForOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := patient(t)
		began := time.Now()
		require.NoError(t, l.quorum.confirm(t.Context(), coordtest.Term))
		assert.LessOrEqual(t, time.Since(began), 5*time.Millisecond, "the time until it asks")
	})
}
