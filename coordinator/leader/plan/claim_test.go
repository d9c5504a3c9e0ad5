package plan_test

import (
	"reflect"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/leader/plan"
	"earshot/raftstore/cause"
	"earshot/raftstore/cluster"
)

func TestTheLogGivesAClaimantAllBucketsS12(t *testing.T) {
	shutDown := func(n *cluster.Node) { n.NotReady = map[string]string{"web": cause.ShutdownText} }
	for name, c := range map[string]struct {
		change   func(*cluster.Node)
		commands int
	}{
		"it lives":         {change: func(*cluster.Node) {}, commands: 1},
		"it restarts":      {change: func(n *cluster.Node) { n.RestartLease = time.Second }, commands: 2},
		"it is dead":       {change: func(n *cluster.Node) { n.Failed = true }, commands: 2},
		"it was shut down": {change: shutDown, commands: 2},
		"and is on probation": {change: func(n *cluster.Node) {
			shutDown(n)
			n.OnProbation = true
		}, commands: 3},
	} {
		t.Run(name, func(t *testing.T) {
			h := coordtest.ShorterLease(t)
			claimant := h.State.Nodes["b"]
			c.change(&claimant)
			h.State.Nodes["b"] = claimant
			for i := range c.commands {
				command, needed := plan.EnterClaim(h.State, "b", h.Term)
				require.True(t, needed, "done after %d commands, want %d", i, c.commands)
				h.Must(command)
			}
			_, needed := plan.EnterClaim(h.State, "b", h.Term)
			assert.False(t, needed, "it needs more commands")
			assert.Equal(t, 4, h.Counts("web")["b"], "buckets: %v", h.Counts("web"))
		})
	}
}

func TestTheBucketsOfAClaimMoveInOneStepL6(t *testing.T) {
	const buckets = 32768
	for value, atOnce := range map[string]bool{cluster.QuorumLossLastNode: true, cluster.QuorumLossFence: false} {
		h := coordtest.NewHistory(t)
		for _, name := range []string{"a", "b", "c"} {
			h.Join(name, 1)
		}
		h.Define("web", buckets)
		h.Change("web", func(d *cluster.Definition) { d.QuorumLoss = value })
		h.Replan()
		for range 2 {
			command, _ := plan.EnterClaim(h.State, "b", h.Term)
			h.Must(command)
		}
		hasAll := h.Counts("web")["b"] == buckets
		assert.Equal(t, atOnce, hasAll, "%s: the nodes have %v", value, h.Counts("web"))
	}
}

func TestWhichRolesTheLogGivesAClaimantS12(t *testing.T) {
	for name, c := range map[string]struct {
		change func(db *cluster.Service, claimant *cluster.Node)
		needed bool
	}{
		"the dead peer's":      {change: func(*cluster.Service, *cluster.Node) {}, needed: true},
		"without role_by":      {change: func(v *cluster.Service, _ *cluster.Node) { v.RoleBy = "" }, needed: false},
		"all nodes are active": {change: func(v *cluster.Service, _ *cluster.Node) { v.Active = "" }, needed: false},
		"a follower":           {change: func(v *cluster.Service, _ *cluster.Node) { v.Follows = "other" }, needed: false},
		"before its return":    {change: func(_ *cluster.Service, n *cluster.Node) { n.Failed = true }, needed: false},
		"its own": {change: func(v *cluster.Service, _ *cluster.Node) {
			v.Map = coordtest.MapOf(cluster.Slot{Owner: "b"})
		}, needed: false},
	} {
		db := cluster.Service{Map: coordtest.MapOf(cluster.Slot{Owner: "a"})}
		db.Active, db.RoleBy = cluster.ActiveOne, cluster.RoleByHook
		claimant := cluster.Node{Name: "b"}
		c.change(&db, &claimant)
		st := cluster.NewState()
		st.Services["db"] = db
		st.Nodes = map[string]cluster.Node{"a": {Name: "a", Failed: true}, "b": claimant}
		command, needed := plan.EnterRoles(st, "b", []string{"db"})
		if needed != c.needed || needed && command.SetRole.Active != "b" {
			t.Errorf("%s: %+v, needed %v, want %v", name, command.SetRole, needed, c.needed)
		}
	}
}

func TestTheLogGetsOneDeathForEachRivalS12L6(t *testing.T) {
	h := coordtest.ShorterLease(t)
	h.Join("c", 1)
	for _, rival := range []string{"a", "c"} {
		command, _ := plan.EnterClaim(h.State, "b", h.Term)
		if command.NodeDead == nil || command.NodeDead.Node != rival {
			t.Fatalf("the next command is %+v, want the death of %s", command.NodeDead, rival)
		}
		h.Must(command)
	}
	if _, needed := plan.EnterClaim(h.State, "b", h.Term); needed || h.Counts("web")["b"] != 4 {
		t.Errorf("needs more commands: %v; buckets: %v", needed, h.Counts("web"))
	}
}

func TestARivalKeepsTheServicesBesideAClaimL6(t *testing.T) {
	for value, kept := range map[string]int{cluster.QuorumLossLastNode: 0, cluster.QuorumLossSurvive: 2, cluster.QuorumLossFence: 2} {
		h := coordtest.NewHistory(t)
		for _, name := range []string{"a", "b", "c"} {
			h.Join(name, 1)
		}
		h.Define("web", 6)
		h.Change("web", func(d *cluster.Definition) { d.QuorumLoss = value })
		h.Replan()
		dead := h.State.WithFailed("a").WithFailed("c")
		moves, all := plan.BesideClaim(dead, plan.Plan(dead, nil, plan.MoveBudget{}), []string{"a"})
		h.Must(cluster.Command{Assign: &cluster.Assign{Epoch: h.State.Epoch, Moves: moves}})
		if counts := h.Counts("web"); counts["a"] != kept || counts["b"] != 6-kept || all != (kept == 0) {
			t.Errorf("%s: the nodes have %v; all moves remain: %v", value, counts, all)
		}
	}
}

func TestAMoveOfSparedBucketsAloneIsLeftOutL6(t *testing.T) {
	h := coordtest.ShorterLease(t)
	h.Pin("0-1", "a")
	h.Pin("2-3", "b")
	spared, other := cluster.Move{Service: "web", Buckets: "0-1", To: "c"}, cluster.Move{Service: "web", Buckets: "2-3", To: "c"}
	rest, all := plan.BesideClaim(h.State, []cluster.Move{spared, other}, []string{"a"})
	if all || !reflect.DeepEqual(rest, []cluster.Move{other}) {
		t.Errorf("%+v remain; those are all: %v", rest, all)
	}
}
