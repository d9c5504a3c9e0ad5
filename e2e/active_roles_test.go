package e2e

import (
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/e2e/internal/writers"
	"earshot/e2e/lab"
	"earshot/internal/devtools/testenv"
)

// newRoles is newOneActiveCluster with role_by. With a hook, the file "primary" stands for the server: on_role makes and removes it.
func newRoles(t *testing.T, nodes int, by string, change func(*lab.Service)) (c *oneActiveCluster, lines func(last ...string) []string) {
	t.Helper()
	return newRolesIn(t, lab.Options{Nodes: nodes}, by, change)
}

func newRolesIn(t *testing.T, o lab.Options, by string, change func(*lab.Service)) (c *oneActiveCluster, lines func(last ...string) []string) {
	t.Helper()
	c = newOneActiveCluster(t, o, serviceAddr)
	if by == "hook" {
		lines = c.withRoleHook()
	}
	for i, n := range c.Nodes {
		db := n.Config.Services["db"]
		if db.RoleBy = by; change != nil {
			change(&db)
		}
		n.Config.Services["db"] = db
		if c.setFile(n, "primary", by == "earshot" || by == "database" && i == 0); by == "hook" {
			script, err := os.ReadFile(n.Path("role"))
			require.NoError(t, err)
			require.NoError(t, os.WriteFile(n.Path("role"), fmt.Appendf(script, " && case $EARSHOT_ROLE in active) touch %s;; *) rm -f %[1]s; esac", n.Path("primary")), 0o644))
		}
	}
	return c, lines
}

func (c *oneActiveCluster) runsServer(n *lab.Node) bool {
	_, err := os.Stat(n.Path("primary"))
	return err == nil
}

// undisturbed fails unless only this node has served since then, and has reset nothing.
func (c *oneActiveCluster) undisturbed(n *lab.Node, since time.Time) {
	c.t.Helper()
	c.served(nil)
	if got := c.watch.Answers().Since(since).Turns(); !slices.Equal(got, []string{n.Name}) || c.watch.ResetsSince(since) > 0 {
		c.t.Errorf("%v have served, and %d connections were reset", got, c.watch.ResetsSince(since))
	}
}

func (c *oneActiveCluster) refuses(n *lab.Node, why string, args ...string) {
	c.t.Helper()
	if text := refusedCommand(c.t, n, args...); !strings.Contains(text, why) {
		c.t.Errorf("%q says:\n%s", args, text)
	}
}

// The check fails on each standby, and that keeps none from taking over.
func TestADeadServerOfTheHookFailsOverR7(t *testing.T) {
	t.Parallel()
	c, _ := newRoles(t, 3, "hook", nil)
	first := c.start()
	c.replaced(first, "the server dies", func() error { return os.Remove(first.Path("primary")) })
	statusSays(t, first, "[failover_at_risk]", "earshot in "+first.Name)
	command(t, c.others(first)[0], "in", first.Name)
	c.healthy()
}

// Without role_by, a health check would keep the hook from starting any server.
func TestCheckAdvisesRoleByAndNoHealthCheck(t *testing.T) {
	t.Parallel()
	c, _ := newRoles(t, 1, "hook", func(db *lab.Service) { db.RoleBy, db.Check, db.Initial = "none", nil, true })
	n := c.start()
	said := command(t, n, "check", "--config", n.ConfigFile())
	testenv.Contains(t, said, "earshot service set db role_by=hook")
	testenv.NotContains(t, said, "check=")
}

func TestAMoveWaitsForBothServersR7R8(t *testing.T) {
	t.Parallel()
	c, lines := newRoles(t, 3, "hook", nil)
	a := c.start()
	b := c.others(a)[0]
	c.setFile(a, "fail-standby", true)
	c.setFile(b, "hold-active", true)
	c.refuses(b, "has failed to stop db on "+a.Name, "move", "db", b.Name)
	assert.NotContains(t, lines(runs(a.Name, "standby")...), b.Name+" db active begins", "two servers")
	c.holders()
	c.setFile(a, "fail-standby", false)
	statusSays(t, a, "until "+b.Name+" has started")
	assert.False(t, c.runsServer(a), "the stop was not repeated")
	c.setFile(b, "hold-active", false)
	c.healthy()

	c.setFile(b, "fail-standby", true)
	if command(t, a, "move", "db", a.Name, "--force"); !c.runsServer(a) || !c.runsServer(b) {
		t.Error("a forced move has not started the next server beside the old one")
	}
	c.holders(a)
}

func TestAWorkingServerIsNotStoppedR6(t *testing.T) {
	t.Parallel()
	c, lines := newRoles(t, 2, "hook", func(db *lab.Service) { db.QuorumLoss = "survive" })
	c.start()
	singleVote(t, c.Lab)
	voter, active := leaderOf(t, c.Lab)
	command(t, voter, "move", "db", active.Name)
	c.served(voter)
	lines(runs(active.Name, "active")...)
	began := time.Now()

	c.setFile(active, "fail-active", true) // a provider's token has expired
	require.NoError(t, active.Stop())
	require.NoError(t, active.Start())
	statusSays(t, voter, "[hook_failed]")
	c.undisturbed(active, began)

	require.NoError(c.t, lab.Armed(t.Context(), c.Nodes))
	losesPower(t, c.Lab, voter)
	statusSays(t, active, "serves alone")
	c.undisturbed(active, began)
	hasPower(t, c.Lab, voter)
	statusSays(t, voter, voter.Name+" standby", active.Name+" active")
	c.undisturbed(active, began)
	assert.NotContains(t, lines(), active.Name+" db standby begins", "the server was stopped")
}

func TestADeadStandbyIsAWarningO7(t *testing.T) {
	t.Parallel()
	c, _ := newRoles(t, 3, "earshot", nil)
	active, began := c.start(), time.Now()
	for _, n := range c.others(active) {
		c.setFile(n, "primary", false)
	}
	lab.Eventually(t, formLimit, "both standbys are unfit", func() error {
		for _, n := range ask(t, active).Services[0].Nodes {
			if n.Name != active.Name && n.Unfit == "" {
				return fmt.Errorf("%+v", n)
			}
		}
		return nil
	})
	statusSays(t, active, "[cannot_serve]")
	c.refuses(active, "no other node can serve it", "out", "--wait")
	c.setFile(active, "primary", false)
	statusSays(t, active, "no node can serve it")
	c.undisturbed(active, began)
}

func TestASecondPrimaryGetsNoClientO8(t *testing.T) {
	t.Parallel()
	c, _ := newRoles(t, 3, "database", nil)
	old, promoted := c.start(), c.Nodes[1]
	command(t, old, "move", "db", old.Name)
	c.refuses(old, "or switch the database over", "out", "--wait")
	losesPower(t, c.Lab, old)
	c.setFile(promoted, "primary", true)
	c.served(old)
	began := time.Now()
	hasPower(t, c.Lab, old)
	statusSays(t, promoted, "[second_primary]")
	c.setFile(c.Nodes[2], "primary", true) // this one has never been active
	statusSays(t, promoted, "n3: its database is a second primary")
	c.setFile(promoted, "primary", false)
	statusSays(t, promoted, "OUTAGE")
	c.holders()
	c.refuses(promoted, "--force", "move", "db", old.Name)
	c.setFile(promoted, "primary", true)
	if c.served(nil); !slices.Equal(c.watch.Answers().Since(began).Turns(), []string{promoted.Name}) {
		t.Errorf("%v have served", c.watch.Answers().Since(began).Turns())
	}
	c.replaced(promoted, "the operator's word", c.does(old, "move", "db", old.Name, "--force"))
	c.setFile(promoted, "primary", false)
	c.setFile(c.Nodes[2], "primary", false)
	c.healthy()
}

func TestAGraceDelaysTheTakeoverO9(t *testing.T) {
	longTest(t)
	for _, nodes := range []int{2, 3} {
		t.Run(fmt.Sprint(nodes), func(t *testing.T) {
			c, lines := newRoles(t, nodes, "hook", func(db *lab.Service) { db.Grace, db.QuorumLoss = "4s", "survive" })
			c.start()
			for _, n := range c.Nodes { // one of them leads
				command(t, n, "move", "db", n.Name)
				if c.healthy(); nodes == 2 {
					require.NoError(c.t, lab.Armed(t.Context(), c.Nodes))
				}
				c.served(nil)
				lines()
				began := time.Now()
				require.NoError(c.t, n.Pause())
				time.Sleep(2 * time.Second) // the fault
				require.NoError(c.t, n.Resume())
				c.healthy()
				c.undisturbed(n, began)
				assert.Empty(t, lines(), "a pause of %s has run the hook", n.Name)
			}
			last, _ := leaderOf(t, c.Lab) // of two nodes, the other one has to claim
			if command(t, last, "move", "db", last.Name); nodes == 2 {
				require.NoError(c.t, lab.Armed(t.Context(), c.Nodes))
			}
			c.replaced(last, "power loss", func() error { losesPower(t, c.Lab, last); return nil })
		})
	}
}

func TestAddressesOfOneRoleMoveTogetherO10(t *testing.T) {
	t.Parallel()
	c, _ := newRoles(t, 3, "earshot", nil)
	six := &oneActiveCluster{Lab: c.Lab, t: t, vip: netip.MustParseAddr("fd00:38::20")}
	for _, n := range c.Nodes {
		n.Config.Services["a6"] = lab.Service{
			Address: six.vip.String(), Interface: "eth1", Follows: "db", Ports: []string{fmt.Sprint(dbPort + 1)},
			Check: map[string]any{"file": n.Path("six"), "interval": "50ms", "fall": 1, "rise": 1},
		}
		c.setFile(n, "six", true)
	}
	var err error
	six.watch, err = writers.Start(c.Lab, netip.AddrPortFrom(six.vip, dbPort+1))
	require.NoError(c.t, err)
	t.Cleanup(func() { six.watch.Stop() })
	together := func(n *lab.Node) *lab.Node {
		t.Helper()
		c.holders(n)
		if six.holders(n); six.served(nil) != n {
			t.Errorf("%s does not serve both", n.Name)
		}
		return n
	}
	first := together(c.start())
	second := together(c.replaced(first, "a fault of the other address", func() error { return os.Remove(first.Path("six")) }))
	c.setFile(first, "six", true)
	c.healthy()

	add := []string{"service", "add", secondAddr.String(), fmt.Sprint(dbPort), "--check", "none"}
	if said := command(t, first, append(add, "active=one", "--dry-run")...); !strings.Contains(said, "follows=db") {
		t.Errorf("service add does not offer it:\n%s", said)
	}
	began, third := time.Now(), &oneActiveCluster{Lab: c.Lab, t: t, vip: secondAddr}
	command(t, first, append(add, "follows=db", "name=more", "--yes")...)
	third.holders(second)
	c.undisturbed(second, began)
	third.holders(together(c.replaced(second, "a move", c.does(first, "move", "more", first.Name))))
	third.holders(together(c.replaced(first, "a partition", func() error { return c.Isolate(first) })))
}
