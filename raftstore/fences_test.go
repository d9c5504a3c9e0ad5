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
		st.Services["web"] = cluster.Service{Name: "web", QuorumLoss: quorumLoss}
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
		"never":                  {values: []string{survive, survive}},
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

// hookedDisk calls a function before each write of a key. Its error fails the write.
type hookedDisk struct {
	*revertedDisk
	onSet func() error
}

func (d *hookedDisk) Set(key, value []byte) error {
	if err := d.onSet(); err != nil {
		return err
	}
	return d.revertedDisk.Set(key, value)
}

// watchWrites gives the voter such a disk, and the service web with survive at index 5.
func (v *loneVoter) watchWrites() *hookedDisk {
	inner, _ := v.revert(1, "a")
	d := &hookedDisk{revertedDisk: inner, onSet: func() error { return nil }}
	v.disk.db = d
	require.NoError(v.t, v.readFences())
	v.publish(stateWithWeb(5, cluster.QuorumLossSurvive))
	return d
}

func (v *loneVoter) takeSnapshot() (end string, err error) {
	taken, err := fsm{v.Store}.Snapshot()
	require.NoError(v.t, err)
	sink := &recordingSink{}
	err = taken.Persist(sink)
	return sink.ends, err
}

func TestFencedSinceIsWrittenOnceForEachChange(t *testing.T) {
	asVoter(t, "a snapshot after each state", func(v *loneVoter) {
		d, writes := v.watchWrites(), 0
		d.onSet = func() error { writes++; return nil }
		for i, step := range []struct {
			quorumLoss string
			writes     int // so far
		}{
			{quorumLoss: cluster.QuorumLossSurvive, writes: 0},
			{quorumLoss: cluster.QuorumLossFence, writes: 1},
			{quorumLoss: cluster.QuorumLossFence, writes: 1},
			{quorumLoss: cluster.QuorumLossSurvive, writes: 2},
		} {
			v.publish(stateWithWeb(uint64(6+i), step.quorumLoss))
			_, err := v.takeSnapshot()
			require.NoError(v.t, err)
			assert.Equal(v.t, step.writes, writes, "step %d", i)
		}
	})
}

func TestFencedSinceIsWrittenAgainByTheNextSnapshot(t *testing.T) {
	for name, c := range map[string]struct {
		duringWrite func(*loneVoter) error
		end         string
		err         error
		want        map[string]uint64
	}{
		"the write fails": {
			duringWrite: func(*loneVoter) error { return errMedium },
			end:         "cancelled", err: errMedium, want: map[string]uint64{"web": 6},
		},
		"the change is undone meanwhile": {
			duringWrite: func(v *loneVoter) error { v.publish(stateWithWeb(7, cluster.QuorumLossSurvive)); return nil },
			end:         "closed", want: map[string]uint64{},
		},
	} {
		asVoter(t, name, func(v *loneVoter) {
			d := v.watchWrites()
			v.publish(stateWithWeb(6, cluster.QuorumLossFence))
			d.onSet = func() error { return c.duringWrite(v) }
			end, err := v.takeSnapshot()
			assert.ErrorIs(v.t, err, c.err)
			assert.Equal(v.t, c.end, end)

			d.onSet = func() error { return nil }
			_, err = v.takeSnapshot()
			require.NoError(v.t, err)
			require.NoError(v.t, v.readFences())
			assert.Equal(v.t, c.want, v.FencedSince())
		})
	}
}

// An agent that starts without a leader applies many entries in one step.
func TestFencedSinceHasTheEntryOfTheChangeAfterACatchUp(t *testing.T) {
	fenced := addService("web", 1).Define.Definition
	survives := fenced
	survives.QuorumLoss = cluster.QuorumLossSurvive
	for name, c := range map[string]struct {
		applied uint64 // by Raft, before the catch-up
		peer    position
		want    map[string]uint64
	}{
		"the service is known":        {applied: 3, peer: position{index: 5, term: 1}, want: map[string]uint64{"web": 4}},
		"the service is unknown":      {peer: position{index: 5, term: 1}, want: map[string]uint64{"web": 4}},
		"Raft has applied the change": {applied: 4, peer: position{index: 5, term: 1}, want: map[string]uint64{"web": 4}},
		"it ends before the change":   {peer: position{index: 3, term: 1}, want: map[string]uint64{}},
		"the catch-up fails":          {peer: position{index: 6, term: 1}, want: map[string]uint64{}},
	} {
		asVoter(t, name, func(v *loneVoter) {
			change := cluster.ServiceChange{Service: "web", Was: &survives, Definition: &fenced}
			v.write(commandEntry(cluster.Command{Define: &cluster.Define{Seed: 1, Definition: survives}}))
			v.write(commandEntry(cluster.Command{ChangeServices: &cluster.ChangeServices{Changes: []cluster.ServiceChange{change}}}))
			v.write(joinEntry("c"))
			v.write(raft.Log{Data: []byte("?")})
			v.fences.since = map[string]uint64{}
			for index := v.State().Index + 1; index <= c.applied; index++ {
				require.NoError(v.t, v.apply(index))
			}
			v.CatchUp(c.peer.index, c.peer.term)
			assert.Equal(v.t, c.want, v.FencedSince())
			assert.Equal(v.t, len(c.want) > 0, v.fences.unsaved, "the next snapshot saves it")
		})
	}
}
