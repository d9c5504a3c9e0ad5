package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
)

// withRoleHook gives all nodes an on_role that notes its begin and its end in one file. It waits while the node has
// the file hold-ROLE, and fails if it has fail-ROLE. The result returns the lines since its last call, once the last of
// them are there.
func (c *oneActiveCluster) withRoleHook() (lines func(last ...string) []string) {
	file := filepath.Join(c.t.TempDir(), "roles")
	for _, n := range c.Nodes {
		script := fmt.Sprintf(`echo "$EARSHOT_SELF $EARSHOT_SERVICE $EARSHOT_ROLE begins" >>%[1]s
while test -e %[2]s-$EARSHOT_ROLE; do sleep 0.02; done
echo "$EARSHOT_SELF $EARSHOT_SERVICE $EARSHOT_ROLE ends" >>%[1]s
test ! -e %[3]s-$EARSHOT_ROLE`, file, n.Path("hold"), n.Path("fail"))
		require.NoError(c.t, os.WriteFile(n.Path("role"), []byte(script), 0o644))
		n.Config.Hooks = map[string]string{"on_role": "sh " + n.Path("role")}
	}
	seen := 0
	return func(last ...string) (all []string) {
		c.t.Helper()
		lab.Eventually(c.t, moveLimit, fmt.Sprintf("on_role says %q", last), func() error {
			text, _ := os.ReadFile(file)
			all = strings.Split(string(text), "\n")
			all = all[seen : len(all)-1]
			if slices.ContainsFunc(last, func(line string) bool { return !slices.Contains(all, line) }) {
				return fmt.Errorf("it says %q", all)
			}
			return nil
		})
		seen += len(all)
		return all
	}
}

// runs are the lines of whole runs: a node and its role for each.
func runs(words ...string) (lines []string) {
	for pair := range slices.Chunk(words, 2) {
		lines = append(lines, pair[0]+" db "+pair[1]+" begins", pair[0]+" db "+pair[1]+" ends")
	}
	return lines
}

func TestTheRoleHookStopsBeforeItStartsR1R2R4(t *testing.T) {
	t.Parallel()
	c := newOneActiveCluster(t, lab.Options{Nodes: 3}, serviceAddr)
	lines := c.withRoleHook()
	assertHookRuns := func(what string, want ...string) {
		t.Helper()
		if got := lines(want...); !slices.Equal(got, want) {
			t.Errorf("%s: %q", what, got)
		}
	}
	a := c.start()
	b := c.others(a)[0]
	lines(runs(a.Name, "active", b.Name, "standby", c.others(a)[1].Name, "standby")...)

	c.setFile(a, "hold-standby", true)
	moving, err := b.BeginToType(b.Path("move"), "move", "--socket", b.Path("sock"), "db", b.Name)
	require.NoError(c.t, err)
	inStatus(t, b, "no node is active until "+a.Name+" has stopped", true)
	awaitLine(t, b.Path("move"), "db: waiting until "+a.Name+" has stopped")
	c.holders()
	c.setFile(a, "hold-standby", false)
	assertHookRuns("a move", runs(a.Name, "standby", b.Name, "active")...)
	if code, err := moving.Wait(t.Context()); code != 0 || err != nil {
		t.Errorf("earshot move: %d, %v", code, err)
	}

	c.setFile(a, "hold-active", true)
	command(t, a, "move", "db", a.Name)
	command(t, a, "move", "db", "0", b.Name)
	c.holders()
	c.setFile(a, "hold-active", false)
	assertHookRuns("there and back", runs(b.Name, "standby", a.Name, "active", a.Name, "standby", b.Name, "active")...)

	c.served(a)
	restarts := time.Now()
	for n, role := range map[*lab.Node]string{a: "standby", b: "active"} {
		require.NoError(c.t, n.Stop())
		require.NoError(c.t, n.Start())
		assertHookRuns("a restart", runs(n.Name, role)...)
		c.healthy()
	}
	if c.watch.ResetsSince(restarts) > 0 {
		t.Error("a restart has reset connections")
	}

	require.NoError(c.t, b.ShutDown())
	next := c.served(b)
	assertHookRuns("a shutdown", runs(b.Name, "standby", next.Name, "active")...)
}

// A server that does not stop must not keep the address from the next node for ever.
func TestAMoveGoesOnAtTheHooksTimeoutR4(t *testing.T) {
	t.Parallel()
	c := newOneActiveCluster(t, lab.Options{Nodes: 3}, serviceAddr)
	lines := c.withRoleHook()
	for _, n := range c.Nodes {
		n.Config.HookTimeout = lab.Duration(2 * time.Second)
	}
	a := c.start()
	b := c.others(a)[0]
	lines(runs(a.Name, "active", b.Name, "standby", c.others(a)[1].Name, "standby")...)
	c.setFile(a, "hold-standby", true)
	command(t, b, "move", "db", b.Name)
	want := append(runs(a.Name, "standby")[:1], runs(b.Name, "active")...)
	if got := lines(want...); !slices.Equal(got, want) {
		t.Errorf("the hooks say %q", got)
	}
	inStatus(t, b, "hook on_role failed for db as standby", true)
}

func TestTheRoleHookFollowsFaultsR2R3R5(t *testing.T) {
	t.Parallel()
	c := newOneActiveCluster(t, lab.Options{Nodes: 3, Apart: true}, serviceAddr)
	lines := c.withRoleHook()
	a := c.start()
	lines(runs(a.Name, "active")...)

	b := c.replaced(a, "partition", func() error { return c.Isolate(a) })
	lines(runs(a.Name, "standby", b.Name, "active")...)
	require.NoError(c.t, a.Kill())
	require.NoError(c.t, a.Start()) // it has no map, and may have left its server running
	lines(runs(a.Name, "standby")...)
	require.NoError(c.t, c.Heal())
	c.healthy()

	c.setFile(a, "fail-active", true)
	_, _ = a.Run("move", "db", "0", a.Name)
	lines(runs(a.Name, "active", a.Name, "standby")...)
	inStatus(t, b, "hook on_role failed for db as active", true)
	c.served(a)
	if losses := "its hook on_role failed to make it active"; !strings.Contains(fmt.Sprint(ask(t, b).service("db").Nodes), losses) && !strings.Contains(b.Log()+a.Log(), losses) {
		t.Errorf("the node was never unready: %+v", ask(t, b).service("db"))
	}
	c.setFile(a, "fail-active", false)
	c.healthy() // the pin brings it back, and its success ends the warning

	// After a power cut no state changes, and the server has to be started all the same.
	require.NoError(c.t, c.KillAll())
	lines()
	for _, n := range c.Nodes {
		require.NoError(c.t, n.Flush())
	}
	lines(runs(c.start().Name, "active")...)
}
