package downgrade

import (
	"os"
	"regexp"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/raftstore/cluster"
	"earshot/raftstore/formattest"
)

func TestTheTableHasEachReleaseOfTheChangelog(t *testing.T) {
	changelog, err := os.ReadFile("../../../CHANGELOG.md")
	require.NoError(t, err)
	var want, got []string
	for _, heading := range regexp.MustCompile(`(?m)^## (\S+) .*\([0-9a-f]+\)$`).FindAllSubmatch(changelog, -1) {
		want = append(want, string(heading[1]))
	}
	for _, r := range slices.Backward(releases) {
		got = append(got, r.Name)
	}
	if !slices.Equal(got, want) {
		t.Errorf("the table has %v, and the changelog %v", got, want)
	}
}

// Each upgraded node joins again. The store commits that itself, so it does not pass Check.
func TestNoFieldOfAJoinRulesOutARelease(t *testing.T) {
	for _, field := range formattest.Fields[cluster.Join](t) {
		join := field.Alone.(cluster.Join)
		names := RuledOut(cluster.NewState(), cluster.Command{Join: &join})
		if len(names) > 0 {
			t.Errorf("%s rules out %v: send it in a command that the leader commits", field.Line, names)
		}
	}
}

func TestWhichReleasesAreNamed(t *testing.T) {
	graceful := cluster.Definition{Grace: cluster.DefaultGrace}
	surviving := cluster.Definition{QuorumLoss: cluster.QuorumLossSurvive}
	idle := cluster.Definition{MoveWhen: cluster.MoveWhenIdle}
	for _, c := range []struct {
		have, add         cluster.Definition
		ruledOut, keyFile []string
	}{
		{add: surviving, ruledOut: []string{"0.1.0"}, keyFile: []string{"0.1.0", "0.2.0"}},
		{have: surviving, add: graceful, ruledOut: []string{"0.2.0", "0.3.0", "0.4.0"}, keyFile: []string{"0.2.0"}},
		{have: idle, add: cluster.Definition{LocalCheck: true}}, // two formats of one release
		{have: cluster.Definition{UDPRepeat: true}, add: graceful, ruledOut: []string{"0.4.0"}},
		{have: graceful, add: graceful},
	} {
		st := cluster.NewState()
		st.Services["web"] = cluster.Service{Definition: c.have}
		ruledOut := RuledOut(st, cluster.Command{Define: &cluster.Define{Definition: c.add}})
		if !slices.Equal(ruledOut, c.ruledOut) || !slices.Equal(NeedKeyFile(st), c.keyFile) {
			t.Errorf("%+v: %v are ruled out, and %v need the key file", c, ruledOut, NeedKeyFile(st))
		}
	}
}

func TestOnlyTheFirstServicesOfAClusterNeedNoPlan(t *testing.T) {
	define := cluster.Command{Define: &cluster.Define{Definition: cluster.Definition{Name: "web", Grace: 1}}}
	for name, c := range map[string]struct {
		state   cluster.State
		allowed bool
	}{
		"it never had a service": {state: cluster.State{Formed: true}, allowed: true},
		"it forms":               {state: cluster.State{Services: map[string]cluster.Service{"dns": {}}}, allowed: true},
		"it has the service":     {state: cluster.State{Services: map[string]cluster.Service{"web": {}}}, allowed: false},
		"it has formed":          {state: cluster.State{Formed: true, Services: map[string]cluster.Service{"dns": {}}}, allowed: false},
		"it had a service":       {state: cluster.State{Formed: true, Removed: map[string]bool{"dns": true}}, allowed: false},
	} {
		if err := Check(&c.state, define); (err == nil) != c.allowed {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestThePlanOfANewClusterNamesNoRelease(t *testing.T) {
	define := cluster.Command{Define: &cluster.Define{Definition: cluster.Definition{Name: "web", Grace: 1}}}
	first := Announced(&cluster.State{Formed: true}, define)
	second := Announced(&cluster.State{Services: map[string]cluster.Service{"dns": {}}}, define)
	if len(first) > 0 || len(second) == 0 {
		t.Errorf("the first service rules out %v, and the second %v", first, second)
	}
}
