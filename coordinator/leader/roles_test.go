package leader

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/leader/plan"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

func TestASecondPrimaryIsBarredAfterTwoChecksOfTheFirstO8(t *testing.T) {
	primary, replica := protocol.Role{Passes: 1}, protocol.Role{Replica: true}
	b := []string{"b"}
	for name, c := range map[string]struct {
		ownerPasses        []uint64 // at each look, half a lease apart
		other              protocol.Role
		barred, bar, clear []string
	}{
		"two checks":                    {ownerPasses: []uint64{5, 5, 6, 7}, other: primary, bar: b},
		"one may have begun before":     {ownerPasses: []uint64{5, 5, 6, 6}, other: primary},
		"reports of the first lease":    {ownerPasses: []uint64{5, 9, 9, 9}, other: primary},
		"the owner's agent counts anew": {ownerPasses: []uint64{5, 5, 1, 3}, other: primary, bar: b},
		"the owner was no primary":      {ownerPasses: []uint64{5, 5, 0, 7}, other: primary},
		"a replica":                     {ownerPasses: []uint64{5, 5, 6, 7}, other: replica},
		"barred, and still a primary":   {ownerPasses: []uint64{5, 5, 6, 7}, other: primary, barred: b},
		"barred, and down":              {ownerPasses: []uint64{5}, barred: b},
		"barred, and briefly a replica": {ownerPasses: []uint64{5, 5, 6}, other: replica, barred: b},
		"barred, and a replica of none": {ownerPasses: []uint64{0, 0, 0, 0}, other: replica, barred: b},
		"barred, and a replica":         {ownerPasses: []uint64{5, 5, 6, 7}, other: replica, barred: b, clear: b},
	} {
		withLeader(t, name, func(f *leaderFixture) {
			var bar, cleared []string
			f.roles.nodeRoles = map[nodeRoleKey]nodeRole{}
			for _, passes := range c.ownerPasses {
				f.report("a", protocol.Role{Passes: passes})
				f.report("b", c.other)
				command := f.decideBars(time.Now(), f.history.State, database(c.barred...), f.roles.nodeRoles)
				bar = append(bar, command.Bar...)
				cleared = append(cleared, command.Clear...)
				time.Sleep(fixtureLease / 2)
			}
			if !slices.Equal(bar, c.bar) || !slices.Equal(cleared, c.clear) {
				f.t.Errorf("bars %v and clears %v, want %v and %v", bar, cleared, c.bar, c.clear)
			}
		})
	}
}

// report has a node renew its lease with its part in db.
func (f *leaderFixture) report(node string, part protocol.Role) {
	r := f.request(node)
	r.Roles = map[string]protocol.Role{"db": part}
	assert.NoError(f.t, f.renew(r), "grant")
}

func TestTheLeaderCommitsBarsAndTheEndOfAGraceO8O9(t *testing.T) {
	withLeader(t, "a second primary", func(f *leaderFixture) {
		f.history.State.Services["db"] = database()
		for passes := range uint64(5) {
			f.report("a", protocol.Role{Passes: passes})
			f.report("b", protocol.Role{Passes: passes})
			f.commitRoles(f.t.Context(), time.Now())
			time.Sleep(fixtureLease / 2)
		}
		assert.True(f.t, slices.Contains(f.history.State.Services["db"].Barred, "b"), "barred")
		time.Sleep(fixtureLease)
		assert.Equal(f.t, protocol.Role{}, f.leases.rolesIn(time.Now(), "db")["b"], "a silent node")
	})
	withLeader(t, "a dead owner", func(f *leaderFixture) {
		db := database()
		db.Buckets, db.Grace = 1, 2*time.Second
		f.history.State.Services["db"] = db
		f.history.Die("a")
		for _, owner := range []string{"a", "a", "b"} {
			f.report("b", protocol.Role{Passes: 1})
			f.commitRoles(f.t.Context(), time.Now())
			assert.Equal(f.t, owner, f.history.State.Services["db"].Map.At(0).Owner, "owner")
			_, permitted := f.roles.permitted([]cluster.Move{{Service: "db", To: "b"}})
			assert.Equal(f.t, owner == "b", permitted, "a plan may move the role")
			time.Sleep(time.Second)
		}
	})
}

// A node with a longer lease reports less often. It must not drop out of the rivals in between.
func TestAReportOfARoleLastsForTheNodesOwnLeaseO8(t *testing.T) {
	withLeader(t, "a longer lease", func(f *leaderFixture) {
		r := f.request("b")
		r.Lease = 10 * fixtureLease
		settings := cluster.NodeSettings{Node: "b", ServerID: "id-b", Weight: 1, Lease: r.Lease}
		f.history.Must(cluster.Command{NodeSettings: &settings})
		r.Roles = map[string]protocol.Role{"db": {Passes: 1}}
		assert.NoError(f.t, f.renew(r), "grant")
		time.Sleep(2 * fixtureLease)
		assert.Equal(f.t, r.Roles["db"], f.leases.rolesIn(time.Now(), "db")["b"], "report")
	})
}

func TestOnlyNewsOfARoleIsCommittedO8O9(t *testing.T) {
	withLeader(t, "no primary follows a dead one", func(f *leaderFixture) {
		db := database()
		db.Buckets, db.Grace = 1, time.Second
		f.history.State.Services["db"] = db
		f.history.Die("a")
		before := f.history.State.Index
		for range 3 {
			f.report("b", protocol.Role{Replica: true})
			f.commitRoles(f.t.Context(), time.Now())
			time.Sleep(time.Second)
		}
		assert.Equal(f.t, before, f.history.State.Index, "index")
	})
	withLeader(t, "a witness is off", func(f *leaderFixture) {
		f.history.State.Services["db"] = database()
		f.history.State.Nodes["w"] = cluster.Node{Name: "w", Witness: true, Failed: true}
		for passes := range uint64(6) {
			f.report("a", protocol.Role{Passes: passes})
			f.commitRoles(f.t.Context(), time.Now())
			time.Sleep(fixtureLease / 2)
		}
		assert.Equal(f.t, 0, len(f.history.State.Services["db"].Barred), "bars")
	})
	withLeader(t, "a planned move is left to the plan", func(f *leaderFixture) {
		db := database()
		db.Buckets, db.RoleBy = 1, cluster.RoleByEarshot
		f.history.State.Services["db"] = db
		f.history.State.Nodes["a"] = cluster.Node{Name: "a", Weight: 1, Out: true}
		f.commitRoles(f.t.Context(), time.Now())
		assert.Equal(f.t, "a", f.history.State.Services["db"].Map.At(0).Owner, "owner")
	})
}

func TestAServerThatDidNotComeUpReplacesNoWorkingOneR7(t *testing.T) {
	for name, c := range map[string]struct {
		roleBy                 string
		startFailed, permitted bool
	}{
		"it has not failed":   {roleBy: cluster.RoleByHook, startFailed: false, permitted: true},
		"it has":              {roleBy: cluster.RoleByHook, startFailed: true, permitted: false},
		"there is no role_by": {startFailed: true, permitted: true},
	} {
		withLeader(t, name, func(f *leaderFixture) {
			db := database()
			db.RoleBy = c.roleBy
			f.history.State.Services["db"] = db
			f.report("b", protocol.Role{StartFailed: c.startFailed})
			f.commitRoles(f.t.Context(), time.Now())
			moves, all := f.roles.permitted([]cluster.Move{{Service: "db", To: "b"}})
			assert.Equal(f.t, c.permitted, len(moves) > 0, "it moves")
			assert.Equal(f.t, c.permitted, all, "the plan is whole")
		})
	}
}

func TestTheLastWorkingServerIsNotTakenOutR7(t *testing.T) {
	for name, c := range map[string]struct {
		out, startFailed, notReady string
		noRoleBy                   bool
		want                       error
	}{
		"the standby works":          {out: "a"},
		"its server did not come up": {out: "a", startFailed: "b", want: plan.ErrOnlyServer},
		"it is not ready":            {out: "a", notReady: "b", want: plan.ErrOnlyServer},
		"the active node fails, too": {out: "a", startFailed: "b", notReady: "a"},
		"there is no role_by":        {out: "a", notReady: "b", noRoleBy: true},
		"the standby is taken out":   {out: "b", startFailed: "a"},
	} {
		withLeader(t, name, func(f *leaderFixture) {
			st, db := f.history.State, database()
			db.RoleBy = cluster.RoleByHook
			if c.noRoleBy {
				db.RoleBy = ""
			}
			st.Services["db"] = db
			for node, n := range st.Nodes {
				f.report(node, protocol.Role{StartFailed: node == c.startFailed})
				if node == c.notReady {
					n.NotReady = map[string]string{"db": "eth1 is down"}
					st.Nodes[node] = n
				}
			}
			assert.ErrorIs(f.t, f.checkStandbys(st, c.out), c.want, "out")
		})
	}
}

func TestStandbyIsReadyOnlyByItsOwnReportO9(t *testing.T) {
	withLeader(t, "the active node has no link", func(f *leaderFixture) {
		db := database()
		db.RoleBy, db.Grace = cluster.RoleByHook, 4*fixtureLease
		f.history.State.Services["db"] = db
		a := f.history.State.Nodes["a"]
		a.NotReady = map[string]string{"db": "interface eth1 has no carrier"}
		f.history.State.Nodes["a"] = a
		mayMove := func() bool {
			f.commitRoles(f.t.Context(), time.Now())
			_, permitted := f.roles.permitted([]cluster.Move{{Service: "db", To: "b"}})
			return permitted
		}
		f.leases.entry(time.Now(), f.b())
		assert.False(f.t, mayMove(), "before the standby is heard")
		for heard := time.Duration(0); heard <= db.Grace; heard += fixtureLease / 2 {
			f.report("b", protocol.Role{Passes: 1})
			assert.Equal(f.t, heard == db.Grace, mayMove(), "after "+heard.String())
			time.Sleep(fixtureLease / 2)
		}
	})
}

func TestAStandbyWhoseLinkHasJustReturnedWaitsO9(t *testing.T) {
	const grace, noLink = 6 * time.Second, "interface eth1 has no carrier"
	for name, c := range map[string]struct {
		roleBy, ownerFault string
		ownerOut           bool
		ready              time.Duration
		want               bool
	}{
		"within the grace":         {roleBy: cluster.RoleByHook, ownerFault: noLink, ready: grace - 1, want: true},
		"after it":                 {roleBy: cluster.RoleByHook, ownerFault: noLink, ready: grace, want: false},
		"the owner's server fails": {roleBy: cluster.RoleByHook, ownerFault: "connection refused", want: false},
		"the owner is out":         {roleBy: cluster.RoleByHook, ownerFault: noLink, ownerOut: true, want: false},
		"a promoted replica":       {roleBy: cluster.RoleByDatabase, ownerFault: noLink, want: false},
	} {
		v, st := database(), cluster.NewState()
		v.RoleBy, v.Grace = c.roleBy, grace
		owner := cluster.Node{Name: "a", Out: c.ownerOut, NotReady: map[string]string{v.Name: c.ownerFault}}
		if c.ownerFault != noLink { // the result of a check comes with that of its fallback
			owner.FallbackReady = map[string]bool{v.Name: false}
		}
		st.Nodes["a"] = owner
		assert.Equal(t, c.want, standbyMustWait(st, v, c.ready), name)
	}
}
