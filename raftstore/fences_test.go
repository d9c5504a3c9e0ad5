package raftstore

import (
	"bytes"
	"io"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/raftstore/cluster"
)

// stateWithWeb has the service web with a value of quorum_loss, or no service for "".
func stateWithWeb(index uint64, quorumLoss string) *cluster.State {
	st := cluster.NewState()
	st.Index = index
	if quorumLoss != "" {
		st.Services["web"] = cluster.Service{Definition: cluster.Definition{Name: "web", QuorumLoss: quorumLoss}}
	}
	return st
}

func TestFencedSinceHasTheLatestChangeToFence(t *testing.T) {
	const fence, survive, lastNode = cluster.QuorumLossFence, cluster.QuorumLossSurvive, cluster.QuorumLossLastNode
	for name, c := range map[string]struct {
		saved  uint64   // by an earlier process
		values []string // of the states with the indexes 1, 2 and so on
		want   uint64
	}{
		"from survive":           {values: []string{survive, survive, fence, fence}, want: 3},
		"from last_node":         {values: []string{lastNode, fence}, want: 2},
		"twice":                  {values: []string{survive, fence, survive, fence}, want: 4},
		"defined with fence":     {values: []string{"", fence, fence}},
		"undone":                 {values: []string{survive, fence, survive}},
		"removed":                {values: []string{survive, fence, ""}},
		"the log is read again":  {saved: 4, values: []string{survive, fence, survive}, want: 4},
		"undone after a restart": {saved: 1, values: []string{fence, survive}},
	} {
		f := fences{since: map[string]uint64{"web": c.saved}}
		before := cluster.NewState()
		for i, value := range c.values {
			after := stateWithWeb(uint64(i+1), value)
			f.note(before, after)
			before = after
		}
		assert.Equal(t, c.want, f.since["web"], name)
	}
}

func TestFencedSinceOutlastsTheLog(t *testing.T) {
	takeSnapshot := func(t *testing.T, s *Store) {
		s.publish(stateWithWeb(7, cluster.QuorumLossFence))
		taken, err := fsm{s}.Snapshot()
		require.NoError(t, err)
		require.NoError(t, taken.Persist(&raft.DiscardSnapshotSink{}))
	}
	getSnapshot := func(t *testing.T, s *Store) {
		st, _ := cluster.NewState().Apply(7, 1, addService("web", 1))
		data, err := st.Encode()
		require.NoError(t, err)
		require.NoError(t, fsm{s}.Restore(io.NopCloser(bytes.NewReader(data))))
	}
	for name, replaceLog := range map[string]func(*testing.T, *Store){"its own snapshot": takeSnapshot, "the leader's snapshot": getSnapshot} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				s := openNew(t)
				s.publish(stateWithWeb(5, cluster.QuorumLossSurvive))
				replaceLog(t, s)
				s = reopen(t, s)
				assert.Equal(t, map[string]uint64{"web": 7}, s.FencedSince())

				require.NoError(t, s.disk.update(func(r *record) { r.ServerID = "another log" }))
				assert.Empty(t, reopen(t, s).FencedSince(), "under another server id")
			})
		})
	}
}
