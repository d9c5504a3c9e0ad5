package main

import (
	"testing"

	"earshot/coordinator/api"
	"earshot/internal/warning"
)

func TestThePluginsState(t *testing.T) {
	with := func(served string, kinds ...warning.Kind) api.Status {
		s := api.Status{Cluster: api.ClusterStatus{Quorum: true, Served: served}}
		for _, k := range kinds {
			s.Details = append(s.Details, k.New(""))
		}
		return s
	}
	troubled := func(kind string) api.Status {
		return api.Status{Cluster: api.ClusterStatus{Trouble: &api.Trouble{Kind: kind, Why: []string{"why"}}}}
	}
	for name, tt := range map[string]struct {
		status api.Status
		want   pluginState
	}{
		"healthy":          {with(api.ServedAll), 0},
		"a failover":       {with(api.ServedAll, warning.NodeFailed), 1},
		"a doubt":          {with(api.ServedUnknown, warning.GatewaySilent), 1},
		"TCP is blocked":   {with(api.ServedAll, warning.ControlPathBlocked), 1},
		"a second primary": {with(api.ServedAll, warning.SecondPrimary), 2},
		"a partial outage": {with(api.ServedSome), 2},
		"an outage":        {with(api.ServedNone), 2},
		"no quorum":        {troubled(api.NoQuorum), 2},
		"an agent's start": {troubled(api.Starting), 3},
	} {
		if got := pluginStateOf(tt.status); got != tt.want {
			t.Errorf("%s: %v, want %v", name, got, tt.want)
		}
	}
}
