package e2e

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/api"
	"earshot/e2e/lab"
	"earshot/e2e/load"
	"earshot/internal/devtools/testenv"
)

// types runs an earshot command on a fresh machine. It must end with the status.
func types(t *testing.T, n *lab.Node, status int, args ...string) string {
	t.Helper()
	r, err := n.Type(args...)
	require.NoError(t, err)
	if r.Code != status {
		t.Fatalf("earshot %s on %s: exit status %d, want %d\n%s%s", strings.Join(args, " "), n.Name, r.Code, status, r.Stdout, r.Stderr)
	}
	t.Logf("%s# earshot %s\n%s%s", n.Name, strings.Join(args, " "), r.Stdout, r.Stderr)
	return r.Stdout + r.Stderr
}

// nextCommand returns the arguments of the join command that an output ends with.
func nextCommand(t *testing.T, output string) []string {
	t.Helper()
	m := regexp.MustCompile(`(?m)^  sudo earshot (join \S+ \S+)$`).FindStringSubmatch(output)
	require.NotNil(t, m, "no command for the next node:\n%s", output)
	return strings.Fields(m[1])
}

// untouched demands that a machine has nothing of Earshot.
func untouched(t *testing.T, n *lab.Node) {
	t.Helper()
	for _, path := range []string{"/etc/earshot/earshot.yaml", "/etc/earshot/key", "/var/lib/earshot/raft.db"} {
		assert.False(t, n.Exists(path), "%s has %s", n.Name, path)
	}
}

// Three fresh machines become a cluster by three commands. A command that is refused leaves nothing
// behind, and one that is typed again does no harm.
func TestThreeCommandsMakeACluster(t *testing.T) {
	t.Parallel()
	l := newLab(t, lab.Options{Nodes: 3, Clients: 1})
	for _, n := range l.Nodes {
		require.NoError(t, n.Refresh())
	}
	n1, n2, n3 := l.Nodes[0], l.Nodes[1], l.Nodes[2]
	if text := types(t, n1, failed, "status"); !strings.Contains(text, "`earshot init` or `earshot join` makes it a node") {
		t.Errorf("the status of no node:\n%s", text)
	}
	start := readmeCommand(t, "init")
	if text := types(t, n1, 0, append(start, "--dry-run")...); !strings.Contains(text, "ports: [tcp/80, tcp/443]") {
		t.Errorf("the dry run shows no config:\n%s", text)
	}
	untouched(t, n1)
	began := time.Now()
	first := nextCommand(t, types(t, n1, 0, start...))
	if example := readmeCommand(t, "join"); len(example) != len(first) || example[1] != first[1] {
		t.Errorf("the README has %q, and the command is %q", example, first)
	}
	lab.Eventually(t, formLimit, "the second machine finds the cluster", func() error { // which may be silent for a moment
		r, err := n2.Type(append(start, "--dry-run")...)
		if err == nil && !strings.Contains(r.Stderr, "another cluster serves "+start[1]+" already") {
			err = fmt.Errorf("the first command on the second machine: %s%s", r.Stdout, r.Stderr)
		}
		return err
	})
	second := nextCommand(t, types(t, n2, 0, first...))
	testenv.Contains(t, types(t, n3, failed, first...), "does not take this code")
	untouched(t, n3)
	types(t, n3, 0, second...)
	lab.Eventually(t, formLimit, "cluster is whole", func() error {
		r, err := n1.Type("status", "--json")
		if err != nil {
			return err
		}
		var s api.Status
		if err := json.Unmarshal([]byte(r.Stdout), &s); err != nil {
			return fmt.Errorf("%w: %s%s", err, r.Stdout, r.Stderr)
		}
		if len(s.Nodes) != len(l.Nodes) || len(s.Services) != 1 || s.Services[0].Name != "web" {
			return fmt.Errorf("want three nodes and the service web: %s", r.Stdout)
		}
		return lab.Whole(s, l.Names()...)
	})
	t.Logf("three commands took %v", time.Since(began))
	allAnswered(t, l, oneRequestEach(l, load.HTTP, webPort))

	if text := types(t, n1, 0, start...); !strings.Contains(text, "n1 is set up already, with n2 and n3") {
		t.Errorf("the same command again:\n%s", text)
	}
	if text := types(t, n3, 0, second...); !strings.Contains(text, "n3 is a member already") {
		t.Errorf("the same command again:\n%s", text)
	}
}

// A set-up that fails half way is undone, and so is one that somebody interrupts. Here another program has
// the agents' port.
func TestASetUpThatFailsIsUndone(t *testing.T) {
	t.Parallel()
	l := newLab(t, lab.Options{Nodes: 1})
	n := l.Nodes[0]
	require.NoError(t, n.Refresh())
	other, err := n.Listen("tcp", "0.0.0.0:7440")
	require.NoError(t, err)
	defer other.Close()
	if text := types(t, n, failed, "init", "192.168.56.20", "80"); !strings.Contains(text, "address already in use; all changes are undone") {
		t.Errorf("the reason is missing:\n%s", text)
	}
	untouched(t, n)
	log := n.Path("interrupted")
	p, err := n.BeginToType(log, "init", "192.168.56.20", "80")
	require.NoError(t, err)
	lab.Eventually(t, formLimit, "the config is written", func() error {
		if !n.Exists("/etc/earshot/earshot.yaml") {
			return errors.New("it is missing")
		}
		return nil
	})
	if code, err := p.Stop(formLimit); err != nil || code != failed {
		t.Errorf("interrupted: exit status %d, %v", code, err)
	}
	if text, err := os.ReadFile(log); err != nil || !strings.Contains(string(text), "interrupted: this machine is as it was") {
		t.Errorf("interrupted: %s, %v", text, err)
	}
	untouched(t, n)
	if left, err := n.Type("flush"); err != nil || !strings.Contains(left.Stdout, "nothing to remove") {
		t.Errorf("the kernel still has something: %v\n%s%s", err, left.Stdout, left.Stderr)
	}
	other.Close()
	types(t, n, 0, "init", "192.168.56.20", "80")
}

// A thousand machines with wrong codes get nothing, and the cluster does not notice them. The right
// code still works.
func TestWrongCodesChangeNothing(t *testing.T) {
	aloneTest(t)
	l := newCluster(t, lab.Options{Nodes: 3, Clients: 1, Services: map[string]lab.Service{"web": web("sourceip-sourceport", "tcp/80")}})
	awaitFirstMoves(t, l)
	awaitFormed(t, l)
	inviter := l.Nodes[0]
	right := strings.Fields(command(t, inviter, "invite", "-q"))
	before := ask(t, inviter)
	var open []net.Conn
	for range 1000 {
		c, err := l.Clients[0].Dial(t.Context(), "tcp", inviter.Address())
		require.NoError(t, err)
		defer c.Close()
		open = append(open, c)
	}
	var taken atomic.Int32
	var group sync.WaitGroup
	for i, c := range open {
		group.Go(func() {
			guest := tls.Client(c, &tls.Config{
				InsecureSkipVerify: true, ServerName: fmt.Sprintf("%032x", i), NextProtos: []string{"earshot-join/1"},
			})
			if guest.HandshakeContext(t.Context()) == nil {
				taken.Add(1)
			}
		})
	}
	allAnswered(t, l, oneRequestEach(l, load.HTTP, webPort))
	group.Wait()
	if taken.Load() > 0 {
		t.Errorf("%d wrong codes were taken", taken.Load())
	}
	after := ask(t, inviter)
	if after.Cluster.Leader != before.Cluster.Leader || after.Cluster.Epoch != before.Cluster.Epoch || len(after.Warnings) > len(before.Warnings) {
		t.Errorf("the cluster was\n%+v\nand is\n%+v", before, after)
	}
	guest, err := l.AddNode()
	require.NoError(t, err)
	require.NoError(t, guest.Refresh())
	types(t, guest, 0, append([]string{"join"}, right...)...)
}

// readmeCommand returns the arguments of an earshot command in the README.
func readmeCommand(t *testing.T, name string) []string {
	t.Helper()
	text, err := os.ReadFile("../README.md")
	require.NoError(t, err)
	m := regexp.MustCompile(`(?m)^sudo earshot (` + name + ` [^#\n]+)`).FindSubmatch(text)
	require.NotNil(t, m, "the README has no earshot %s", name)
	return strings.Fields(string(m[1]))
}
