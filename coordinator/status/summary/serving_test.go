package summary

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/api"
	"earshot/raftstore/cause"
)

func TestWhenANodeServesOrStandsByReady(t *testing.T) {
	peers := func(a, b api.ShareStatus) api.ServiceStatus {
		a.Name, b.Name = "a", "b"
		return api.ServiceStatus{Name: "web", Buckets: 8, Nodes: []api.ShareStatus{a, b}}
	}
	one := func(a api.ShareStatus) api.ServiceStatus {
		v := peers(a, api.ShareStatus{})
		v.Active = "one"
		return v
	}
	all := api.ShareStatus{Own: "0-7"}
	for name, c := range map[string]struct {
		service api.ServiceStatus
		weight  int
		want    string
	}{
		"a share":             {peers(api.ShareStatus{Own: "0-3"}, api.ShareStatus{}), 1, ""},
		"none yet":            {peers(api.ShareStatus{}, all), 1, "web: it has no clients yet"},
		"it still waits":      {peers(api.ShareStatus{Own: "0-3", Waiting: "0-3"}, all), 1, "web: it has no clients yet"},
		"the last resort":     {peers(api.ShareStatus{}, all), 0, ""},
		"all pinned":          {peers(api.ShareStatus{}, api.ShareStatus{Own: "0-7", Pinned: "0-7"}), 1, ""},
		"as a fallback":       {peers(api.ShareStatus{Own: "0-3", Unfit: "502"}, api.ShareStatus{}), 1, "web: 502"},
		"not among its nodes": {peers(api.ShareStatus{Cause: cause.NotInNodes.Row().Code}, all), 1, ""},
		"a standby":           {one(api.ShareStatus{Role: api.RoleStandby}), 1, ""},
		"a replica":           {one(api.ShareStatus{Unfit: cause.ReplicaText}), 1, ""},
		"its server starts":   {one(api.ShareStatus{Role: api.RoleStarting}), 1, "web: it is starting"},
	} {
		s := api.Status{Cluster: api.ClusterStatus{Quorum: true}, Services: []api.ServiceStatus{c.service}, Nodes: []api.NodeStatus{
			{Name: "a", State: api.StateIn, Alive: true, Weight: c.weight}, {Name: "b", State: api.StateIn, Alive: true, Weight: 1},
		}}
		assert.Equal(t, c.want, WhyNotServing(s, "a"), name)
	}
}
