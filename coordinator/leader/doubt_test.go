package leader

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// uncertainStore is a store that never tells whether a death was applied.
type uncertainStore struct{ *coordtest.Store }

func (s *uncertainStore) Propose(ctx context.Context, c cluster.Command) (uint64, error) {
	if c.NodeDead != nil {
		return 0, cluster.ErrOutcomeUnknown
	}
	return s.Store.Propose(ctx, c)
}

// TestANodeStaysJudgedWhileItsDeathMayComeThrough is rule P4.
func TestANodeStaysJudgedWhileItsDeathMayComeThrough(t *testing.T) {
	h := coordtest.NewHistory(t)
	h.Join("a", 1)
	h.Join("b", 1)
	store := &uncertainStore{Store: coordtest.NewLeader(h)}
	l := newLeader(t, 300*time.Millisecond, store)
	start := time.Now()
	l.term = coordtest.Term
	l.leases.begin(coordtest.Term, start, time.Time{})
	l.leases.setReady(coordtest.Term)
	for range 3 {
		start = start.Add(l.timing.Lease * 2)
		l.commitDeaths(t.Context(), start)
		r := protocol.Renewal{Node: "b", ServerID: "id-b", Process: 1}
		_, err := l.leases.grant(start, start, coordtest.Term, store, r)
		require.ErrorIs(t, err, errDeclaredDead, "granted while its death may come through")
	}
}
