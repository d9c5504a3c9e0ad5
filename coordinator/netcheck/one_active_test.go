package netcheck

import (
	"testing"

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
	if got := NeedOneActive([]Report{report("n1", "n2"), report("n2", "n1")}); len(got) != 1 {
		t.Errorf("all are silent: %+v", got)
	}
	for name, change := range map[string]func(*Report){
		"one node answers":     func(r *Report) { r.Handshakes[0].Step = spec.StepComplete },
		"a firewall rejects":   func(r *Report) { r.Handshakes[0].Step = spec.StepReset },
		"clients pass":         func(r *Report) { r.Handshakes[0].ClientsPass = true },
		"test frames are lost": func(r *Report) { r.Heard[0].From = nil },
	} {
		reports := []Report{report("n1", "n2"), report("n2", "n1")}
		change(&reports[1])
		if got := NeedOneActive(reports); len(got) > 0 {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
