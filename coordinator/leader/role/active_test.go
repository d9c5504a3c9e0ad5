package role_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/leader/role"
	"earshot/raftstore/cause"
	"earshot/raftstore/cluster"
)

// stateWithRole is a state in which the service admin follows db, and node a has both.
func stateWithRole(d cluster.Definition) *cluster.State {
	st := cluster.NewState()
	owned := coordtest.MapOf(cluster.Slot{Owner: "a"})
	d.Name, d.Active = "db", cluster.ActiveOne
	st.Services["db"] = cluster.Service{Definition: d, Map: owned}
	d.Name, d.Follows = "admin", "db"
	st.Services["admin"] = cluster.Service{Definition: d, Map: owned}
	return st
}

func TestWhoMayBeActiveO4O7(t *testing.T) {
	notReady := func(why string, fallback map[string]bool) cluster.Node {
		return cluster.Node{Name: "a", NotReady: map[string]string{"db": why}, FallbackReady: fallback}
	}
	passes, fails := map[string]bool{"db": true}, map[string]bool{"db": false}
	for name, c := range map[string]struct {
		node                  cluster.Node
		byDatabase, byEarshot bool
	}{
		"ready":                   {node: cluster.Node{Name: "a"}, byDatabase: true, byEarshot: true},
		"no member":               {byDatabase: false, byEarshot: false},
		"dead":                    {node: cluster.Node{Name: "a", Failed: true}, byDatabase: false, byEarshot: false},
		"its check fails":         {node: notReady("read only", passes), byDatabase: false, byEarshot: true},
		"its hook has failed":     {node: notReady(cause.RoleText, nil), byDatabase: false, byEarshot: false},
		"it leaves the service":   {node: notReady(cause.NotInNodesText, nil), byDatabase: true, byEarshot: true},
		"it stops, with no check": {node: notReady(cause.StopText, nil), byDatabase: true, byEarshot: true},
		"it stops, and passes":    {node: notReady(cause.StopText, passes), byDatabase: true, byEarshot: true},
		"it stops, and fails":     {node: notReady(cause.StopText, fails), byDatabase: false, byEarshot: true},
	} {
		for roleBy, want := range map[string]bool{"database": c.byDatabase, "earshot": c.byEarshot} {
			st := stateWithRole(cluster.Definition{RoleBy: roleBy})
			st.Nodes["a"] = c.node
			for service := range st.Services {
				if role.MayBeActive(st, "a", service) != want {
					t.Errorf("%s, role_by %s: may serve %s: %v", name, roleBy, service, !want)
				}
			}
		}
	}
	st := stateWithRole(cluster.Definition{Fallback: cluster.FallbackRefuse})
	st.Nodes["a"] = notReady(cause.StopText, nil)
	assert.False(t, role.MayBeActive(st, "a", "db"), "a node may serve while the service refuses all clients")
}

func TestAllAddressesOfARoleWaitForAFormerOwnerO10(t *testing.T) {
	st := stateWithRole(cluster.Definition{})
	assert.False(t, role.AwaitsStop(st, "db"), "db waits without a former owner")
	admin := st.Services["admin"]
	admin.Map = coordtest.MapOf(cluster.Slot{Owner: "a", FormerOwners: []string{"b"}})
	st.Services["admin"] = admin
	assert.True(t, role.AwaitsStop(st, "db"), "db does not wait for the former owner of admin")
	if !role.IsStopping(admin, "b") || role.IsStopping(admin, "a") {
		t.Error("b must stop, and no other node")
	}
	admin.Active = ""
	assert.False(t, role.IsStopping(admin, "b"), "b must stop although all nodes are active")
}
