package main

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/api"
	"earshot/coordinator/status/warning"
)

func TestNagiosExitStatus(t *testing.T) {
	with := func(served string, kinds ...warning.Kind) api.Status {
		s := api.Status{Cluster: api.ClusterStatus{Quorum: true, Served: served}}
		for _, k := range kinds {
			s.Details = append(s.Details, k.New(""))
		}
		return s
	}
	troubled := func(kind, served string) api.Status {
		return api.Status{Cluster: api.ClusterStatus{Served: served, Trouble: &api.Trouble{Kind: kind, Why: []string{"why"}}}}
	}
	for name, tt := range map[string]struct {
		status api.Status
		want   pluginState
	}{
		"healthy":          {status: with(api.ServedAll), want: 0},
		"a failover":       {status: with(api.ServedAll, warning.NodeFailed), want: 1},
		"a doubt":          {status: with(api.ServedUnknown, warning.GatewaySilent), want: 1},
		"TCP is blocked":   {status: with(api.ServedAll, warning.ControlPathBlocked), want: 1},
		"a second primary": {status: with(api.ServedAll, warning.SecondPrimary), want: 2},
		"a partial outage": {status: with(api.ServedSome), want: 2},
		"an outage":        {status: with(api.ServedNone), want: 2},
		"no quorum":        {status: troubled(api.NoQuorum, api.ServedNone), want: 2},
		"an agent's start": {status: troubled(api.Starting, api.ServedUnknown), want: 3},
	} {
		assert.Equal(t, tt.want, pluginStateOf(tt.status), name)
	}
}
