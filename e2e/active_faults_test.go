package e2e

import (
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/internal/devtools/testenv"
)

// survivorOfTwo has the active voter lose its power, and returns when the other node serves.
func (c *oneActiveCluster) survivorOfTwo(activate, promote func(*lab.Node)) (voter, survivor *lab.Node) {
	c.t.Helper()
	c.start()
	singleVote(c.t, c.Lab)
	voter, survivor = leaderOf(c.t, c.Lab)
	activate(voter)
	c.served(survivor)
	c.healthy()
	require.NoError(c.t, lab.Armed(c.t.Context(), c.Nodes))
	losesPower(c.t, c.Lab, voter)
	promote(survivor)
	c.served(voter)
	statusSays(c.t, survivor, "serves alone", survivor.Name+" active")
	return voter, survivor
}

func (c *oneActiveCluster) logs(n *lab.Node, text string, times int) {
	c.t.Helper()
	lab.Eventually(c.t, moveLimit, n.Name+" logs "+text, func() error {
		if got := strings.Count(n.Log(), text); got < times {
			return fmt.Errorf("%d times", got)
		}
		return nil
	})
}

func TestASurvivorKeepsItsServerO12(t *testing.T) {
	t.Parallel()
	c, lines := newRoles(t, 2, "hook", func(db *lab.Service) { db.QuorumLoss, db.Grace = "survive", "500ms" })
	voter, survivor := c.survivorOfTwo(func(n *lab.Node) { command(t, n, "move", "db", n.Name) }, func(*lab.Node) {})
	c.logs(survivor, "event=survive", 1)
	lines()
	began, logged := time.Now(), len(survivor.DebugLog())

	require.NoError(c.t, survivor.Pause())
	time.Sleep(3 * time.Second) // the fault, which outlasts the patience of R6
	require.NoError(c.t, survivor.Resume())
	c.undisturbed(survivor, began)
	testenv.NotContains(t, survivor.DebugLog()[logged:], voter.Name+" is back", voter.Name+" is down", "the peer serves", "event=survived")

	for _, end := range []func() error{survivor.Stop, survivor.Kill} {
		require.NoError(t, end())
		require.NoError(t, survivor.Start())
		statusSays(t, survivor, "serves alone", survivor.Name+" active")
		c.undisturbed(survivor, began)
	}
	assert.NotContains(t, lines(), survivor.Name+" db standby begins", "the last server was stopped")
}

func TestASurvivorIsThePrimaryAfterAPowerCutO12(t *testing.T) {
	t.Parallel()
	c, _ := newRoles(t, 2, "database", func(db *lab.Service) { db.QuorumLoss = "survive" })
	promote := func(n *lab.Node) { c.setFile(n, "primary", true) }
	voter, survivor := c.survivorOfTwo(func(n *lab.Node) {
		testenv.Contains(t, command(t, n, "check", "--config", n.ConfigFile()), "boots alone serves old data")
		c.setFile(c.others(n)[0], "primary", false)
		promote(n)
	}, promote)
	began := time.Now()
	losesPower(t, c.Lab, survivor)
	c.setFile(survivor, "primary", false) // it recovers, so it begins no claim
	hasPower(t, c.Lab, survivor)
	statusSays(t, survivor, "cannot serve db")
	hasPower(t, c.Lab, voter)
	statusSays(t, voter, voter.Name+": its database is a second primary", "none is active")
	promote(survivor)
	c.served(voter)
	if got := c.watch.Answers().Since(began).Turns(); slices.Contains(got, voter.Name) {
		t.Errorf("%v have served", got)
	}
	require.NoError(c.t, c.KillAll())
	testenv.Contains(t, command(t, voter, "recover", "--config", voter.ConfigFile(), "--yes"), "Compare the copies of the database db first")
}

// The service has no check. Its first port stands for the server, and only the first node has one.
func TestAServerThatNeverCameUpGivesTheRoleAwayR7(t *testing.T) {
	t.Parallel()
	const port = "7000"
	c, _ := newRoles(t, 3, "hook", func(db *lab.Service) { db.Check, db.Ports = nil, []string{"tcp/" + port, fmt.Sprint("tcp/", dbPort)} })
	good, broken, hookless := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	good.Config.Weight, broken.Config.HookTimeout, hookless.Config.Hooks = "2", lab.Duration(time.Second), nil
	var server net.Listener
	require.NoError(c.t, good.Do(func() (err error) {
		server, err = net.Listen("tcp", ":"+port)
		return err
	}))
	t.Cleanup(func() { _ = server.Close() })
	require.NoError(c.t, c.StartAll())
	statusSays(t, good, good.Name+" active", hookless.Name+": cannot serve db")
	command(t, good, "in", broken.Name)

	c.refuses(good, "cannot take clients", "move", "db", hookless.Name)
	c.refuses(good, "the server that on_role started has failed", "move", "db", broken.Name)
	statusSays(t, good, good.Name+" active", broken.Name+": it may fail to take db over")
	c.served(broken)
	began := time.Now()
	require.NoError(t, broken.Stop())
	require.NoError(t, broken.Start())
	statusSays(t, good, "its server did not come up")
	time.Sleep(3 * time.Second) // in which its pin must not take the role again
	c.refuses(good, "no other node can serve it", "out")
	c.undisturbed(good, began)
}

// A server in a container has no socket at the service's port.
func TestAServerBehindDNATComesUpR7(t *testing.T) {
	t.Parallel()
	c, _ := newRoles(t, 1, "hook", func(db *lab.Service) { db.Check, db.Ports = nil, []string{"tcp/7000", fmt.Sprint("tcp/", dbPort)} })
	rules := fmt.Sprintf("table ip engine { chain out { type nat hook output priority -100; tcp dport 7000 dnat to %s:%d; }; }", c.vip, dbPort)
	r, err := c.Nodes[0].Namespace.Run(t.Context(), lab.Command{Path: testenv.Tool(t, "nft"), Args: []string{rules}})
	if err != nil || r.Stderr != "" {
		t.Fatal(err, r.Stderr)
	}
	c.start()
}

func TestAFaultOfAllNodesOnlyWarnsR7(t *testing.T) {
	t.Parallel()
	c, _ := newRoles(t, 2, "hook", nil)
	for _, n := range c.Nodes {
		n.Config.HookTimeout = lab.Duration(4 * time.Second) // longer than the other node's hold-down
	}
	first := c.start()
	began := time.Now()
	command(t, first, "service", "add", "fd00:38::20", "tcp/7001", "follows=db", "name=six", "check={socket: tcp/7001}", "--yes")
	statusSays(t, first, "its server for six fails its check, and stays active")
	c.undisturbed(first, began)

	for _, n := range c.Nodes { // from here on the check is wrong, and the servers work
		require.NoError(c.t, os.WriteFile(n.Path("role"), nil, 0o644))
	}
	second := c.replaced(first, "a wrong check", func() error { return os.Remove(first.Path("primary")) })
	began = time.Now()
	statusSays(t, first, second.Name+": its server for db fails its check, and stays active")
	c.undisturbed(second, began)
}

func TestAGraceCoversTheLinkAndAMoveO9(t *testing.T) {
	t.Parallel()
	c, lines := newRolesIn(t, lab.Options{Nodes: 3, Apart: true}, "hook", func(db *lab.Service) { db.Grace = "4s" })
	active := c.start()
	next, began := c.others(active)[0], time.Now()
	require.NoError(c.t, c.SetLink(active, false))
	statusSays(t, next, active.Name+": cannot serve db", "OUTAGE")
	require.NoError(c.t, c.SetLink(active, true))
	c.healthy()
	c.undisturbed(active, began)

	lines()
	c.setFile(active, "hold-standby", true)
	command(t, next, "out", active.Name)
	lines(active.Name + " db standby begins")
	require.NoError(c.t, active.Pause())
	c.logs(next, active.Name+" is down", 1)
	require.NoError(c.t, active.Resume())
	statusSays(t, next, "[stop_pending]")
	assert.Empty(t, lines(), "before the old server has stopped")
	c.setFile(active, "hold-standby", false)
	c.served(active)
}

// The node without a vote starts alone, and has applied no state. The client has the dead voter's MAC.
func TestANodeThatStartsAloneAnnouncesItsAddress(t *testing.T) {
	t.Parallel()
	c, _ := newRoles(t, 2, "earshot", func(db *lab.Service) { db.QuorumLoss = "survive" })
	c.start()
	singleVote(t, c.Lab)
	voter, other := leaderOf(t, c.Lab)
	command(t, voter, "move", "db", voter.Name)
	require.NoError(c.t, lab.Armed(t.Context(), c.Nodes))
	require.NoError(c.t, c.Clients[0].Do(func() error { // only a gratuitous ARP changes its entry in time
		return os.WriteFile("/proc/sys/net/ipv4/neigh/eth1/delay_first_probe_time", []byte("600"), 0o644)
	}))
	c.served(other)
	require.NoError(c.t, other.Kill())
	losesPower(t, c.Lab, voter)
	require.NoError(c.t, other.Start())
	c.served(voter)
}
