package leader

import (
	"slices"
	"testing"
	"time"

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
			s.roles.seats = map[seatID]seat{}
			for _, passes := range c.ownerPasses {
				s.report("a", protocol.Role{Passes: passes})
				s.report("b", c.other)
				command := s.judge(time.Now(), s.history.State, database(c.barred...), s.roles.seats)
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
	s.wantError("grant", s.renew(r), nil)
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
		s.want("barred", slices.Contains(s.history.State.Services["db"].Barred, "b"), true)
		time.Sleep(sceneLease)
		s.want("a silent node", s.leases.rolesIn(time.Now(), "db")["b"], protocol.Role{})
	})
	inScene(t, "a dead owner", func(s *scene) {
		db := database()
		db.Buckets, db.Grace = 1, 2*time.Second
		s.history.State.Services["db"] = db
		s.history.Die("a")
		for _, owner := range []string{"a", "a", "b"} {
			s.report("b", protocol.Role{Passes: 1})
			s.commitRoles(s.t.Context(), time.Now())
			s.want("owner", s.history.State.Services["db"].Map.At(0).Owner, owner)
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
		s.wantError("grant", s.renew(r), nil)
		time.Sleep(2 * sceneLease)
		s.want("report", s.leases.rolesIn(time.Now(), "db")["b"], r.Roles["db"])
	})
}
