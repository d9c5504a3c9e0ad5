package status

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/api"
	"earshot/coordinator/status/warning"
)

func TestASplitBrainHasNoAdviceToStartNodes(t *testing.T) {
	start, stop := warning.OnlyVote.New("start n1"), warning.OtherCluster.New("stop n1")
	spare := warning.NoSpareVoter.New("start n2")
	for want, all := range map[string][]warning.Warning{"start n1": {start}, "stop n1": {start, spare, stop}} {
		assert.Equal(t, []string{want}, conclude(api.Status{}, all).Warnings)
	}
}
