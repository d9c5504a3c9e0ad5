package netcheck

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"earshot/nft/spec"
)

func TestSourceChecksNeedEvidence(t *testing.T) {
	for name, c := range map[string]struct {
		frames spec.TestCounts
		want   int
	}{
		"filtered": {frames: spec.TestCounts{Broadcast: 6}, want: 2},
		"open":     {frames: spec.TestCounts{Broadcast: 6, Foreign: 1}},
		"lossy":    {frames: spec.TestCounts{Broadcast: 2}},
	} {
		report := func(node, from string) Report {
			return Report{Node: node, Heard: []spec.TestResult{{Service: "api, web", From: map[string]spec.TestCounts{from: c.frames}}}}
		}
		got := SourceChecked("web", []Report{report("n1", "n2"), report("n2", "n1")})
		assert.Len(t, got, c.want, name)
	}
}
