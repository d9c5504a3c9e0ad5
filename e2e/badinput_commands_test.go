package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
)

// badCommand is a command that a running cluster must refuse.
type badCommand struct {
	args   []string
	status int
	says   []string // that the message must contain
}

// badCommands are run on n1 in a cluster of n1 to n3.
func badCommands(n *lab.Node) []badCommand {
	return []badCommand{
		{[]string{"out", "n9"}, failed, []string{"n9"}},
		{[]string{"in", "n9"}, failed, []string{"n9"}},
		{[]string{"which", "nope", "192.0.2.1"}, failed, []string{"nope"}},
		{[]string{"which", "web", "tomorrow"}, misuse, []string{"tomorrow"}},
		{[]string{"which", "web"}, misuse, []string{"CLIENT[:PORT] is missing"}},
		{[]string{"move", "web", "1024", "n2"}, misuse, []string{"1024"}},
		{[]string{"move", "web", "x-y", "n2"}, misuse, []string{"x-y"}},
		{[]string{"move", "nope", "1", "n2"}, failed, []string{"nope"}},
		{[]string{"move", "web", "1", "n9"}, failed, []string{"n9"}},
		{[]string{"status", "--socket", "/nowhere/sock"}, failed, []string{"no agent", "/nowhere/sock"}},
		{[]string{"agent", "--config", n.ConfigFile()}, failed, []string{"already running"}},
		{[]string{"flush"}, failed, []string{"agent runs"}},
		{[]string{"status", "--jsno"}, misuse, []string{"--jsno"}},
		{[]string{"stauts"}, misuse, []string{"stauts", "status"}},
		{[]string{"agent", "--config", "/nowhere/earshot.yaml"}, misuse, []string{"/nowhere/earshot.yaml"}},
	}
}

// A wrong command is refused with a reason, and changes neither the map nor the kernel.
func TestBadCommandsAreRefused(t *testing.T) {
	t.Parallel()
	l := newCluster(t, lab.Options{Nodes: 3, Services: map[string]lab.Service{"web": web("sourceip", "tcp/80")}})
	n := l.Nodes[0]
	awaitFirstMoves(t, l)
	awaitFormed(t, l) // the leader commits this, so the map gets a new epoch
	var before string
	lab.Eventually(t, moveLimit, "the kernel has finished the first moves", func() error {
		before = withoutLease(snapshot(t, n))
		for _, set := range []string{"web_take", "web_inherit", "web_drain"} {
			if strings.Contains(before, "element inet earshot "+set+" ") {
				return fmt.Errorf("there are buckets in the set %s", set)
			}
		}
		return nil
	})
	epoch := ask(t, n).Cluster.Epoch
	for _, c := range badCommands(n) {
		t.Run(strings.Join(c.args, " "), func(t *testing.T) {
			r, err := n.Run(c.args...)
			require.NoError(t, err)
			if r.Code != c.status || r.Stdout != "" {
				t.Errorf("exit status %d, want %d; standard output %q", r.Code, c.status, r.Stdout)
			}
			for _, word := range c.says {
				if !strings.Contains(r.Stderr, word) {
					t.Errorf("no %q in the message:\n%s", word, r.Stderr)
				}
			}
			t.Log(r.Stderr)
		})
	}
	if now := ask(t, n).Cluster.Epoch; now != epoch {
		t.Errorf("the map changed: epoch %d became %d", epoch, now)
	}
	if after := withoutLease(snapshot(t, n)); after != before {
		t.Errorf("the kernel was changed:\n%s", difference(before, after))
	}
}

// withoutLease leaves out what a running agent changes all the time: the slot of the lease, and the
// index of the applied map.
func withoutLease(text string) string {
	var out strings.Builder
	for line := range strings.Lines(text) {
		if !strings.HasPrefix(line, "element ") || !strings.Contains(line, " earshot slot_") && !strings.Contains(line, " earshot held ") {
			out.WriteString(line)
		}
	}
	return out.String()
}

// I7: a node with another key cannot join, and reports the reason.
func TestAWrongKeyDoesNotGetIn(t *testing.T) {
	t.Parallel()
	l := newCluster(t, lab.Options{Nodes: 3, Services: map[string]lab.Service{"web": web("sourceip", "tcp/80")}})
	n := addUnknownNode(t, l)
	key := strings.TrimSpace(command(t, n, "keygen", "-"))
	require.NoError(t, n.WriteKey(key))
	message := startRefused(t, n)
	if !strings.Contains(message, "key") {
		t.Errorf("no word of the key:\n%s", message)
	}
	clusterUnchanged(t, l)
}

// Two nodes cannot have one name: the second is refused, and the first stays.
func TestASecondNodeOfOneNameDoesNotGetIn(t *testing.T) {
	longTest(t) // the node is refused after ten leases; package raftstore has a short test
	l := newCluster(t, lab.Options{Nodes: 3, Services: map[string]lab.Service{"web": web("sourceip", "tcp/80")}})
	n := addUnknownNode(t, l)
	n.Config.Node = "n1"
	message := startRefused(t, n)
	if !strings.Contains(message, "n1") || !strings.Contains(message, "name") {
		t.Errorf("no word of the name:\n%s", message)
	}
	clusterUnchanged(t, l)
}

// addUnknownNode adds a fourth host, which is in no node's config.
func addUnknownNode(t *testing.T, l *lab.Lab) *lab.Node {
	t.Helper()
	n, err := l.AddNode()
	require.NoError(t, err)
	return n
}

// startRefused starts its agent, which must end.
func startRefused(t *testing.T, n *lab.Node) string {
	t.Helper()
	config, err := n.Config.Bytes()
	require.NoError(t, err)
	return refusedStart(t, n, string(config), lab.Command{}, failed)
}

// clusterUnchanged demands that the cluster has the same three nodes.
func clusterUnchanged(t *testing.T, l *lab.Lab) {
	t.Helper()
	s := ask(t, l.Nodes[0])
	if len(s.Nodes) != 3 || s.node("n1").Listen != l.Nodes[0].Address() || !s.node("n1").Alive {
		t.Errorf("nodes: %+v", s.Nodes)
	}
}
