package e2e

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/e2e/load"
)

// The time of day jumps by ten years, on one machine after the other, forwards and back. It does so
// while the agents run, and they also restart with it. Clients notice nothing, and commands and
// invitations work.
func TestAClockThatJumpsByYears(t *testing.T) {
	aloneTest(t) // it compiles the program with another standard library
	l := newLab(t, lab.Options{Nodes: 3, Services: map[string]lab.Service{"web": web("sourceip-sourceport", "tcp/80")}})
	bin := l.Nodes[0].Path("earshot-with-clock")
	require.NoError(t, lab.BuildWithClock(bin))
	for _, n := range l.Nodes {
		n.SetBin(bin)
		n.Env = append(n.Env, "EARSHOT_TEST_CLOCK="+n.Path("clock"))
	}
	startAgents(t, l)
	awaitFirstMoves(t, l)
	awaitFormed(t, l)
	w := watch(t, l)
	news, open := generate(t, l, newConnections(l)), generate(t, l, openConnections(l))
	for _, years := range []int{10, -10, 0} {
		for i, n := range l.Nodes {
			invitation := strings.Fields(command(t, n, "invite", "-q"))
			there := time.Now().AddDate(years, 0, 0)
			require.NoError(t, os.WriteFile(n.Path("clock"), fmt.Append(nil, int64(time.Until(there).Seconds())), 0o644))
			lab.Eventually(t, moveLimit, "another year in the log", func() error {
				command(t, n, "reload") // writes a line
				log := strings.TrimSpace(n.Log())
				if last := log[strings.LastIndexByte(log, '\n')+1:]; !strings.HasPrefix(last, fmt.Sprintf("time=%d-", there.Year())) {
					return errors.New(last)
				}
				return nil
			})
			whole(t, l, moveLimit)
			owner := l.Nodes[(i+1)%3].Name
			command(t, n, "move", "web", "0-9", owner)
			lab.Eventually(t, moveLimit, "move by hand", func() error { return ownedBy(n, "web", 10, owner) })
			guest := lab.Command{Path: bin, Args: append([]string{"join", "--dry-run", "--node", "guest"}, invitation...)}
			if r, err := l.Clients[0].Run(t.Context(), guest); err != nil || r.Code != 0 {
				t.Errorf("an invitation from before: %v\n%s%s", err, r.Stdout, r.Stderr)
			}
			install(t, l, n, bin)
		}
	}
	noFailure(t, "new connections", finish(t, "new connections", news))
	noFailure(t, "open connections", finish(t, "open connections", open))
	answeredOnce(t, w, load.TCP)
}
