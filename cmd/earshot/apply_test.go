package main

import (
	"strings"
	"testing"

	"earshot/coordinator/api"
	"earshot/raftstore/cluster"
)

func TestThePlanShowsValuesAsTheyAreMeant(t *testing.T) {
	check := cluster.Check{Kind: "tcp", Target: "127.0.0.1:80", Expect: "OK\n\x1b"}
	var out strings.Builder
	describeApply(&out, api.ApplyPlan{Services: []api.ServiceChange{{Name: "web", Change: api.ChangeChanged, Keys: []api.KeyChange{
		{Key: "ports", From: "[tcp/80]", To: "[]"}, {Key: "check", To: check.String()},
	}}}})
	if want := "web: changed\n  ports: tcp/80 → all\n  check: none → tcp 127.0.0.1:80 expect=\"OK\\n\\x1b\"\n"; out.String() != want {
		t.Errorf("got  %q\nwant %q", out.String(), want)
	}
}
