package setup

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"earshot/internal/devtools/testenv"
	"earshot/raftstore/cluster"
)

func TestInitAsksForAWitnessAndOffersNoSurviveO12(t *testing.T) {
	advice := func(roleBy, quorumLoss string) string {
		var out strings.Builder
		Machine{Out: &out}.adviseWitness(cluster.Definition{Name: "db", Active: cluster.ActiveOne, RoleBy: roleBy, QuorumLoss: quorumLoss}, "n1")
		return out.String()
	}
	for roleBy, database := range map[string]bool{cluster.RoleByHook: false, cluster.RoleByDatabase: true} {
		text := advice(roleBy, cluster.QuorumLossFence)
		testenv.Contains(t, text, "db stops if n1 fails", "--witness")
		assert.NotContains(t, text, "survive")
		assert.Equal(t, database, strings.Contains(advice(roleBy, cluster.QuorumLossSurvive), "old data"), roleBy)
	}
}
