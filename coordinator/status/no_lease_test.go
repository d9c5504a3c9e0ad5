package status

import (
	"testing"
	"time"

	"earshot/coordinator/api"
	"earshot/coordinator/leader"
	"earshot/raftstore/cluster"
)

func TestAGrantThatIsNotInTheKernelServesNobody(t *testing.T) {
	f := facts{
		state: &cluster.State{Nodes: map[string]cluster.Node{"a": {Name: "a"}}},
		nodes: map[string]leader.NodeReport{"a": {LeaseLeft: time.Second, NoLease: true}},
	}
	n := f.node("a")
	if !n.Alive || n.LeaseMS != 0 {
		t.Errorf("alive: %v, with a lease of %d ms", n.Alive, n.LeaseMS)
	}
	for own, want := range map[string]struct {
		served   string
		warnings int
	}{"0-7": {served: api.ServedNone, warnings: 1}, "": {served: api.ServedAll, warnings: 0}} {
		web := api.ServiceStatus{Name: "web", Buckets: 8, Nodes: []api.ShareStatus{{Name: "a", Own: own}}}
		s := conclude(api.Status{Cluster: api.ClusterStatus{Quorum: true}, Nodes: []api.NodeStatus{n}, Services: []api.ServiceStatus{web}}, nil)
		if s.Cluster.Served != want.served || len(s.Details) != want.warnings {
			t.Errorf("with the buckets %q, %s are served: %v", own, s.Cluster.Served, s.Details)
		}
	}
}
