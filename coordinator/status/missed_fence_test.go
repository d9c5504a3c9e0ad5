package status

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/leader"
	"earshot/coordinator/status/warning"
	"earshot/raftstore/cluster"
)

func TestMissedFenceShowsOnceWhoeverReportsIt(t *testing.T) {
	report := leader.NodeReport{Warnings: []warning.Warning{warning.DiskLow.New("little space"), warning.FenceMissed.New("d may take over")}}
	all := nodeWarnings([]string{"a", "b", "c"}, map[string]leader.NodeReport{"b": report, "c": report})
	assert.Equal(t, []string{"b: little space", "d may take over", "c: little space"}, warning.Texts(all))
}

func TestMissedFenceIsNoProblemOfTheNodeThatReportsIt(t *testing.T) {
	warnings := []warning.Warning{warning.DiskLow.New("little space"), warning.FenceMissed.New("d may take over")}
	f := facts{state: cluster.NewState(), nodes: map[string]leader.NodeReport{"b": {Warnings: warnings, Problems: warning.Texts(warnings)}}}
	assert.Equal(t, []string{"little space"}, f.node("b").Problems)
}
