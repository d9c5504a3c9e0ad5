package netcheck

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"earshot/nft/spec"
)

func TestOneActiveNodeIsAdvisedOnlyIfNothingElseExplainsTheSilence(t *testing.T) {
	report := func(node, from string) Report {
		return Report{
			Node: node, OneActive: map[string]string{"web": "run it"},
			Heard:      []spec.TestResult{{Service: "web", From: map[string]spec.TestCounts{from: {Cluster: 1}}}},
			Handshakes: []Handshake{{Service: "web", From: from, Listens: true, Step: spec.StepNoReply}},
		}
	}
	assert.Len(t, NeedOneActive([]Report{report("n1", "n2"), report("n2", "n1")}), 1, "all are silent")
	for name, change := range map[string]func(*Report){
		"one node answers":     func(r *Report) { r.Handshakes[0].Step = spec.StepComplete },
		"a firewall rejects":   func(r *Report) { r.Handshakes[0].Step = spec.StepReset },
		"clients pass":         func(r *Report) { r.Handshakes[0].ClientsPass = true },
		"test frames are lost": func(r *Report) { r.Heard[0].From = nil },
	} {
		reports := []Report{report("n1", "n2"), report("n2", "n1")}
		change(&reports[1])
		assert.Empty(t, NeedOneActive(reports), name)
	}
}
