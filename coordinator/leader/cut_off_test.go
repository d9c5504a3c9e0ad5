package leader

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// cutOffParts is a node that the clients of db have not reached until some time.
type cutOffParts struct {
	*fakeParts
	until time.Time
}

func (p cutOffParts) CutOff(service string) time.Time {
	if service != "db" {
		return time.Time{}
	}
	return p.until
}

func TestTheGraceOfARoleBeginsAgainAfterTheLeaderWasCutOffG3O9(t *testing.T) {
	withLeader(t, "a second after the death", func(f *leaderFixture) {
		db := database()
		db.Buckets, db.Grace = 1, 2*time.Second
		f.history.State.Services["db"] = db
		f.history.Die("a")
		f.node = cutOffParts{&f.parts, time.Now().Add(time.Second)}
		for _, owner := range []string{"a", "a", "a", "b"} {
			f.report("b", protocol.Role{Passes: 1})
			f.commitRoles(f.t.Context(), time.Now())
			assert.Equal(f.t, owner, f.history.State.Services["db"].Map.At(0).Owner, "owner")
			time.Sleep(time.Second)
		}
	})
}

// A playedAbsence is a time in which the active node of db and of a second service is dead.
type playedAbsence struct {
	node   string
	cutOff time.Duration // for how long after the death the clients of db do not reach the leader
	lasts  time.Duration
}

// graceIn plays an absence, and returns after what time the grace of db is over. That is zero if the node returns first.
func (f *leaderFixture) graceIn(a playedAbsence, grace time.Duration) (over time.Duration) {
	db := database()
	db.Grace, db.Map = grace, coordtest.MapOf(cluster.Slot{Owner: a.node})
	second := db
	second.Name = "second"
	st, died := f.history.State, time.Now()
	st.Index++
	st.Nodes[a.node] = cluster.Node{Name: a.node, Failed: true, Changed: st.Index}
	for {
		now, away := time.Now(), time.Since(died)
		f.node = &f.parts
		if a.cutOff > 0 {
			f.node = cutOffParts{fakeParts: &f.parts, until: died.Add(min(away, a.cutOff))}
		}
		f.roles.noteDeaths(now, st)
		if f.graceOver(now, st, db) && over == 0 {
			over = away
		}
		f.graceOver(now, st, second)
		if away >= a.lasts {
			st.Nodes[a.node] = cluster.Node{Name: a.node}
			return over
		}
		time.Sleep(time.Second)
	}
}

func TestHowMuchGraceAnEarlierAbsenceLeavesG3O9(t *testing.T) {
	const grace = 5 * time.Second
	short := playedAbsence{node: "a", lasts: 3 * time.Second}
	for name, c := range map[string]struct {
		earlier playedAbsence
		times   int           // default: once
		serves  time.Duration // between the two absences
		cutOff  time.Duration // in the second one
		want    time.Duration
	}{
		"the node earns a part back":  {earlier: short, times: 3, serves: 4 * time.Second, want: 4 * time.Second},
		"a second absence":            {earlier: short, serves: time.Second, want: grace},
		"another node was absent":     {earlier: playedAbsence{node: "b", lasts: 3 * time.Second}, want: grace},
		"it uses one grace at most":   {earlier: playedAbsence{node: "a", lasts: time.Minute}, serves: 4 * grace, want: grace},
		"the leader was cut off then": {earlier: playedAbsence{node: "a", cutOff: 3 * time.Second, lasts: 3 * time.Second}, serves: time.Second, want: grace},
		"the leader is cut off now":   {earlier: short, serves: time.Second, cutOff: time.Second, want: time.Second + grace},
	} {
		withLeader(t, name, func(f *leaderFixture) {
			for range max(c.times, 1) {
				f.graceIn(c.earlier, grace)
				time.Sleep(c.serves)
			}
			assert.Equal(f.t, c.want, f.graceIn(playedAbsence{node: "a", cutOff: c.cutOff, lasts: 2 * grace}, grace), "grace")
		})
	}
}
