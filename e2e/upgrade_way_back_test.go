package e2e

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/e2e/load"
	"earshot/internal/devtools/release"
	"earshot/internal/devtools/testenv"
)

// After an upgrade, a node is taken out and switched off, and the agents restart with a further service in their
// files. No plan has raised the stored format, so all nodes can go back.
func TestDowngradeStaysPossibleAfterAnUpgrade(t *testing.T) {
	t.Parallel()
	forEachRelease(t, func(t *testing.T, l *lab.Lab, old, current string) {
		n1, n3 := l.Nodes[0], l.Nodes[2]
		awaitFormed(t, l)
		for _, n := range l.Nodes {
			install(t, l, n, current)
		}
		command(t, n1, "out", n3.Name, "--wait")
		require.NoError(t, n3.Kill())
		require.NoError(t, n3.Flush())
		singleVote(t, l)
		require.NoError(t, n3.Start())
		command(t, n1, "in", n3.Name)
		whole(t, l, formLimit)

		for _, n := range l.Nodes {
			n.Config.Services = maps.Clone(n.Config.Services)
			n.Config.Services["admin"] = web("sourceip", "tcp/81") // the first by name at its address
			require.NoError(t, n.Stop())
			require.NoError(t, n.Start())
			require.NoError(t, n.AwaitReady(formLimit))
		}
		statusSays(t, n1, "healthy", "admin")
		whole(t, l, formLimit)

		if predates(old, release.Second) { // the documented step before 0.1.0 follows an `out`
			require.NoError(t, n3.Stop())
			require.NoError(t, n3.Flush())
			install(t, l, n3, old)
		}
		open := generate(t, l, openConnections(l))
		for _, n := range l.Nodes {
			install(t, l, n, old)
		}
		command(t, n1, "move", "web", "0-9", n3.Name) // a restart lease hides an agent that cannot read the log
		lab.Eventually(t, moveLimit, "move by hand", func() error { return ownedBy(n1, "web", 10, n3.Name) })
		noFailure(t, "open connections", finish(t, "open connections", open))
		allAnswered(t, l, oneRequestEach(l, load.HTTP, webPort))
	})
}

func TestAPlanNamesTheReleasesThatItRulesOut(t *testing.T) {
	t.Parallel()
	service := web("sourceip", "tcp/80")
	service.Grace = "0s"
	service.QuorumLoss = "fence"
	n := newCluster(t, lab.Options{Nodes: 1, Services: map[string]lab.Service{"web": service}}).Nodes[0]
	rulesOut := func(setting string, want ...string) {
		t.Helper()
		var plan struct {
			NoWayBack []string `json:"no_way_back"`
		}
		require.NoError(t, json.Unmarshal([]byte(command(t, n, "service", "set", "web", setting, "--yes", "--json")), &plan))
		if !slices.Equal(plan.NoWayBack, want) {
			t.Errorf("%s rules out %v, not %v", setting, plan.NoWayBack, want)
		}
	}
	rulesOut("drain=1m")
	rulesOut("quorum_loss=survive", "0.1.0")
	testenv.Contains(t, command(t, n, "key", "rotate", "--yes"), "cannot go back to 0.2.0 until")
	rulesOut("active=one", "0.2.0", "0.3.0")
	testenv.NotContains(t, command(t, n, "key", "rotate", "--yes"), "go back")

	const lastWay = "prevents a downgrade to 0.4.0 or earlier"
	service.Grace = "3s"
	n.Config.Services["web"] = service
	require.NoError(t, n.WriteConfig())
	testenv.Contains(t, command(t, n, "apply", "--dry-run"), lastWay)
	testenv.Contains(t, command(t, n, "service", "add", fmt.Sprint(secondAddr), "25", "quorum_loss=survive", "--yes"), lastWay)
	testenv.NotContains(t, command(t, n, "apply", "--dry-run"), "downgrade")
	testenv.Contains(t, command(t, n, "service", "add", fmt.Sprint(secondAddr), "26", "--name", "last", "--yes"), "prevents a downgrade to 0.5.0")
}
