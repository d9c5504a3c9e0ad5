package e2e

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/coordinator/api"
	"earshot/e2e/internal/writers"
	"earshot/e2e/lab"
	"earshot/internal/devtools/testenv"
	"earshot/raftstore/cluster"
)

const dbPort = 7100

// oneActiveCluster is a cluster with the service db, of which one node is active.
type oneActiveCluster struct {
	*lab.Lab
	t     *testing.T
	vip   netip.Addr
	watch *writers.Watch
}

// newOneActiveCluster starts no agent. The check of db passes while a node has the file "primary", as all do at first. At the
// end of the test, no node may have served after another one.
func newOneActiveCluster(t *testing.T, o lab.Options, vip netip.Addr) *oneActiveCluster {
	t.Helper()
	if o.Services == nil {
		o.Services = map[string]lab.Service{}
	}
	o.Clients, o.Mature = 1+o.Nodes, "200ms"
	c := &oneActiveCluster{Lab: newEmptyLab(t, o), t: t, vip: vip}
	for _, n := range c.Nodes {
		n.Config.Services["db"] = lab.Service{
			Address: vip.String(), Interface: "eth1", Active: "one", RoleBy: "none", Ports: []string{fmt.Sprint(dbPort)},
			Check: map[string]any{"file": n.Path("primary"), "interval": "50ms", "fall": 1, "rise": 1},
		}
		c.setFile(n, "primary", true)
	}
	var err error
	c.watch, err = writers.Start(c.Lab, netip.AddrPortFrom(vip, dbPort))
	require.NoError(t, err)
	t.Cleanup(func() {
		if late := c.watch.Stop().Late(); len(late) > 0 {
			t.Errorf("two writers, %d times; first: %v", len(late), late[0])
		}
	})
	return c
}

func (c *oneActiveCluster) setFile(n *lab.Node, name string, there bool) {
	c.t.Helper()
	if require.NoError(c.t, os.WriteFile(n.Path(name), nil, 0o644)); !there {
		require.NoError(c.t, os.Remove(n.Path(name)))
	}
}

// start starts all agents, and returns the active node.
func (c *oneActiveCluster) start() *lab.Node {
	c.t.Helper()
	require.NoError(c.t, c.StartAll())
	c.healthy()
	return c.served(nil)
}

// healthy waits until all nodes say so, and none is on probation.
func (c *oneActiveCluster) healthy() {
	c.t.Helper()
	lab.Eventually(c.t, formLimit, "the status is healthy", func() error {
		for _, n := range c.Nodes {
			s, err := n.API.Status(c.t.Context())
			if err != nil {
				return err
			}
			voters, waits := 0, false
			for _, m := range s.Nodes {
				if waits = waits || m.HeldUntil != "" || m.Restarting; m.Voter {
					voters++
				}
			}
			if waits || len(s.Nodes) != len(c.Nodes) || voters < (len(c.Nodes)+1)/2*2-1 || s.Cluster.Served != api.ServedAll ||
				slices.ContainsFunc(s.Details, func(w api.Warning) bool { return w.Code != "only_vote" || len(c.Nodes) > 2 }) {
				return fmt.Errorf("%s says:\n%s", n.Name, command(c.t, n, "status"))
			}
		}
		return nil
	})
}

// served waits until the usual client gets an answer from any node but one, and returns that node.
func (c *oneActiveCluster) served(not *lab.Node) (by *lab.Node) {
	c.t.Helper()
	began := time.Now()
	lab.Eventually(c.t, moveLimit, "the client is served", func() error {
		for _, a := range c.watch.Answers().Since(began) {
			if by = c.Node(a.Node); a.Usual && by != not {
				return nil
			}
		}
		return fmt.Errorf("only by %v", c.watch.Answers().Since(began).Turns())
	})
	return by
}

// replaced does something to the active node, and returns the next one.
func (c *oneActiveCluster) replaced(active *lab.Node, what string, do func() error) *lab.Node {
	c.t.Helper()
	began := time.Now()
	c.served(nil)
	require.NoError(c.t, do())
	next := c.served(active)
	c.t.Logf("%s: %s follows %s, and the client waits %v", what, next.Name, active.Name, c.watch.Answers().Since(began).LongestWait().Round(time.Millisecond))
	return next
}

// has reports whether a node has the address.
func (c *oneActiveCluster) has(n *lab.Node) bool {
	c.t.Helper()
	var all []net.Addr
	require.NoError(c.t, n.Do(func() (err error) { all, err = net.InterfaceAddrs(); return err }))
	return slices.ContainsFunc(all, func(a net.Addr) bool { return strings.HasPrefix(a.String(), c.vip.String()+"/") })
}

// holders waits until exactly these nodes have the address.
func (c *oneActiveCluster) holders(want ...*lab.Node) {
	c.t.Helper()
	lab.Eventually(c.t, moveLimit, "who has the address", func() error {
		for _, n := range c.Nodes {
			if has := c.has(n); has != slices.Contains(want, n) {
				return fmt.Errorf("%s has it: %v", n.Name, has)
			}
		}
		return nil
	})
}

func (c *oneActiveCluster) others(n *lab.Node) []*lab.Node {
	return slices.DeleteFunc(slices.Clone(c.Nodes), func(m *lab.Node) bool { return m == n })
}

func (c *oneActiveCluster) does(n *lab.Node, args ...string) func() error {
	return func() error { _, err := n.Command(args...); return err }
}

// reaches waits until a program on a node is served by the active one.
func (c *oneActiveCluster) reaches(from, active *lab.Node) {
	c.t.Helper()
	began := time.Now()
	lab.Eventually(c.t, moveLimit, "a program on "+from.Name+" reaches "+active.Name, func() error {
		if got := c.watch.Answers().Since(began).Of(from.Name).Turns(); !slices.Contains(got, active.Name) {
			return fmt.Errorf("it reaches %v", got)
		}
		return nil
	})
}

// Whatever moves the address, one node has it, and the connections of the one before are gone. That holds for the
// nodes' own programs, too.
func TestOneNodeIsActiveO1O2(t *testing.T) {
	t.Parallel()
	for name, vip := range map[string]netip.Addr{"IPv4": serviceAddr, "IPv6": netip.MustParseAddr("fd00:38::20")} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newOneActiveCluster(t, lab.Options{Nodes: 3, Apart: true, Strict: true}, vip)
			first := c.start()
			c.holders(first)
			for _, n := range c.Nodes {
				c.watch.Ask(n.Namespace, false)
				c.reaches(n, first)
			}
			events := listen(t, first)
			command(t, first, "check", "--config", first.ConfigFile())

			second := c.replaced(first, "out", c.does(first, "out"))
			c.holders(second)
			c.reaches(first, second)
			awaitEvents(t, events, "standby "+first.Name+" db", "active "+second.Name+" db")
			command(t, first, "in")
			if said := command(t, second, "move", "db", first.Name); said != "db: "+first.Name+" is active, and pinned\n" {
				t.Errorf("move says %q", said)
			}
			c.served(second)
			inStatus(t, first, first.Name+" active", true)
			inStatus(t, first, second.Name+" standby", true)
			inStatus(t, first, "bucket", false)

			// The pin brings the address back to a node that still has its old sockets.
			c.healthy()
			third := c.replaced(first, "partition", func() error { return c.Isolate(first) })
			c.holders(third)
			c.replaced(third, "the pinned node is back", c.Heal)
			c.holders(first)
			c.healthy()
			for _, n := range c.Nodes {
				if log := n.Log(); strings.Contains(log, "repaired") || strings.Contains(log, "conflict") {
					t.Errorf("%s takes a move for the work of others:\n%s", n.Name, log)
				}
			}
		})
	}
}

// A replica fails the check of a primary, and that is no warning. While there is no primary, nobody answers.
func TestOnlyAPrimaryIsActiveO4(t *testing.T) {
	t.Parallel()
	c := newOneActiveCluster(t, lab.Options{Nodes: 3}, serviceAddr)
	n1, n3 := c.Nodes[0], c.Nodes[2]
	n3.Config.HTTP = "127.0.0.1:7441"
	for _, n := range c.others(n1) {
		c.setFile(n, "primary", false)
	}
	if active := c.start(); active != n1 {
		t.Fatalf("%s is active", active.Name)
	}
	client := http.Client{Transport: &http.Transport{DialContext: n3.Dial, DisableKeepAlives: true}}
	for path, wrong := range map[string]string{"readyz": "cannot serve", "metrics": `earshot_serving{service="db"} 0`} {
		answer, err := client.Get("http://127.0.0.1:7441/" + path)
		require.NoError(c.t, err)
		text, _ := io.ReadAll(answer.Body)
		if answer.Body.Close(); answer.StatusCode != http.StatusOK || strings.Contains(string(text), wrong) {
			t.Errorf("/%s takes a replica for a fault: %s", path, answer.Status)
		}
	}
	resets := c.watch.Resets()
	c.setFile(n1, "primary", false)
	c.holders()
	demoted := time.Now()
	inStatus(t, n3, "no node can serve it, so none is active", true)
	c.setFile(n3, "primary", true)
	c.served(n1)
	if got := c.watch.Answers().Since(demoted).Turns(); !slices.Equal(got, []string{"n3"}) || c.watch.Resets() == resets {
		t.Errorf("after the demotion %v have served, and %d connections were reset", got, c.watch.Resets()-resets)
	}
	c.healthy()
}

// Of two nodes, either takes over from the other if the config allows it. With a witness they need no such key.
func TestOneOfTwoNodesIsActiveO5(t *testing.T) {
	longTest(t)
	for name, nodes := range map[string]int{"survive": 2, "witness": 3} {
		t.Run(name, func(t *testing.T) {
			c := newOneActiveCluster(t, lab.Options{Nodes: nodes}, serviceAddr)
			for i, n := range c.Nodes {
				if db := n.Config.Services["db"]; nodes == 2 {
					db.QuorumLoss = "survive"
					n.Config.Services["db"] = db
				} else if i == 2 {
					n.Config.Role = "witness"
				}
			}
			active := c.start()
			for round := range 4 { // one of the two has the vote
				if nodes == 2 {
					require.NoError(c.t, lab.Armed(t.Context(), c.Nodes))
				}
				began := time.Now()
				c.served(nil)
				require.NoError(c.t, active.Stop())
				require.NoError(c.t, active.Start())
				require.NoError(c.t, active.AwaitReady(formLimit))
				c.healthy()
				if got := c.watch.Answers().Since(began).Turns(); !slices.Equal(got, []string{active.Name}) || c.watch.ResetsSince(began) > 0 {
					t.Errorf("during a restart %v have served, and %d connections were reset", got, c.watch.ResetsSince(began))
				}
				var next *lab.Node
				if round < 2 {
					next = c.replaced(active, "kill", active.Kill)
					c.followsItsCheck(next, active)
					require.NoError(c.t, active.Start())
				} else {
					next = c.replaced(active, "power loss", func() error { losesPower(t, c.Lab, active); return nil })
					hasPower(t, c.Lab, active)
				}
				c.healthy()
				c.holders(next)
				active = next
			}
		})
	}
}

// followsItsCheck has the last node fail its check and pass again. One that serves alone has no leader to tell.
func (c *oneActiveCluster) followsItsCheck(last, dead *lab.Node) {
	c.t.Helper()
	resets := c.watch.Resets()
	c.setFile(last, "primary", false)
	lab.Eventually(c.t, moveLimit, last.Name+" resets its clients and gives up the address", func() error {
		if c.has(last) || c.watch.Resets() == resets {
			return fmt.Errorf("it has the address: %v", c.has(last))
		}
		return nil
	})
	c.setFile(last, "primary", true)
	c.served(dead)
}

// Without that key and without a witness, a partition leaves only the voter, whichever node was active.
func TestTwoNodesAreFencedByDefaultO5(t *testing.T) {
	t.Parallel()
	c := newOneActiveCluster(t, lab.Options{Nodes: 2, Apart: true}, serviceAddr)
	c.start()
	singleVote(t, c.Lab)
	voter, other := leaderOf(t, c.Lab)
	command(t, voter, "move", "db", other.Name)
	command(t, voter, "move", "--unpin", "db")
	c.served(voter)
	c.holders(c.replaced(other, "partition", func() error { return c.Isolate(other) }))
	require.NoError(c.t, c.Heal())
	c.healthy()
	c.holders(voter)
}

// Unprivileged containers may not rewrite packets, and a provider's switch port lets only the node's own addresses
// through.
func TestOneActiveNodeNeedsLittleO3(t *testing.T) {
	t.Parallel()
	for name, vip := range map[string]netip.Addr{"IPv4": serviceAddr, "IPv6": netip.MustParseAddr("fd00:38::20")} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newOneActiveCluster(t, lab.Options{Nodes: 3, Strict: true, UserNamespaces: true}, vip)
			for _, n := range c.Nodes {
				require.NoError(c.t, n.Port.CheckSources(vip))
			}
			first := c.start()
			command(t, first, "check", "--config", first.ConfigFile())
			second := c.replaced(first, "out", c.does(first, "out"))
			command(t, first, "in")
			c.healthy()
			c.replaced(second, "kill", second.Kill)
			require.NoError(c.t, second.Start())
			c.healthy()
			for _, n := range c.Nodes {
				if dropped, err := n.Port.ForeignSources(); err != nil || dropped > 0 {
					t.Errorf("%s has sent %d frames from foreign addresses: %v", n.Name, dropped, err)
				}
			}
		})
	}
}

// The active node keeps its carrier and its peers, and no client reaches it.
func TestAnActiveNodeInTheWrongVLANYields(t *testing.T) {
	t.Parallel()
	c := newOneActiveCluster(t, lab.Options{Nodes: 3, Apart: true}, serviceAddr)
	first := c.start()
	c.holders(c.replaced(first, "wrong VLAN", func() error { return c.CutOffClients(first) }))
	require.NoError(c.t, c.Heal())
	c.healthy()
}

// A node that joins cannot know that the cluster has services which its kernel refuses.
func TestAContainerLeavesEqualPeersToOthersO3(t *testing.T) {
	t.Parallel()
	c := newOneActiveCluster(t, lab.Options{Nodes: 1, UserNamespaces: true}, serviceAddr)
	n := c.start()
	rewrite := "add table arp try; add chain arp try c; add rule arp try c arp saddr ether set 02:00:00:00:00:01; delete table arp try"
	r, err := n.Namespace.Run(t.Context(), lab.Command{Path: testenv.Tool(t, "nft"), Args: []string{rewrite}})
	if require.NoError(c.t, err); r.Code == 0 {
		t.Skip("this kernel lets a user namespace rewrite packets")
	}
	d := cluster.Definition{
		Name: "web", Address: netip.PrefixFrom(secondAddr, 24), Interface: "eth1", Hash: "sourceip", Buckets: 8, MAC: "01:00:5e:28:38:15", Managed: true,
	}
	require.NoError(c.t, n.API.Apply(t.Context(), []cluster.ServiceChange{{Service: d.Name, Definition: &d, Seed: 1}}))
	inStatus(t, n, "cannot serve web: this node can only serve with active: one", true)
	require.NoError(c.t, n.Stop())
	require.NoError(c.t, n.Start())
	require.NoError(c.t, n.AwaitReady(formLimit))
	inStatus(t, n, "cannot serve web: this node can only serve with active: one", true)
	c.served(nil)
}

// A running service changes to one active node and back, beside one that stays with equal peers.
func TestAServiceChangesToOneActiveNodeAndBack(t *testing.T) {
	longTest(t)
	c := newOneActiveCluster(t, lab.Options{Nodes: 3, Services: map[string]lab.Service{"web": web("sourceip", "tcp/80")}}, secondAddr)
	serveOn(t, c.Nodes...)
	for _, n := range c.Nodes {
		delete(n.Config.Services, "db")
	}
	startAgents(t, c.Lab)
	n1 := c.Nodes[0]
	command(t, n1, "service", "add", c.vip.String(), fmt.Sprint(dbPort), "--name", "db", "--check", "none", "active=one", "--yes")
	c.healthy()
	others := generate(t, c.Lab, openConnections(c.Lab))
	wait(t, others)
	if late := c.watch.Stop().Late(); len(late) > 0 { // equal peers are many writers
		t.Errorf("two writers: %v", late[0])
	}
	command(t, n1, "service", "set", "db", "active=all", "mac_mode=multicast", "--yes")
	c.holders(c.Nodes...)
	whole(t, c.Lab, formLimit)
	testenv.Contains(t, command(t, n1, "service", "set", "db", "active=one", "--yes"), "all open connections are reset")
	c.healthy()
	var err error
	c.watch, err = writers.Start(c.Lab, netip.AddrPortFrom(c.vip, dbPort))
	require.NoError(c.t, err)
	c.holders(c.served(nil))
	if r, err := n1.Run("move", "web", "n2"); err != nil || r.Code != 2 || !strings.Contains(r.Stderr, "earshot move web 0-1023 NODE") {
		t.Errorf("a move without buckets: %+v, %v", r, err)
	}
	noFailure(t, "the other service", finish(t, "the other service", others))
}
