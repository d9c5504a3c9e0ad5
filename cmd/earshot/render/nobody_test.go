package render

import (
	"strings"
	"testing"

	"earshot/cmd/earshot/cmdtest"
	"earshot/coordinator/api"
)

// hearsNobody is the status of a claimant that no client has reached.
func hearsNobody() api.Status {
	s := cmdtest.ThreeNodes()
	s.Cluster = api.ClusterStatus{Node: "n1", Survivor: "n1", HearsNobody: true, LastNode: true, Served: api.ServedUnknown}
	s.Nodes[1].State, s.Nodes[2].State = api.StateFailed, api.StateFailed
	for i := range s.Services {
		s.Services[i].Verdict = api.Verdict{Served: api.ServedUnknown, Why: "no client has reached n1"}
	}
	return s
}

func TestAClaimantWithoutClientsShowsNoShare(t *testing.T) {
	for _, text := range []string{Status(hearsNobody(), View{}), pageOf(hearsNobody(), nil)} {
		for part, want := range map[string]bool{"hears no client": true, "silent": true, "no client has reached n1": true, ">failed<": false, " failed ": false, "SHARE": false, "Shares of": false} {
			if strings.Contains(text, part) != want {
				t.Errorf("it has %q: %v\n%s", part, !want, text)
			}
		}
	}
}
