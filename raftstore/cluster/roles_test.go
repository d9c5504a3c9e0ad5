package cluster

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/hashmode"
)

func assertRefused(t *testing.T, s *State, c Command, want error) {
	t.Helper()
	_, err := s.Apply(s.Index+1, 1, c)
	assert.ErrorIs(t, err, want)
}

// withRole is a state of nodes a, b and c. Node a is active for db, and for admin, which follows it.
func withRole(t *testing.T, roleBy string) *State {
	s := replay(t, join("a"), join("b"), join("c"))
	for name, follows := range map[string]string{"db": "", "admin": "db"} {
		d := Definition{Name: name, Follows: follows, Active: ActiveOne, RoleBy: roleBy, Buckets: 1, Grace: time.Second}
		s.Services[name] = Service{Definition: d, Map: withoutOwner(1)}
		s.editSlots(name, hashmode.Range(0, 0), func(Slot) Slot { return Slot{Owner: "a"} })
	}
	return s
}

// failChecks has the check of a service fail on the nodes, which have one letter each.
func failChecks(s *State, service, nodes string) {
	for name := range strings.SplitSeq(nodes, "") {
		n := s.Nodes[name].withReason(service, "its check fails")
		n.FallbackReady = map[string]bool{}
		for failing := range n.NotReady {
			n.FallbackReady[failing] = false
		}
		s.Nodes[name] = n
	}
}

func editService(s *State, name string, edit func(*Service)) {
	v := s.Services[name]
	edit(&v)
	s.Services[name] = v
}

func setRole(s *State, c SetRole) Command {
	c.Service, c.Epoch = "db", s.Epoch
	return Command{SetRole: &c}
}

func died(t *testing.T, s *State, node string) *State {
	return mustApply(t, s, Command{NodeDead: &NodeDead{Node: node, Term: 1, Epoch: s.Epoch}})
}

func TestWhoMayGetTheRoleO7O8O10(t *testing.T) {
	for name, c := range map[string]struct{ by, dbFails, adminFails, adminIsNew, barred, dead, want string }{
		"a primary keeps it":          {by: RoleByDatabase, want: "a"},
		"another primary gets it":     {by: RoleByDatabase, dbFails: "a", want: "bc"},
		"but not a barred one":        {by: RoleByDatabase, dbFails: "a", barred: "b", want: "c"},
		"not even as the last one":    {by: RoleByDatabase, dead: "a", dbFails: "c", barred: "b"},
		"nor a replica":               {by: RoleByDatabase, dead: "a", dbFails: "bc"},
		"any node that passes":        {by: RoleByEarshot, want: "abc"},
		"if it serves all addresses":  {by: RoleByEarshot, adminFails: "ac", want: "b"},
		"a new address moves nothing": {by: RoleByEarshot, adminIsNew: "a", want: "abc"},
		"the owner stays if all fail": {by: RoleByEarshot, dbFails: "abc", want: "a"},
		"unless another does better":  {by: RoleByEarshot, dbFails: "abc", adminFails: "a", want: "bc"},
		"or it is dead":               {by: RoleByEarshot, dead: "a", dbFails: "bc", adminFails: "bc", want: "bc"},
		"or Earshot does not decide":  {dbFails: "abc", want: "abc"},
	} {
		s := withRole(t, c.by)
		s = mustApply(t, s, setRole(s, SetRole{Bar: []string{c.barred}}))
		if c.dead != "" {
			s = died(t, s, c.dead)
		}
		if c.adminIsNew != "" {
			s.Nodes[c.adminIsNew] = s.Nodes[c.adminIsNew].withReason("admin", AwaitsCheck)
		}
		failChecks(s, "db", c.dbFails)
		failChecks(s, "admin", c.adminFails)
		for range 100 { // the order of a map must not matter
			got := strings.Join(slices.Sorted(maps.Keys(s.Eligible("admin"))), "")
			require.Equal(t, c.want, got, "%s: eligible", name)
		}
	}
}

func TestTheLogBarsFormerPrimariesO8(t *testing.T) {
	s := withRole(t, RoleByDatabase)
	failChecks(s, "db", "b") // the last that a leader has heard of it
	s = mustApply(t, s, setRole(s, SetRole{Active: "b"}))
	assert.True(t, s.Nodes["b"].Serves("db"), "the claimant serves")
	assert.Equal(t, []string{"a"}, s.Services["db"].Barred, "after a move")
	assert.Nil(t, s.Services["admin"].Barred, "the follower's")
	assert.False(t, s.Services["admin"].FollowsPrimary(), "the follower has a primary of its own")
	late := setRole(s, SetRole{Clear: []string{"c"}})
	s = mustApply(t, s, setRole(s, SetRole{Bar: []string{"b", "c", "stranger"}, Clear: []string{"a"}}))
	assert.Equal(t, []string{"c"}, s.Services["db"].Barred, "after a report")
	assertRefused(t, s, late, ErrMapChanged)

	byEarshot := s.clone()
	editService(byEarshot, "db", func(v *Service) { v.RoleBy = RoleByEarshot })
	byEarshot.settleRoles(s.Index, s)
	assert.Nil(t, byEarshot.Services["db"].Barred, "once Earshot decides")

	allActive := withRole(t, RoleByDatabase)
	editService(allActive, "db", func(v *Service) { v.Active = ActiveAll })
	assertRefused(t, allActive, setRole(allActive, SetRole{}), ErrUnknownService)
	s.settleRoles(s.Index, allActive)
	assert.Nil(t, s.Services["db"].Barred, "after all nodes were active")
}

func TestOnlyForceMovesToASecondPrimaryO8(t *testing.T) {
	move := func(node string, force bool) Command {
		return Command{Pin: &Pin{Service: "db", Buckets: "0", Node: node, Force: force}}
	}
	s := withRole(t, RoleByDatabase)
	failChecks(s, "db", "c")
	assertRefused(t, s, move("b", false), ErrSecondPrimary)
	assertRefused(t, s, move("c", false), ErrNotServing)
	mustApply(t, s, move("a", false))
	mustApply(t, s, move("", false))
	assert.Equal(t, "b", mustApply(t, s, move("b", true)).Services["db"].Map.At(0).Owner, "owner")

	s = withRole(t, RoleByEarshot)
	failChecks(s, "admin", "b")
	assertRefused(t, s, move("b", false), ErrNotServing)
}

func TestAFollowerMovesInTheEntryOfItsLeadO10(t *testing.T) {
	alive := withRole(t, RoleByEarshot)
	for s, former := range map[*State][]string{alive: {"a"}, died(t, alive, "a"): nil} {
		moves := []Move{{Service: "db", Buckets: "0", To: "b"}}
		s = mustApply(t, s, Command{Assign: &Assign{Epoch: s.Epoch, Moves: moves}})
		want := Slot{Owner: "b", FormerOwners: former, MovedAt: s.Index}
		s = mustApply(t, s, join("d")) // a later entry moves nothing
		for name, v := range s.Services {
			assert.Equal(t, want, v.Map.At(0), name)
		}
	}
	pinned := mustApply(t, alive, Command{Pin: &Pin{Service: "db", Buckets: "0", Node: "b"}})
	assert.Equal(t, "b", pinned.Services["admin"].Map.At(0).Pin, "the follower's pin")
	editService(alive, "db", func(v *Service) { v.Nodes = []string{"a", "b"} })
	s := mustApply(t, alive, join("d"))
	assert.Equal(t, NotInNodes, s.Nodes["c"].NotReady["admin"], "a node that the lead lacks")
}
