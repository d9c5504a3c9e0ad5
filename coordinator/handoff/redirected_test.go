package handoff

import (
	"maps"
	"net/netip"
	"testing"
	"time"

	"earshot/raftstore/cluster"
)

func TestWhenRedirectedClientsAreDueK8(t *testing.T) {
	var web cluster.Service
	web.LocalClients, web.Grace = cluster.LocalClientsRedirect, 6*time.Second
	st := &cluster.State{
		Services: map[string]cluster.Service{"web": web, "local": {}},
		Nodes:    map[string]cluster.Node{"n1": {Listen: "192.0.2.1:7440"}},
	}
	r := redirects{shared: &shared{Node: "n1"}, members: map[netip.Addr]bool{}}
	for second, step := range []struct {
		name                string
		failed, left, alone bool
		due                 int64
	}{
		{name: "it lives"},
		{name: "it fails", failed: true, due: 7},
		{name: "its grace runs on", failed: true, due: 7},
		{name: "it returns"},
		{name: "this node is alone", alone: true, due: 10},
		{name: "the quorum returns"},
		{name: "it leaves", left: true, due: 12},
	} {
		n2 := cluster.Node{Listen: "192.0.2.2:7440", Failed: step.failed}
		st.Nodes["n2"] = n2
		if step.left {
			delete(st.Nodes, "n2")
		}
		want := map[redirect]time.Time{}
		if step.due > 0 {
			want[redirect{"web", n2.Address()}] = time.Unix(step.due, 0)
		}
		r.follow(st, step.alone, time.Unix(int64(second), 0))
		if !maps.EqualFunc(r.due, want, time.Time.Equal) {
			t.Errorf("%s: %v are due", step.name, r.due)
		}
	}
}
