package services

import (
	"fmt"
	"testing"

	"earshot/coordinator/api"
	"earshot/raftstore/cluster"
)

func TestASetOfServicesIsPlanned(t *testing.T) {
	st := cluster.NewState()
	web := cluster.Definition{Name: "web", OnFail: cluster.OnFailCut, QuorumLoss: cluster.QuorumLossFence}
	local := web
	local.LocalCheck = true
	st.Services["web"], st.Services["old"] = cluster.Service{Definition: local}, cluster.Service{Name: "old", Managed: true}
	for prune, want := range map[bool]string{false: "dns new; [old]", true: "dns new; old removed; []"} {
		p, err := PlanSet(st, api.ServiceSet{Services: []cluster.Definition{{Name: "dns"}, web}, Prune: prune}, nil)
		got := ""
		for _, s := range p.Services {
			got += s.Name + " " + s.Change + "; "
		}
		if got += fmt.Sprint(p.Left); err != nil || got != want || !p.Changes[0].Definition.Managed {
			t.Errorf("prune %v: %s, %v; want %s", prune, got, err, want)
		}
	}
}
