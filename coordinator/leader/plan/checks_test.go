package plan_test

import (
	"errors"
	"testing"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/leader/plan"
	"earshot/raftstore/cause"
	"earshot/raftstore/cluster"
)

func TestOutIsRefusedIfOnlyFaultyNodesAreLeft(t *testing.T) {
	const fails = "its check fails"
	var (
		ready   = cluster.SetReadiness{}
		noRoute = cluster.SetReadiness{NotReady: map[string]string{"web": cause.RouteText}}
		dead    = cluster.SetReadiness{NotReady: map[string]string{"web": fails}, FallbackReady: map[string]bool{"web": false}}
		alive   = cluster.SetReadiness{NotReady: map[string]string{"web": fails}, FallbackReady: map[string]bool{"web": true}}
	)
	for name, tt := range map[string]struct {
		a, b, c       cluster.SetReadiness
		fallbackCheck bool
		refused       bool
	}{
		"all are ready":                      {a: ready, b: ready, c: ready},
		"one other node is":                  {a: ready, b: dead, c: ready},
		"none is":                            {a: ready, b: dead, c: noRoute, refused: true},
		"one answers with errors":            {a: ready, b: dead, c: alive, refused: true},
		"one passes the fallback check":      {a: ready, b: dead, c: alive, fallbackCheck: true},
		"the check is wrong":                 {a: alive, b: alive, c: alive},
		"and the other servers are dead":     {a: alive, b: dead, c: dead, refused: true},
		"the node serves nobody in any case": {a: dead, b: dead, c: dead},
	} {
		h := coordtest.NewHistory(t)
		for _, node := range []string{"a", "b", "c"} {
			h.Join(node, 1)
		}
		h.Define("web", 4)
		h.Replan()
		for node, r := range map[string]cluster.SetReadiness{"a": tt.a, "b": tt.b, "c": tt.c} {
			r.Node = node
			h.Must(cluster.Command{SetReadiness: &r})
		}
		web := h.State.Services["web"]
		web.Checks = []cluster.Check{{Kind: "socket", Target: "tcp/80"}}
		if tt.fallbackCheck {
			web.FallbackChecks = web.Checks
		}
		h.State.Services["web"] = web
		if err := plan.CheckOut(h.State, "a"); errors.Is(err, plan.ErrOnlyServer) != tt.refused {
			t.Errorf("%s: %v", name, err)
		}
	}
}
