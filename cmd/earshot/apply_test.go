package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/api"
	"earshot/raftstore/cluster"
)

func TestThePlanAndItsUndoShowValuesAsTheyAreTyped(t *testing.T) {
	was := cluster.Definition{Name: "web", MACMode: "multicast", Checks: []cluster.Check{{Kind: "tcp", Target: "127.0.0.1:80", Expect: "OK\n\x1b $x"}}}
	is := cluster.Definition{Name: "web", MACMode: "multicast", Ports: []string{"tcp/443", "tcp/80"}}
	plan := api.ApplyPlan{
		Services: []api.ServiceChange{{Name: "web", Change: api.ChangeChanged, Keys: []api.KeyChange{{Key: "ports"}, {Key: "check"}}}},
		Changes:  []cluster.ServiceChange{{Service: "web", Was: &was, Definition: &is}, {Service: "dns", Definition: &cluster.Definition{Name: "dns"}}},
	}
	var out strings.Builder
	describeApply(&out, plan)
	(&app{stdout: &out}).sayUndo(plan)
	want := `web: changed
  ports: all → tcp/443,tcp/80
  check: [{tcp: "127.0.0.1:80", expect: "OK\n\e $x"}] → none
to undo: earshot service remove dns
to undo: earshot service set web active=all ports=all mac_mode=multicast 'check=[{tcp: "127.0.0.1:80", expect: "OK\n\e $x"}]'
`
	assert.Equal(t, want, out.String())
}
