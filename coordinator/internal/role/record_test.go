package role

import (
	"testing"
	"time"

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
		expect(t, name, c.was, c.want)
	}
}

func TestAClaimedRoleHoldsUntilTheLogMovesItO12(t *testing.T) {
	_, v := database(t, ready, ready)
	peers, unmoved := v, v
	peers.Active = ""
	unmoved.Map = mapOf(t, cluster.Slot{})
	expect(t, "claimed after the last move", Record{ClaimedAt: tenure}.Holds(v), true)
	expect(t, "moved since", Record{ClaimedAt: tenure - 1}.Holds(v), false)
	expect(t, "all nodes are active", Record{ClaimedAt: tenure}.Holds(peers), false)
	expect(t, "neither claimed nor moved", Record{}.Holds(unmoved), false)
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
	expect(t, "it has never been a replica", r, Record{watched: true})
	for range 2 {
		r.NoteReplica(Facts{}, tenure)
		primaryAfter(0)
		expect(t, "trusted", r.Trusted, false)
		expect(t, "last a replica", r.WasReplica, false)
		primaryAfter(5 * time.Minute)
		expect(t, "a replica in", r.ReplicaIn, tenure)
		primaryAfter(time.Second)
		expect(t, "and later", r.ReplicaIn, longAgo)
	}
}

func TestWhichPrimaryCountsAsPromotedO8(t *testing.T) {
	for name, c := range map[string]struct {
		was              Record
		barred, promoted bool
	}{
		"its server has run all the time":  {Record{Trusted: true, watched: true}, true, true},
		"it was away":                      {Record{Trusted: true}, true, false},
		"too briefly for a bar":            {Record{Trusted: true}, false, true},
		"the last agent saw the promotion": {Record{}, true, true},
	} {
		c.was.ReplicaIn = tenure
		c.was.NotePrimary(Facts{Barred: c.barred}, time.Now())
		expect(t, name, c.was.ReplicaIn == tenure, c.promoted)
	}
}

func TestWhichDatabaseMayBeAStartingPrimaryO8(t *testing.T) {
	expect(t, "a former primary that was away", Record{}.MayRecover(true), true)
	expect(t, "it has no bar", Record{}.MayRecover(false), false)
	var r Record
	r.NotePrimary(Facts{}, time.Now())
	expect(t, "its server has run all the time", r.MayRecover(true), false)
	r.NoteDown()
	expect(t, "its server was gone", r.MayRecover(true), true)
	expect(t, "it was last a replica", Record{WasReplica: true}.MayRecover(true), false)
}
