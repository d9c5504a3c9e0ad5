package role

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/protocol"
	"earshot/raftstore/cause"
	"earshot/raftstore/cluster"
)

const tenure = 5

// mapOf stands in for coordtest.MapOf, whose package imports package role.
func mapOf(t *testing.T, slot cluster.Slot) (m cluster.Map) {
	runs, _ := json.Marshal([]struct {
		Count int `json:"n"`
		cluster.Slot
	}{{1, slot}})
	require.NoError(t, json.Unmarshal(runs, &m))
	return m
}

// database returns a state of two nodes. a has had the service db since the index tenure.
func database(t *testing.T, a, b cluster.Node) (*cluster.State, cluster.Service) {
	v := cluster.Service{Name: "db", Active: cluster.ActiveOne, RoleBy: cluster.RoleByDatabase, Grace: time.Second}
	v.Map = mapOf(t, cluster.Slot{Owner: "a", MovedAt: tenure})
	a.Name, a.Weight = "a", 1
	b.Name, b.Weight = "b", 1
	st := cluster.NewState()
	st.Nodes = map[string]cluster.Node{"a": a, "b": b}
	st.Services["db"] = v
	return st, v
}

var (
	ready       = cluster.Node{}
	dead        = cluster.Node{Failed: true}
	failing     = cluster.Node{NotReady: map[string]string{"db": "status 503"}}
	diedFailing = cluster.Node{Failed: true, NotReady: failing.NotReady}
)

func TestTheStateOfTheIncumbentO8O9(t *testing.T) {
	steppedDown := protocol.Role{Replica: true, Trusted: true}
	for name, c := range map[string]struct {
		node      cluster.Node
		report    protocol.Role
		graceOver bool
		want      Incumbent
	}{
		"it serves":                 {node: ready, want: Serving},
		"it is silent":              {node: dead, want: InGrace},
		"for too long":              {node: dead, graceOver: true, want: Gone},
		"it was out before":         {node: cluster.Node{Failed: true, Out: true}, want: Gone},
		"it had failed before":      {node: diedFailing, want: Gone},
		"it has stepped down":       {node: failing, report: steppedDown, want: Demoted},
		"the log lacks that":        {node: ready, report: steppedDown, want: Serving},
		"its role is unknown again": {node: failing, report: protocol.Role{Trusted: true}, want: Gone},
		"a replica, not trusted":    {node: failing, report: protocol.Role{Replica: true}, want: Gone},
	} {
		st, v := database(t, c.node, ready)
		reports := Reports{"a": c.report}
		assert.Equal(t, c.want, reports.Facts(st, v, "b", c.graceOver).Incumbent, name)
		assert.Equal(t, Self, reports.Facts(st, v, "a", c.graceOver).Incumbent, name+": for itself")
	}
}

func TestOnlyOneActiveNodeWithAGraceIsAwaitedO9(t *testing.T) {
	st, v := database(t, dead, ready)
	noGrace, peers := v, v
	noGrace.Grace = 0
	peers.Active = ""
	assert.True(t, Awaited(st, v), "with a grace")
	assert.False(t, Awaited(st, noGrace), "without one")
	assert.False(t, Awaited(st, peers), "equal peers")

	owner, byHook := st.Nodes[v.Map.At(0).Owner], v
	byHook.RoleBy = cluster.RoleByHook
	reports := func(fault string) {
		owner.NotReady = map[string]string{v.Name: fault}
		st.Nodes[owner.Name] = owner
	}
	reports("interface eth1 has no carrier")
	assert.True(t, Awaited(st, byHook), "after a lost link")
	assert.False(t, Awaited(st, v), "a primary after a lost link")
	owner.FallbackReady = map[string]bool{v.Name: false}
	reports("connection refused")
	assert.False(t, Awaited(st, byHook), "after a failed check")
}

func TestTheFactsOfAStandbyDatabaseO8(t *testing.T) {
	promoted := protocol.Role{Passes: 1, ReplicaIn: tenure}
	diedAsReplica := cluster.Node{Failed: true, NotReady: map[string]string{"db": cause.ReplicaText}}
	for name, c := range map[string]struct {
		node    cluster.Node
		reports Reports
		want    Facts
	}{
		"no report":                  {ready, nil, Facts{}},
		"it died as a primary":       {dead, nil, Facts{CanTell: true}},
		"as a replica":               {diedAsReplica, nil, Facts{CanTell: true}},
		"with an unknown role":       {diedFailing, nil, Facts{}},
		"a replica":                  {failing, Reports{"b": {Replica: true, Trusted: true}}, Facts{Answer: Replica, Trusted: true}},
		"no node has been one":       {ready, Reports{"b": {NeverReplica: true}}, Facts{}},
		"only the incumbent has":     {ready, Reports{"a": {ReplicaIn: 1}, "b": {NeverReplica: true}}, Facts{CanTell: true, Stranger: true}},
		"its agent keeps no record":  {ready, Reports{"a": {ReplicaIn: 1}, "b": {}}, Facts{}},
		"it is promoted":             {ready, Reports{"b": promoted, "c": {Replica: true}}, Facts{Answer: Primary, CanTell: true, Promoted: true}},
		"but has had no lease since": {ready, Reports{"b": {Passes: 1, ReplicaIn: tenure, Trusted: true}}, Facts{Answer: Primary, CanTell: true, Trusted: true}},
		"and so is a third node":     {ready, Reports{"b": promoted, "c": promoted}, Facts{Answer: Primary, CanTell: true}},
		"it followed another node":   {ready, Reports{"b": {Passes: 1, ReplicaIn: tenure - 1}}, Facts{Answer: Primary, CanTell: true}},
	} {
		st, v := database(t, failing, c.node)
		v.Barred = []string{"b"}
		c.want.ByDatabase, c.want.Barred, c.want.Incumbent = true, true, Gone
		assert.Equal(t, c.want, c.reports.Facts(st, v, "b", false), name)
	}
}

func TestTheLogAnswersWhereEarshotDecidesO7(t *testing.T) {
	for answer, node := range map[Answer]cluster.Node{Primary: ready, Unknown: failing} {
		st, v := database(t, ready, node)
		v.RoleBy = cluster.RoleByHook
		st.Services["db"] = v
		facts := Reports{"b": {StartFailed: true}}.Facts(st, v, "b", false)
		assert.Equal(t, Facts{Incumbent: Serving, Answer: answer, StartFailed: true}, facts, "facts")
	}
}
