package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/e2e/load"
	"earshot/internal/devtools/testenv"
)

// flaskFarm is a server that handles one request at a time, each in five seconds.
const flaskFarm = `
import sys, time
from flask import Flask
name = sys.argv[1]
app = Flask(__name__)

@app.route("/")
def slow():
    time.sleep(5)
    return name + "\n", {"X-Earshot-Node": name}

app.run(host="0.0.0.0", port=80, threaded=False)
`

// nodeCluster is a Node.js application with two workers, which it restarts when they die. They die
// at once while the file of its last argument exists.
const nodeCluster = `
const cluster = require('cluster'), http = require('http'), fs = require('fs')
const [name, broken] = process.argv.slice(2)
if (cluster.isPrimary) {
  for (let i = 0; i < 2; i++) cluster.fork()
  cluster.on('exit', () => setTimeout(() => cluster.fork(), 100))
} else {
  if (fs.existsSync(broken)) process.exit(1)
  http.createServer((req, res) => {
    if (req.url === '/crash') process.exit(1)
    res.setHeader('X-Earshot-Node', name)
    res.end(name + '\n')
  }).listen(80, '0.0.0.0')
}
`

// appCluster builds a cluster whose nodes run this program as their server.
func appCluster(t *testing.T, nodes int, service lab.Service, command func(*lab.Node) lab.Command) (*lab.Lab, map[string]*lab.Process) {
	t.Helper()
	l := newEmptyLab(t, lab.Options{Nodes: nodes, Services: map[string]lab.Service{"web": service}})
	servers := map[string]*lab.Process{}
	for _, n := range l.Nodes {
		var err error
		servers[n.Name], err = n.Namespace.Start(command(n))
		require.NoError(t, err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			for _, n := range l.Nodes {
				text, _ := os.ReadFile(n.Path("server.log")) // the file may not exist
				t.Logf("server of %s:\n%s", n.Name, text)
			}
		}
	})
	for _, n := range l.Nodes {
		lab.Eventually(t, serverLimit, "server of "+n.Name+" takes connections", func() error {
			conn, err := dialLocal(n)
			if err == nil {
				conn.Close()
			}
			return err
		})
	}
	startAgents(t, l)
	return l, servers
}

// serverLimit is the time limit for an interpreter to start on a busy machine.
const serverLimit = time.Minute

func dialLocal(n *lab.Node) (conn net.Conn, err error) {
	doing := n.Do(func() error {
		conn, err = (&net.Dialer{Timeout: 5 * time.Second}).DialContext(context.Background(), "tcp", "127.0.0.1:80")
		return nil
	})
	return conn, errors.Join(doing, err)
}

// script writes a program into a file of the node.
func script(t *testing.T, n *lab.Node, name, text string) string {
	t.Helper()
	require.NoError(t, os.WriteFile(n.Path(name), []byte(text), 0o644))
	return n.Path(name)
}

// Six single-threaded servers need five seconds for each answer, so together they handle six
// requests at a time. A busy server must not count as failed, but a dead one must, and then the
// others answer.
func TestAFarmOfSlowFlaskServers(t *testing.T) {
	longTest(t)
	takePlaces(t, heavyLab)
	testenv.Tool(t, "/usr/lib/python3/dist-packages/flask")
	const python = "/usr/bin/python3" // the one that finds Debian's modules
	service := web("sourceip", "tcp/80")
	service.OnFail = "cut"
	service.Check = map[string]any{"tcp": "127.0.0.1:80", "interval": "200ms"}
	l, servers := appCluster(t, 6, service, func(n *lab.Node) lab.Command {
		return lab.Command{Path: python, Args: []string{script(t, n, "farm.py", flaskFarm), n.Name}, Log: n.Path("server.log")}
	})
	owners, spec := ownersOf(t, l.Nodes[0], "web"), ask(t, l.Nodes[0]).service("web")
	one := map[string]netip.Addr{} // one client for each node
	for i := 0; len(one) < len(l.Nodes); i++ {
		source := l.Clients[0].Source(i)
		one[spec.ownerOf(owners, netip.AddrPortFrom(source, 0), webPort)] = source
	}
	round := func(what string) map[netip.Addr]load.Record {
		p := newConnections(l)
		p.Sources, p.Rate, p.Count, p.Timeout = nil, 1000, len(one), time.Minute
		for _, source := range one {
			p.Sources = append(p.Sources, source)
		}
		began := time.Now()
		records := allAnswered(t, l, p)
		t.Logf("%s: %d answers of five seconds in %v", what, len(records), time.Since(began))
		by := map[netip.Addr]load.Record{}
		for _, r := range records {
			by[r.Client.Addr()] = r
		}
		return by
	}
	for source, r := range round("six nodes") {
		if want := spec.ownerOf(owners, netip.AddrPortFrom(source, 0), webPort); r.Node != want {
			t.Errorf("%s was answered by %q, not by %s", source, r.Node, want)
		}
	}
	if after := ownersOf(t, l.Nodes[0], "web"); fmt.Sprint(after) != fmt.Sprint(owners) {
		t.Error("buckets have moved: to be busy was taken for an illness")
	}
	dead := l.Nodes[5]
	require.NoError(t, servers[dead.Name].Kill())
	shareBecomes(t, l.Nodes[0], dead.Name, func(own int) bool { return own == 0 })
	for source, r := range round("five nodes") {
		if was := spec.ownerOf(owners, netip.AddrPortFrom(source, 0), webPort); r.Node == dead.Name || was != dead.Name && r.Node != was {
			t.Errorf("%s was answered by %q, before by %s", source, r.Node, was)
		}
	}
}

// A Node.js application has several workers. If one crashes, no bucket moves. If all crash, the
// application accepts connections but does not answer. Then the node cannot serve, and others
// answer.
func TestANodeJSClusterWithCrashingWorkers(t *testing.T) {
	longTest(t)
	takePlaces(t, heavyLab)
	node := testenv.Tool(t, "node")
	service := web("sourceip", "tcp/80")
	service.OnFail = "cut"
	service.Check = map[string]any{"http": "http://127.0.0.1/", "expect": "n", "interval": "500ms", "timeout": "5s"}
	l, _ := appCluster(t, 3, service, func(n *lab.Node) lab.Command {
		return lab.Command{Path: node, Args: []string{script(t, n, "farm.js", nodeCluster), n.Name, n.Path("broken")}, Log: n.Path("server.log")}
	})
	weak, operator := l.Nodes[0], l.Nodes[1]
	owners, spec := ownersOf(t, operator, "web"), ask(t, operator).service("web")
	p := newConnections(l)
	p.Rate, p.Timeout = 50, time.Minute // an interpreter on a busy machine
	news := generate(t, l, p)
	more := func() {
		t.Helper()
		require.NoError(t, news.AwaitMore(100, time.Minute))
	}
	more()
	lab.Eventually(t, serverLimit, "a worker crashes", func() error { return crash(weak) })
	more()
	if after := ownersOf(t, operator, "web"); fmt.Sprint(after) != fmt.Sprint(owners) {
		t.Error("buckets have moved: one worker's crash was taken for an illness")
	}

	script(t, weak, "broken", "")
	// Both workers crash, and no new one stays.
	lab.Eventually(t, serverLimit, "no worker is left, and others have the buckets", func() error {
		_ = crash(weak) // fails if there is no worker
		s, err := statusOf(operator)
		if err != nil {
			return err
		}
		if own := s.service("web").owned(weak.Name); own > 0 {
			return fmt.Errorf("%s owns %d buckets", weak.Name, own)
		}
		return nil
	})
	moved := time.Now()
	more()
	require.NoError(t, os.Remove(weak.Path("broken")))
	t.Logf("whole again after %v", whole(t, l, serverLimit))
	for _, r := range finish(t, "new connections", news) {
		switch theirs := spec.ownerOf(owners, r.Client, webPort) == weak.Name; {
		case r.Failure == "":
		case !theirs:
			t.Errorf("%s, a client of another node: %s %s", r.Client, r.Failure, r.Detail)
		case r.Start.After(moved):
			t.Errorf("%s, %v after the move: %s %s", r.Client, r.Start.Sub(moved), r.Failure, r.Detail)
		}
	}
}

// crash makes one worker crash if there is one.
func crash(n *lab.Node) error {
	conn, err := dialLocal(n)
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(time.Second)); err != nil {
		return err
	}
	if _, err := io.WriteString(conn, "GET /crash HTTP/1.1\r\nHost: localhost\r\n\r\n"); err != nil {
		return err
	}
	if got, err := io.ReadAll(conn); err == nil && len(got) > 0 {
		return fmt.Errorf("answered: %q", got)
	}
	return nil
}
