package e2e

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/internal/devtools/testenv"
)

// dialect matches the protocol's terms, and what Go prints for errors and empty values.
var dialect = regexp.MustCompile(`bucket|epoch|claim|commit|\bterm=|\bmap\b|raft:|\[\]|<nil>|Post \\?"|dial tcp|EOF|context (deadline|canceled)`)

// The log of ordinary incidents has sentences for an operator. With -v, the test shows it.
func TestTheLogOfOrdinaryIncidents(t *testing.T) {
	longTest(t)
	for _, nodes := range []int{2, 3} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			l := newLab(t, lab.Options{Nodes: nodes, Mature: "0s", Services: map[string]lab.Service{"web": web("sourceip", "tcp/80")}})
			for _, n := range l.Nodes {
				service := web("sourceip", "tcp/80")
				service.Check = map[string]any{"file": n.Path("up"), "interval": "100ms"}
				n.Config.Services = map[string]lab.Service{"web": service}
				require.NoError(t, os.WriteFile(n.Path("up"), nil, 0o600))
			}
			require.NoError(t, l.StartAll())
			whole(t, l, formLimit)
			generate(t, l, newConnections(l))
			causeOrdinaryIncidents(t, l)
			for _, n := range l.Nodes {
				t.Logf("log of %s, of %d lines at the debug level:\n%s", n.Name, strings.Count(n.DebugLog(), "\n"), n.Log())
				for line := range strings.Lines(n.Log()) {
					if word := dialect.FindString(line); word != "" {
						t.Errorf("%s logs %q: %s", n.Name, word, line)
					}
				}
			}
		})
	}
}

func causeOrdinaryIncidents(t *testing.T, l *lab.Lab) {
	t.Helper()
	incident := func(witness *lab.Node, logs string, begin, end func() error) {
		t.Helper()
		before := len(witness.Log())
		require.NoError(t, begin())
		lab.Eventually(t, moveLimit, witness.Name+" logs: "+logs, func() error {
			if since := witness.Log()[before:]; !strings.Contains(since, logs) {
				return errors.New(since)
			}
			return nil
		})
		require.NoError(t, end())
		whole(t, l, formLimit)
	}
	if len(l.Nodes) == 2 {
		require.NoError(t, lab.Armed(t.Context(), l.Nodes))
	}
	leader := l.Node(ask(t, l.Nodes[0]).Cluster.Leader)
	n := l.Nodes[0]
	if n == leader {
		n = l.Nodes[1]
	}
	runs := func(args ...string) func() error {
		return func() error {
			_, err := n.Command(args...)
			return err
		}
	}
	link := func(up bool) func() error { return func() error { return l.SetLink(n, up) } }

	failed := "event=fail node=" + leader.Name
	if len(l.Nodes) == 2 {
		failed = `msg="` + leader.Name + ` is still unreachable"`
	}
	incident(n, failed, leader.Kill, leader.Start)
	incident(leader, "event=fail node="+n.Name, n.Pause, n.Resume)
	incident(n, "event=out", runs("out", "--now"), runs("in"))
	incident(n, "web: health check failed", func() error { return os.Remove(n.Path("up")) }, func() error { return os.WriteFile(n.Path("up"), nil, 0o600) })
	incident(leader, "event=fail node="+n.Name, link(false), link(true))
	before := len(n.Log())
	incident(n, n.Name+" keeps serving for ", n.Stop, n.Start)
	_, restart, _ := strings.Cut(n.Log()[before:], "the agent is stopping")
	testenv.NotContains(t, restart, "event=no_quorum")
	incident(n, "draining "+n.Name+": its machine is shutting down", n.ShutDown, n.Start)
	incident(n, "config reloaded: nothing has changed", runs("reload"), func() error { return nil })
}
