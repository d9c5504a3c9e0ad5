package setup

import (
	"strings"
	"testing"

	"earshot/raftstore/cluster"
)

func TestInitOffersNoSurviveForADatabaseO12(t *testing.T) {
	advice := func(roleBy, quorumLoss string) string {
		var out strings.Builder
		Machine{Out: &out}.adviseWitness(cluster.Definition{Active: cluster.ActiveOne, RoleBy: roleBy, QuorumLoss: quorumLoss}, 2)
		return out.String()
	}
	for roleBy, database := range map[string]bool{cluster.RoleByHook: false, cluster.RoleByDatabase: true} {
		if text := advice(roleBy, cluster.QuorumLossFence); !strings.Contains(text, "witness") || strings.Contains(text, "survive") == database {
			t.Errorf("role_by: %s with fence: %s", roleBy, text)
		}
		if text := advice(roleBy, cluster.QuorumLossSurvive); strings.Contains(text, "old data") != database {
			t.Errorf("role_by: %s with survive: %s", roleBy, text)
		}
	}
}
