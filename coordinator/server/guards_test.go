package server

import (
	"io"
	"testing"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/api"
	"earshot/coordinator/protocol"
	"earshot/coordinator/readiness"
	"earshot/raftstore/cluster"
)

func TestWhichChangesNeedForce(t *testing.T) {
	type node struct {
		serves string
		trial  readiness.Trial
		err    error
	}
	passes, fails := node{serves: api.TrialYes}, node{serves: api.TrialNo, trial: readiness.Trial{Fails: "404", WrongAnswer: true}}
	absent := node{serves: api.TrialNo, trial: readiness.Trial{Fails: "refused", NoServer: true}}
	silent, out := node{serves: api.TrialUnknown, err: io.EOF}, node{serves: api.TrialNo}
	for name, c := range map[string]struct {
		a, b                        node
		isNew, isDown, checks, want bool
	}{
		"the active node fails":          {a: fails, b: node{serves: api.TrialUnknown, trial: readiness.Trial{StandsBy: true}}, checks: true, want: true},
		"new, one node lacks the server": {a: fails, b: absent, isNew: true, want: true},
		"one node passes":                {a: passes, b: fails},
		"all fail":                       {a: fails, b: fails, checks: true, want: true},
		"a port without a server":        {a: absent, b: absent, checks: true, want: true},
		"one fails, one is silent":       {a: fails, b: silent, checks: true, want: true},
		"one is out, one is silent":      {a: out, b: silent},
		"its only node is out":           {a: out, b: out, want: true},
		"new, not installed":             {a: absent, b: absent, isNew: true},
		"new, a wrong path":              {a: fails, b: fails, isNew: true, want: true},
		"a cure for an outage":           {a: fails, b: fails, isDown: true},
		"a wrong check in an outage":     {a: fails, b: fails, isDown: true, checks: true, want: true},
		"another check, not installed":   {a: absent, b: absent, isDown: true, checks: true},
	} {
		st, replies := cluster.NewState(), trialReplies{}
		var trials []api.Trial
		for name, n := range map[string]node{"a": c.a, "b": c.b} {
			st.Nodes[name] = cluster.Node{Name: name, Failed: c.isDown}
			replies[name] = protocol.Reply[map[string]nodeTrial]{Err: n.err, Answer: map[string]nodeTrial{"web": {Trial: n.trial}}}
			trials = append(trials, api.Trial{Node: name, Serves: n.serves, Why: n.trial.Fails})
		}
		change := cluster.ServiceChange{Service: "web", Was: &cluster.Definition{}, Definition: &cluster.Definition{}}
		if c.isNew {
			change.Was = nil
		}
		if c.checks {
			change.Definition.Checks = []cluster.Check{{Kind: "tcp"}}
		}
		assert.Equal(t, c.want, whyUnsafe(st, change, trials, replies) != "", name)
	}
}
