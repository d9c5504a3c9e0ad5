package render

import (
	"strings"
	"testing"

	"earshot/cmd/earshot/cmdtest"
	"earshot/coordinator/api"
	"earshot/coordinator/server/web"
	"earshot/coordinator/status/warning"
	"earshot/internal/devtools/testenv"
)

// withRoles is a cluster whose service has one active node. n3 is a replica that fails the check.
func withRoles(n1, n2 string) api.Status {
	s := cmdtest.ThreeNodes()
	db := api.ServiceStatus{Name: "db", Address: "192.168.56.20", Ports: []string{"tcp/5432"}, Buckets: 1, Active: "one", Nodes: []api.ShareStatus{
		{Name: "n1", Role: n1, Flows: 14}, {Name: "n2", Role: n2},
		{Name: "n3", Role: api.RoleStandby, Unfit: "status is 503", Why: "it cannot serve: status is 503"},
	}}
	s.Cluster.Served = api.ServedNone
	if n1 == api.RoleActive {
		db.ActiveNode, db.Nodes[0].Own, db.Nodes[0].Pinned, s.Cluster.Served = "n1", "0", "0", api.ServedAll
	}
	s.Services = []api.ServiceStatus{db}
	return s
}

func TestThePageShowsRolesInPlaceOfBuckets(t *testing.T) {
	for want, s := range map[string]api.Status{
		"<strong>n1</strong> is the active node": withRoles(api.RoleActive, api.RoleStandby),
		"No node is active until n1 has stopped": withRoles(api.RoleStopping, api.RoleStarting),
	} {
		_, page, _ := strings.Cut(pageOf(s, map[string]web.You{"db": {Client: "192.0.2.7", Bucket: new(uint32), Node: "n2"}}), "<main>")
		if !strings.Contains(page, want) || !strings.Contains(page, ">standby<") || strings.Contains(strings.ToLower(page), "bucket") ||
			strings.Contains(page, "serves you") { // the owner does not while it waits
			t.Errorf("no %q, or words of equal peers, in\n%s", want, page)
		}
	}
}

func TestAStandbyThatCannotServeSaysWhetherOneIsLeft(t *testing.T) {
	for unfit, want := range map[string]string{"": "    n1 is active\n", "refused": "    n1 is active, and no standby can take db over\n"} {
		s := withRoles(api.RoleActive, api.RoleStandby)
		s.Services[0].Nodes[1].Unfit = unfit
		s.Details = []api.Warning{warning.NotReady("db", "status is 503").On("n3")}
		testenv.Contains(t, Status(s, View{}), want)
	}
}
