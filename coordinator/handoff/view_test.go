package handoff

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"earshot/raftstore/cluster"
)

// fakeViewLog is a store whose indexes the test sets.
type fakeViewLog struct{ applied, last uint64 }

func (l *fakeViewLog) State() *cluster.State  { return &cluster.State{Index: l.applied} }
func (l *fakeViewLog) Newest() *cluster.State { return &cluster.State{Index: l.last} }
func (l *fakeViewLog) LastCommand() uint64    { return l.last }

func TestAViewNeverGoesBackBehindItsFloor(t *testing.T) {
	log := &fakeViewLog{last: 9}
	v := NewView(log)
	for _, step := range []struct {
		name        string
		log         fakeViewLog
		raise, want uint64
	}{
		{name: "no leader", log: fakeViewLog{0, 9}, want: 9},
		{name: "during the replay", log: fakeViewLog{4, 9}, want: 9},
		{name: "the leader has truncated the log", log: fakeViewLog{8, 8}, want: 8},
		{name: "the replay has ended", log: fakeViewLog{9, 9}, want: 9},
		{name: "an entry that is not committed", log: fakeViewLog{9, 10}, want: 9},
		{name: "a takeover by that entry", log: fakeViewLog{9, 10}, raise: 10, want: 10},
	} {
		*log = step.log
		v.Raise(step.raise)
		assert.Equal(t, step.want, v.State().Index, "%s: index", step.name)
	}
}
