package role

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/internal/devtools/testenv"
	"earshot/raftstore/cluster"
)

func TestWhatAReplicaRecordsO8(t *testing.T) {
	trusted := Record{ReplicaIn: tenure, Trusted: true}
	for name, c := range map[string]struct {
		was   Record
		facts Facts
		want  Record
	}{
		"it has no bar":                  {Record{}, Facts{Incumbent: Gone}, trusted},
		"it was barred while it ran":     {Record{Trusted: true, watched: true}, Facts{Incumbent: Gone, Barred: true}, trusted},
		"it was barred while it was off": {Record{Trusted: true}, Facts{Incumbent: Gone, Barred: true}, Record{ReplicaIn: longAgo}},
		"and returns beside the primary": {Record{Trusted: true}, Facts{Incumbent: Serving, Barred: true}, Record{ReplicaIn: tenure}},
		"a former primary":               {Record{}, Facts{Incumbent: Serving, Barred: true}, Record{ReplicaIn: tenure}},
		"with nothing to replicate":      {Record{}, Facts{Incumbent: Gone, Barred: true}, Record{}},
	} {
		c.was.NoteReplica(c.facts, tenure)
		c.want.WasReplica, c.want.watched = true, true
		assert.Equal(t, c.want, c.was, name)
	}
}

func TestAClaimedRoleHoldsUntilTheLogMovesItO12(t *testing.T) {
	_, v := database(t, ready, ready)
	peers, unmoved := v, v
	peers.Active = ""
	unmoved.Map = mapOf(t, cluster.Slot{})
	assert.True(t, Record{ClaimedAt: tenure}.Holds(v), "claimed after the last move")
	assert.False(t, Record{ClaimedAt: tenure - 1}.Holds(v), "moved since")
	assert.False(t, Record{ClaimedAt: tenure}.Holds(peers), "all nodes are active")
	assert.False(t, Record{}.Holds(unmoved), "neither claimed nor moved")
}

func TestAPromotionCountsForFiveMinutesO8(t *testing.T) {
	var r Record
	now := time.Now()
	primaryAfter := func(d time.Duration) {
		now = now.Add(d)
		r.NotePrimary(Facts{}, now)
	}
	primaryAfter(0)
	primaryAfter(time.Hour)
	assert.Equal(t, Record{watched: true}, r, "it has never been a replica")
	for range 2 {
		r.NoteReplica(Facts{}, tenure)
		primaryAfter(0)
		assert.False(t, r.Trusted, "trusted")
		assert.False(t, r.WasReplica, "last a replica")
		primaryAfter(5 * time.Minute)
		testenv.Equal(t, tenure, r.ReplicaIn, "a replica in")
		primaryAfter(time.Second)
		testenv.Equal(t, longAgo, r.ReplicaIn, "and later")
	}
}

func TestWhichPrimaryCountsAsPromotedO8(t *testing.T) {
	for name, c := range map[string]struct {
		was              Record
		barred, promoted bool
	}{
		"its server has run all the time":  {was: Record{Trusted: true, watched: true}, barred: true, promoted: true},
		"it was away":                      {was: Record{Trusted: true}, barred: true, promoted: false},
		"too briefly for a bar":            {was: Record{Trusted: true}, barred: false, promoted: true},
		"the last agent saw the promotion": {barred: true, promoted: true},
	} {
		c.was.ReplicaIn = tenure
		c.was.NotePrimary(Facts{Barred: c.barred}, time.Now())
		assert.Equal(t, c.promoted, c.was.ReplicaIn == tenure, name)
	}
}

func TestWhichDatabaseMayBeAStartingPrimaryO8(t *testing.T) {
	assert.True(t, Record{}.MayRecover(true), "a former primary that was away")
	assert.False(t, Record{}.MayRecover(false), "it has no bar")
	var r Record
	r.NotePrimary(Facts{}, time.Now())
	assert.False(t, r.MayRecover(true), "its server has run all the time")
	r.NoteDown()
	assert.True(t, r.MayRecover(true), "its server was gone")
	assert.False(t, Record{WasReplica: true}.MayRecover(true), "it was last a replica")
}
