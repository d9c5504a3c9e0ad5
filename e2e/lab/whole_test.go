package lab

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/api"
)

func wholePair() api.Status {
	return api.Status{
		Cluster: api.ClusterStatus{Leader: "n1", Quorum: true},
		Nodes: []api.NodeStatus{
			{Name: "n1", Alive: true, State: api.StateIn, LeaseMS: 100, Voter: true},
			{Name: "n2", Alive: true, State: api.StateIn, LeaseMS: 100},
		},
		Services: []api.ServiceStatus{{Name: "web", Buckets: 8, Nodes: []api.ShareStatus{
			{Name: "n1", Own: "0-3"}, {Name: "n2", Own: "4-7"},
		}}},
	}
}

func TestEachFlawOfAClusterIsNamed(t *testing.T) {
	require.NoError(t, Even(wholePair(), "n1", "n2"))
	assert.Error(t, Whole(wholePair(), "n1"), "a node that should be away may own buckets")
	own := func(first, second string) func(*api.Status) {
		return func(s *api.Status) {
			s.Services[0].Nodes = []api.ShareStatus{{Name: "n1", Own: first}, {Name: "n2", Own: second}}
		}
	}
	for want, spoil := range map[string]func(*api.Status){
		"no quorum":          func(s *api.Status) { s.Cluster.Quorum = false },
		"n2 is no member":    func(s *api.Status) { s.Nodes = s.Nodes[:1] },
		"Alive:false":        func(s *api.Status) { s.Nodes[1].Alive = false },
		"LeaseMS:0":          func(s *api.Status) { s.Nodes[1].LeaseMS = 0 },
		"Restarting:true":    func(s *api.Status) { s.Nodes[1].Restarting = true },
		"State:out":          func(s *api.Status) { s.Nodes[1].State = api.StateOut },
		"0 of 2 nodes vote":  func(s *api.Status) { s.Nodes[0].Voter = false },
		"no services":        func(s *api.Status) { s.Services = nil },
		"the active node":    func(s *api.Status) { s.Services[0].Active = "one" },
		"waits for buckets":  func(s *api.Status) { s.Services[0].Nodes[1].Waiting = "4" },
		"has no owner":       own("0-3", "5-7"),
		"owned by n1 and n2": own("0-4", "4-7"),
		"n2 owns nothing":    own("0-7", ""),
		"n2 owns only 3":     own("0-4", "5-7"),
	} {
		s := wholePair()
		spoil(&s)
		assert.ErrorContains(t, Even(s, "n1", "n2"), want)
	}
}
