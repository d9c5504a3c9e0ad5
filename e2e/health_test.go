package e2e

import (
	"fmt"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"earshot/e2e/lab"
	"earshot/e2e/load"
)

// The health checks of these tests.
const (
	checkEvery = 200 * time.Millisecond
	checkFalls = 2
)

// checkedCluster is a cluster whose nodes check their servers.
type checkedCluster struct {
	*lab.Lab
	t       *testing.T
	servers map[string]*load.Server
}

// newCheckedCluster builds a cluster that checks alive.html for the word foobar3000.
func newCheckedCluster(t *testing.T, nodes int, service lab.Service) *checkedCluster {
	t.Helper()
	service.Check = map[string]any{
		"http": "http://127.0.0.1/alive.html", "expect": "foobar3000",
		"interval": checkEvery.String(), "timeout": "1s", "fall": checkFalls, "rise": 2,
	}
	c := &checkedCluster{t: t, servers: map[string]*load.Server{}, Lab: newEmptyLab(t, lab.Options{
		Nodes: nodes, Services: map[string]lab.Service{"web": service},
	})}
	for _, n := range c.Nodes {
		c.setAlive(n, true)
		c.serve(n)
	}
	startAgents(t, c.Lab)
	return c
}

func (c *checkedCluster) serve(n *lab.Node) {
	c.t.Helper()
	s, err := load.Serve(n.Namespace, load.Service{Name: n.Name, HTTP: []string{":80"}, Alive: n.Path("alive.html")})
	require.NoError(c.t, err)
	c.servers[n.Name] = s
}

// setAlive creates a node's page or removes it.
func (c *checkedCluster) setAlive(n *lab.Node, there bool) {
	c.t.Helper()
	err := os.WriteFile(n.Path("alive.html"), []byte("<html>foobar3000</html>\n"), 0o644)
	if !there {
		err = os.Remove(n.Path("alive.html"))
	}
	require.NoError(c.t, err)
}

// awaitStatus waits until the status has these words about the node's service.
func (c *checkedCluster) awaitStatus(n *lab.Node, words string) {
	c.t.Helper()
	lab.Eventually(c.t, moveLimit, fmt.Sprintf("status of %s says %q", n.Name, words), func() error {
		s, err := statusOf(c.Nodes[len(c.Nodes)-1])
		if err != nil {
			return err
		}
		for _, share := range s.service("web").Nodes {
			if share.Name == n.Name && (words == "") == (share.Unfit == "") && strings.Contains(share.Unfit, words) {
				return nil
			}
		}
		return fmt.Errorf("%+v", s.service("web").Nodes)
	})
}

// alive.html disappears on one node and comes back. The node's buckets go to the others and return,
// open connections stay, and no client notices.
func TestAliveHTMLDisappearsAndComesBack(t *testing.T) {
	t.Parallel()
	c := newCheckedCluster(t, 3, web("sourceip-sourceport", "tcp/80"))
	n, operator := c.Nodes[0], c.Nodes[1]
	wire := watch(t, c.Lab)
	news, open := generate(t, c.Lab, newConnections(c.Lab)), generate(t, c.Lab, openConnections(c.Lab))
	wait(t, news)

	before := ownersOf(t, operator, "web")
	c.setAlive(n, false)
	silent := shareBecomes(t, operator, n.Name, func(own int) bool { return own == 0 })
	onlyMoved(t, before, ownersOf(t, operator, "web"), func(old, _ string) bool { return old == n.Name })
	c.awaitStatus(n, "status is 503")
	if text := command(t, operator, "status"); !strings.Contains(text, "cannot serve web: health check failed: status is 503") {
		t.Errorf("status does not say why:\n%s", text)
	}
	wait(t, news)
	for _, r := range news.Records().Since(silent) {
		if r.Node == n.Name {
			t.Errorf("%s cannot serve, but answered a new connection of %s", n.Name, r.Client)
		}
	}

	before = ownersOf(t, operator, "web")
	c.setAlive(n, true)
	shareBecomes(t, operator, n.Name, func(own int) bool { return own >= len(before)/3 })
	onlyMoved(t, before, ownersOf(t, operator, "web"), func(_, now string) bool { return now == n.Name })
	c.awaitStatus(n, "")
	wait(t, news)
	noFailure(t, "new connections", finish(t, "new connections", news))
	noFailure(t, "open connections", finish(t, "open connections", open))
	answeredOnce(t, wire, load.TCP)
}

// A server dies under load. The others soon answer its clients, and no other client notices.
func TestAServerDies(t *testing.T) {
	t.Parallel()
	for _, onFail := range []string{"cut", "drain"} {
		t.Run(onFail, func(t *testing.T) {
			// The source port of a refused client is unknown, so the bucket must not depend on it.
			service := web("sourceip", "tcp/80")
			service.OnFail = onFail
			c := newCheckedCluster(t, 3, service)
			n, operator := c.Nodes[0], c.Nodes[1]
			owners := ownersOf(t, operator, "web")
			spec := ask(t, operator).service("web")
			news, open := generate(t, c.Lab, newConnections(c.Lab)), generate(t, c.Lab, openConnections(c.Lab))
			wait(t, news)
			died := time.Now()
			require.NoError(t, c.servers[n.Name].Close())
			moved := shareBecomes(t, operator, n.Name, func(own int) bool { return own == 0 })
			wait(t, news)

			last, slow := time.Duration(0), 0
			for _, r := range finish(t, "new connections", news) {
				switch theirs := spec.ownerOf(owners, r.Client, webPort) == n.Name; {
				case r.Failure == "":
					if theirs && r.Start.After(died) && r.Latency >= 900*time.Millisecond {
						slow++ // its SYN was lost and repeated after a second
					}
				case !theirs:
					t.Errorf("%s, a client of another node: %s %s", r.Client, r.Failure, r.Detail)
				case r.Start.After(moved):
					t.Errorf("%s, %v after the move: %s %s", r.Client, r.Start.Sub(moved), r.Failure, r.Detail)
				default:
					last = max(last, r.Start.Sub(died))
				}
			}
			t.Logf("the last new connection that failed began %v after the death; fall × interval is %v", last, checkFalls*checkEvery)
			t.Logf("connections that were answered after a second only: %d", slow)
			for _, r := range finish(t, "open connections", open) {
				if r.Failure != "" && spec.ownerOf(owners, r.Client, webPort) != n.Name {
					t.Errorf("%s, open with another node: %s %s", r.Client, r.Failure, r.Detail)
				}
			}
			c.serve(n)
			t.Logf("whole again after %v", whole(t, c.Lab, formLimit))
		})
	}
}

// A server hangs: it accepts connections and does not answer. With `on_fail: cut`, waiting clients
// get a reset, and can ask another node.
func TestAServerHangs(t *testing.T) {
	longTest(t)
	service := web("sourceip", "tcp/80")
	service.OnFail = "cut"
	c := newCheckedCluster(t, 3, service)
	n, operator := c.Nodes[0], c.Nodes[1]
	owners := ownersOf(t, operator, "web")
	spec := ask(t, operator).service("web")
	p := openConnections(c.Lab)
	p.Timeout = time.Minute // no client stops waiting
	open := generate(t, c.Lab, p)
	wait(t, open)
	hung := time.Now()
	require.NoError(t, c.servers[n.Name].Signal(unix.SIGSTOP))
	c.awaitStatus(n, "no complete answer in time")
	lab.Eventually(t, moveLimit, "the clients of "+n.Name+" are reset", func() error {
		waiting := map[netip.AddrPort]bool{}
		for _, r := range open.Records() {
			if spec.ownerOf(owners, r.Client, webPort) != n.Name {
				continue
			}
			waiting[r.Client] = r.Failure == ""
			if r.Failure != "" && r.Failure != load.Reset {
				t.Fatalf("%s: %s %s", r.Client, r.Failure, r.Detail)
			}
		}
		for client, waits := range waiting {
			if waits {
				return fmt.Errorf("%s waits", client)
			}
		}
		require.NotEmpty(t, waiting, "no client was connected to it")
		return nil
	})
	// Without a reset, the keep-alive probes of the server would end the connections some time.
	if !strings.Contains(n.Log(), "connections reset") {
		t.Errorf("%s did not reset them", n.Name)
	}
	t.Logf("the last client was reset within %v; the check's timeout is 1s, and it must fail %d times", time.Since(hung), checkFalls)
	for _, r := range finish(t, "open connections", open) {
		if r.Failure != "" && spec.ownerOf(owners, r.Client, webPort) != n.Name {
			t.Errorf("%s, open with another node: %s %s", r.Client, r.Failure, r.Detail)
		}
	}
	require.NoError(t, c.servers[n.Name].Signal(unix.SIGCONT))
	t.Logf("whole again after %v", whole(t, c.Lab, formLimit))
}

// No node passes its check. Then all answer. The first one that passes again gets all buckets until
// others do.
func TestAllNodesAnswerWhenAllChecksFail(t *testing.T) {
	t.Parallel()
	c := newCheckedCluster(t, 3, web("sourceip-sourceport", "tcp/80"))
	news := generate(t, c.Lab, newConnections(c.Lab))
	for _, n := range c.Nodes {
		c.setAlive(n, false)
	}
	for _, n := range c.Nodes {
		c.awaitStatus(n, "status is 503")
	}
	wait(t, news)
	first := c.Nodes[2]
	c.setAlive(first, true)
	shareBecomes(t, first, first.Name, func(own int) bool { return own == 1024 })
	wait(t, news)
	for _, n := range c.Nodes {
		c.setAlive(n, true)
	}
	t.Logf("whole again after %v", whole(t, c.Lab, formLimit))
	noFailure(t, "new connections", finish(t, "new connections", news))
}

// No node passes its check, and two have no server at all. The node that passes the fallback check
// answers all clients.
func TestFallbackCheckDecidesWhenAllChecksFail(t *testing.T) {
	t.Parallel()
	service := web("sourceip", "tcp/80")
	service.FallbackCheck = map[string]any{"tcp": "127.0.0.1:80", "interval": checkEvery.String(), "fall": 1, "rise": 1}
	c := newCheckedCluster(t, 3, service)
	last := c.Nodes[2]
	for _, n := range c.Nodes {
		c.setAlive(n, false)
	}
	for _, n := range c.Nodes {
		c.awaitStatus(n, "status is 503")
	}
	for _, n := range c.Nodes[:2] {
		require.NoError(t, c.servers[n.Name].Close())
	}
	shareBecomes(t, last, last.Name, func(own int) bool { return own == 1024 })
	for _, r := range allAnswered(t, c.Lab, oneRequestEach(c.Lab, load.HTTP, webPort)) {
		if r.Node != last.Name {
			t.Errorf("%s was answered by %s", r.Client, r.Node)
		}
	}
	for _, n := range c.Nodes {
		c.setAlive(n, true)
	}
	for _, n := range c.Nodes[:2] {
		c.serve(n)
	}
	t.Logf("whole again after %v", whole(t, c.Lab, formLimit))
}
