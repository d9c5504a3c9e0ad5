package view

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"earshot/raftstore/cluster"
)

// fakeLog is a store whose indexes the test sets.
type fakeLog struct{ applied, last uint64 }

func (l *fakeLog) State() *cluster.State  { return &cluster.State{Index: l.applied} }
func (l *fakeLog) Newest() *cluster.State { return &cluster.State{Index: l.last} }
func (l *fakeLog) LastCommand() uint64    { return l.last }

func TestAViewNeverGoesBackBehindItsFloor(t *testing.T) {
	log := &fakeLog{last: 9}
	v := New(log)
	for _, step := range []struct {
		name        string
		log         fakeLog
		raise, want uint64
	}{
		{name: "no leader", log: fakeLog{0, 9}, want: 9},
		{name: "during the replay", log: fakeLog{4, 9}, want: 9},
		{name: "the leader has truncated the log", log: fakeLog{8, 8}, want: 8},
		{name: "the replay has ended", log: fakeLog{9, 9}, want: 9},
		{name: "an entry that is not committed", log: fakeLog{9, 10}, want: 9},
		{name: "a takeover by that entry", log: fakeLog{9, 10}, raise: 10, want: 10},
	} {
		*log = step.log
		v.Raise(step.raise)
		assert.Equal(t, step.want, v.State().Index, "%s: index", step.name)
	}
}
