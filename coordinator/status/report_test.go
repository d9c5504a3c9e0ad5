package status

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/coordinator/api"
	"earshot/coordinator/coordtest"
	"earshot/coordinator/leader"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// justStartedStore is the store of a node that has just started, and hears no leader.
type justStartedStore struct{ idleStore }

func (justStartedStore) State() *cluster.State { return cluster.NewState() }

// Without a leader, a node that has just started still names the others.
func TestANodeThatHasJustStartedNamesTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := coordtest.NewHistory(t)
		h.Join("a", 1)
		h.Join("b", 1)
		timing, err := protocol.NewTiming(300*time.Millisecond, 4*time.Millisecond, 0)
		require.NoError(t, err)
		log := slog.New(slog.DiscardHandler)
		none := leader.New(leader.Config{Name: "a", Timing: timing, Store: stateOnlyStore{state: cluster.NewState()}, Log: log})
		r := Reporter{
			Name: "a", Timing: timing, Node: &slowNode{}, Store: justStartedStore{idleStore{h.State}}, Progress: protocol.NewProgressBoard(),
			Leader: none, Client: leader.NewClient(none, nil), Log: log}
		if s := r.Status(t.Context()); s.Cluster.Trouble == nil || len(s.Nodes) != 2 {
			t.Errorf("%+v", s)
		}
	})
}

// claimantNode has claimed the buckets of b.
type claimantNode struct {
	slowNode
	hasLease bool
}

func (*claimantNode) ClaimsFor() (silent string, since time.Time) { return "b", since }

func (n *claimantNode) LeaseStatus(time.Time) (granted, answers bool, reason error) {
	return false, n.hasLease, nil
}

func TestASurvivorServesOnlyWithALease(t *testing.T) {
	h := coordtest.NewHistory(t)
	h.Join("a", 1)
	h.Define("web", 4)
	h.Change("web", func(d *cluster.Definition) { d.QuorumLoss = cluster.QuorumLossSurvive })
	h.Replan()
	for hasLease, want := range map[bool]string{true: api.ServedAll, false: api.ServedNone} {
		r := Reporter{Name: "a", Node: &claimantNode{hasLease: hasLease}, Store: idleStore{h.State}, Progress: protocol.NewProgressBoard()}
		s := r.Status(t.Context())
		if s.Cluster.Served != want || strings.Contains(s.Warnings[0], "a serves") != hasLease {
			t.Errorf("lease %v: %s, %q", hasLease, s.Cluster.Served, s.Warnings)
		}
	}
}
