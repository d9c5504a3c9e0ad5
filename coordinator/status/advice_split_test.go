package status

import (
	"slices"
	"testing"

	"earshot/coordinator/api"
	"earshot/internal/warning"
)

func TestASplitBrainHasNoAdviceToStartNodes(t *testing.T) {
	start, stop := warning.OnlyVote.New("start n1"), warning.OtherCluster.New("stop n1")
	spare := warning.NoSpareVoter.New("start n2")
	for want, all := range map[string][]warning.Warning{"start n1": {start}, "stop n1": {start, spare, stop}} {
		if got := conclude(api.Status{}, all).Warnings; !slices.Equal(got, []string{want}) {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
