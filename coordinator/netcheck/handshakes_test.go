package netcheck

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"earshot/nft/spec"
)

func TestWhatAFailedHandshakeMeans(t *testing.T) {
	passes := Handshake{Step: spec.StepComplete, Named: true, Listens: true, Serves: true}
	with := func(step spec.Step, change func(*Handshake)) Handshake {
		h := passes
		if h.Step = step; change != nil {
			change(&h)
		}
		return h
	}
	dropped := with(spec.StepNoReply, nil)
	noServer := with(spec.StepReset, func(h *Handshake) { h.Listens = false })
	unnamed := with(spec.StepNoReply, func(h *Handshake) { h.Named = false })
	for _, c := range []struct {
		n1, n2 Handshake
		want   string
	}{
		{passes, passes, "ok"},
		{passes, dropped, "fail n2"},
		{dropped, dropped, "fail n1, fail n2"},
		{passes, with(spec.StepNoReply, func(h *Handshake) { h.Serves = false }), "warn n2"},
		{passes, with(spec.StepNoReply, func(h *Handshake) { h.ClientsPass = true }), "ok n2"},
		{noServer, noServer, "warn n1, warn n2"},
		{passes, noServer, "fail n2"},
		{unnamed, unnamed, ""},
		{passes, unnamed, "fail n2"},
	} {
		var got []string
		for _, f := range Handshakes([]Report{{Node: "n1", Handshakes: []Handshake{c.n1}}, {Node: "n2", Handshakes: []Handshake{c.n2}}}) {
			got = append(got, strings.TrimSpace(fmt.Sprint(f.Severity, " ", f.Node)))
		}
		if strings.Join(got, ", ") != c.want {
			t.Errorf("%+v and %+v: %q, want %q", c.n1, c.n2, got, c.want)
		}
	}
}

func TestAFilteredClusterMACIsNoFaultOfAFirewall(t *testing.T) {
	for _, c := range []struct {
		services string
		frames   spec.TestCounts
		findings int
	}{
		{services: "echo, web", frames: spec.TestCounts{Broadcast: 3}, findings: 0},
		{services: "echo, web", frames: spec.TestCounts{Broadcast: 3, Cluster: 3}, findings: 1},
		{services: "echo, web", findings: 1}, // a firewall may drop the test frames, too
		{services: "web2", frames: spec.TestCounts{Broadcast: 3}, findings: 1},
	} {
		got := Handshakes([]Report{{
			Node:       "n1",
			Heard:      []spec.TestResult{{Service: c.services, From: map[string]spec.TestCounts{"n2": c.frames}}},
			Handshakes: []Handshake{{Service: "web", From: "n2", Step: spec.StepNoReply, Named: true, Serves: true}},
		}})
		assert.Len(t, got, c.findings, "%+v", c)
	}
}
