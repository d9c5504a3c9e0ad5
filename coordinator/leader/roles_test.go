package leader

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/plan"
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
		inScene(t, name, func(s *scene) {
			var bar, cleared []string
			s.roles.nodeRoles = map[nodeRoleKey]nodeRole{}
			for _, passes := range c.ownerPasses {
				s.report("a", protocol.Role{Passes: passes})
				s.report("b", c.other)
				command := s.decideBars(time.Now(), s.history.State, database(c.barred...), s.roles.nodeRoles)
				bar = append(bar, command.Bar...)
				cleared = append(cleared, command.Clear...)
				time.Sleep(sceneLease / 2)
			}
			if !slices.Equal(bar, c.bar) || !slices.Equal(cleared, c.clear) {
				s.t.Errorf("bars %v and clears %v, want %v and %v", bar, cleared, c.bar, c.clear)
			}
		})
	}
}

// report has a node renew its lease with its part in db.
func (s *scene) report(node string, part protocol.Role) {
	r := s.request(node)
	r.Roles = map[string]protocol.Role{"db": part}
	assert.NoError(s.t, s.renew(r), "grant")
}

func TestTheLeaderCommitsBarsAndTheEndOfAGraceO8O9(t *testing.T) {
	inScene(t, "a second primary", func(s *scene) {
		s.history.State.Services["db"] = database()
		for passes := range uint64(5) {
			s.report("a", protocol.Role{Passes: passes})
			s.report("b", protocol.Role{Passes: passes})
			s.commitRoles(s.t.Context(), time.Now())
			time.Sleep(sceneLease / 2)
		}
		assert.True(s.t, slices.Contains(s.history.State.Services["db"].Barred, "b"), "barred")
		time.Sleep(sceneLease)
		assert.Equal(s.t, protocol.Role{}, s.leases.rolesIn(time.Now(), "db")["b"], "a silent node")
	})
	inScene(t, "a dead owner", func(s *scene) {
		db := database()
		db.Buckets, db.Grace = 1, 2*time.Second
		s.history.State.Services["db"] = db
		s.history.Die("a")
		for _, owner := range []string{"a", "a", "b"} {
			s.report("b", protocol.Role{Passes: 1})
			s.commitRoles(s.t.Context(), time.Now())
			assert.Equal(s.t, owner, s.history.State.Services["db"].Map.At(0).Owner, "owner")
			_, permitted := s.roles.permitted([]cluster.Move{{Service: "db", To: "b"}})
			assert.Equal(s.t, owner == "b", permitted, "a plan may move the role")
			time.Sleep(time.Second)
		}
	})
}

// A node with a longer lease reports less often. It must not drop out of the rivals in between.
func TestAReportOfARoleLastsForTheNodesOwnLeaseO8(t *testing.T) {
	inScene(t, "a longer lease", func(s *scene) {
		r := s.request("b")
		r.Lease = 10 * sceneLease
		settings := cluster.NodeSettings{Node: "b", ServerID: "id-b", Weight: 1, Lease: r.Lease}
		s.history.Must(cluster.Command{NodeSettings: &settings})
		r.Roles = map[string]protocol.Role{"db": {Passes: 1}}
		assert.NoError(s.t, s.renew(r), "grant")
		time.Sleep(2 * sceneLease)
		assert.Equal(s.t, r.Roles["db"], s.leases.rolesIn(time.Now(), "db")["b"], "report")
	})
}

func TestOnlyNewsOfARoleIsCommittedO8O9(t *testing.T) {
	inScene(t, "no primary follows a dead one", func(s *scene) {
		db := database()
		db.Buckets, db.Grace = 1, time.Second
		s.history.State.Services["db"] = db
		s.history.Die("a")
		before := s.history.State.Index
		for range 3 {
			s.report("b", protocol.Role{Replica: true})
			s.commitRoles(s.t.Context(), time.Now())
			time.Sleep(time.Second)
		}
		assert.Equal(s.t, before, s.history.State.Index, "index")
	})
	inScene(t, "a witness is off", func(s *scene) {
		s.history.State.Services["db"] = database()
		s.history.State.Nodes["w"] = cluster.Node{Name: "w", Witness: true, Failed: true}
		for passes := range uint64(6) {
			s.report("a", protocol.Role{Passes: passes})
			s.commitRoles(s.t.Context(), time.Now())
			time.Sleep(sceneLease / 2)
		}
		assert.Equal(s.t, 0, len(s.history.State.Services["db"].Barred), "bars")
	})
	inScene(t, "a planned move is left to the plan", func(s *scene) {
		db := database()
		db.Buckets, db.RoleBy = 1, cluster.RoleByEarshot
		s.history.State.Services["db"] = db
		s.history.State.Nodes["a"] = cluster.Node{Name: "a", Weight: 1, Out: true}
		s.commitRoles(s.t.Context(), time.Now())
		assert.Equal(s.t, "a", s.history.State.Services["db"].Map.At(0).Owner, "owner")
	})
}

func TestAServerThatDidNotComeUpReplacesNoWorkingOneR7(t *testing.T) {
	for name, c := range map[string]struct {
		roleBy                 string
		startFailed, permitted bool
	}{
		"it has not failed":   {cluster.RoleByHook, false, true},
		"it has":              {cluster.RoleByHook, true, false},
		"there is no role_by": {"", true, true},
	} {
		inScene(t, name, func(s *scene) {
			db := database()
			db.RoleBy = c.roleBy
			s.history.State.Services["db"] = db
			s.report("b", protocol.Role{StartFailed: c.startFailed})
			s.commitRoles(s.t.Context(), time.Now())
			moves, all := s.roles.permitted([]cluster.Move{{Service: "db", To: "b"}})
			assert.Equal(s.t, c.permitted, len(moves) > 0, "it moves")
			assert.Equal(s.t, c.permitted, all, "the plan is whole")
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
		inScene(t, name, func(s *scene) {
			st, db := s.history.State, database()
			db.RoleBy = cluster.RoleByHook
			if c.noRoleBy {
				db.RoleBy = ""
			}
			st.Services["db"] = db
			for node, n := range st.Nodes {
				s.report(node, protocol.Role{StartFailed: node == c.startFailed})
				if node == c.notReady {
					n.NotReady = map[string]string{"db": "eth1 is down"}
					st.Nodes[node] = n
				}
			}
			assert.ErrorIs(s.t, s.checkStandbys(st, c.out), c.want, "out")
		})
	}
}

func TestAStandbyIsReadyOnlyByItsOwnWordO9(t *testing.T) {
	inScene(t, "the active node has no link", func(s *scene) {
		db := database()
		db.RoleBy, db.Grace = cluster.RoleByHook, 4*sceneLease
		s.history.State.Services["db"] = db
		a := s.history.State.Nodes["a"]
		a.NotReady = map[string]string{"db": "interface eth1 has no carrier"}
		s.history.State.Nodes["a"] = a
		mayMove := func() bool {
			s.commitRoles(s.t.Context(), time.Now())
			_, permitted := s.roles.permitted([]cluster.Move{{Service: "db", To: "b"}})
			return permitted
		}
		s.leases.entry(time.Now(), s.b())
		assert.False(s.t, mayMove(), "before the standby is heard")
		for heard := time.Duration(0); heard <= db.Grace; heard += sceneLease / 2 {
			s.report("b", protocol.Role{Passes: 1})
			assert.Equal(s.t, heard == db.Grace, mayMove(), "after "+heard.String())
			time.Sleep(sceneLease / 2)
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
		"within the grace":         {cluster.RoleByHook, noLink, false, grace - 1, true},
		"after it":                 {cluster.RoleByHook, noLink, false, grace, false},
		"the owner's server fails": {cluster.RoleByHook, "connection refused", false, 0, false},
		"the owner is out":         {cluster.RoleByHook, noLink, true, 0, false},
		"a promoted replica":       {cluster.RoleByDatabase, noLink, false, 0, false},
	} {
		v, st := database(), cluster.NewState()
		v.RoleBy, v.Grace = c.roleBy, grace
		owner := cluster.Node{Name: "a", Out: c.ownerOut, NotReady: map[string]string{v.Name: c.ownerFault}}
		if c.ownerFault != noLink { // the result of a check comes with that of its fallback
			owner.FallbackReady = map[string]bool{v.Name: false}
		}
		st.Nodes["a"] = owner
		if got := standbyMustWait(st, v, c.ready); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}
