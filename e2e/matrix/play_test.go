package main

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/e2e/load"
	"earshot/internal/devtools/testenv"
)

func TestMain(m *testing.M) {
	os.Exit(lab.Program{Before: buildPrograms, Run: m.Run, Roles: load.Roles()}.Main())
}

const builtProgram = "../../" + lab.DefaultBin

func buildPrograms() error {
	if os.Getenv("EARSHOT_BIN") != "" {
		return nil
	}
	return lab.Build(builtProgram)
}

// program returns the path of the program under test, and demands the tools of the lab.
func program(t *testing.T) string {
	t.Helper()
	testenv.Tool(t, "nft")
	testenv.Tool(t, "ip")
	bin, err := filepath.Abs(cmp.Or(os.Getenv("EARSHOT_BIN"), builtProgram))
	require.NoError(t, err)
	return bin
}

// mustPlay plays a cell once.
func mustPlay(t *testing.T, name, bin string) (c cell, r record, story string) {
	t.Helper()
	c, err := parseCell(name)
	require.NoError(t, err)
	r, logs, err := playCell(t.Context(), c, bin)
	require.NoError(t, err)
	var timeline strings.Builder
	writeTimeline(&timeline, c, r)
	return c, r, timeline.String() + logs
}

// Between them, these cells have each protocol, each number of nodes, a hook and both kinds of clients.
func TestSomeCellsHold(t *testing.T) {
	bin := program(t)
	for _, name := range []string{
		"server-dead/multicast/http/2-nodes/local/busy/no-gateway/lasts/follower/-/nothing/plain",
		"port-closed/unicast/dns/3-nodes/routed/busy/gateway/lasts/follower/-/out/plain",
		"server-dead/one-hook/mysql/witness/local/rare/no-gateway/lasts/leader/active/nothing/plain",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, r, story := mustPlay(t, name, bin)
			require.Empty(t, judge(c, r), "the cell fails:\n%s", story)
			// A lab in which nothing happens would hold, too.
			event := r.Phases[1]
			servesIn := func(l look) bool {
				return slices.ContainsFunc(r.Attempts, func(a attempt) bool { return a.Node == event.Nodes[0] && l.From <= a.At && a.At < l.To })
			}
			if !servesIn(r.Phases[0].Looks[0]) || servesIn(event.Looks[0]) {
				t.Errorf("the event has not taken the clients from %s:\n%s", event.Nodes[0], story)
			}
		})
	}
}

// The loss is random, so the test leaves the bound to the matrix, and judges only where the role ends up.
func TestOfTwoNodesTheRoleLeavesABadCableS22(t *testing.T) {
	if testing.Short() {
		t.Skip("takes half a minute")
	}
	bin := program(t)
	for _, name := range []string{
		"heavy-loss/one-grace/dns/2-nodes/routed/busy/gateway/lasts/leader/active/nothing/plain",
		"heavy-loss/one-grace/http/2-nodes/local/busy/gateway/lasts/leader/active/nothing/plain",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			_, r, story := mustPlay(t, name, bin)
			looks := r.Phases[1].Looks
			require.False(t, r.failsIn(looks[len(looks)-1]), story)
			require.Contains(t, story, "its link loses many frames")
		})
	}
}
