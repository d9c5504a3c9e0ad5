package e2e

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
)

// snapshot is the network state of a node's kernel.
func snapshot(t *testing.T, n *lab.Node) string {
	t.Helper()
	text, err := n.Snapshot()
	require.NoError(t, err)
	return text
}

// I6: after the agents have ended, `earshot flush` restores the kernel's state from before their
// start.
func TestFlushLeavesNoTrace(t *testing.T) {
	t.Parallel()
	l := newLab(t, lab.Options{Nodes: 3, Services: webAndEcho("sourceip")})
	var before []string
	for _, n := range l.Nodes {
		before = append(before, snapshot(t, n))
	}
	require.NoError(t, l.StartAll())
	whole(t, l, formLimit)
	for i, n := range l.Nodes {
		during := snapshot(t, n)
		for _, trace := range []string{"table netdev earshot", "table inet earshot", "table arp earshot", "address eth1 " + serviceAddr.String()} {
			if strings.Contains(before[i], trace) || !strings.Contains(during, trace) {
				t.Errorf("%s: no %q while the agent runs", n.Name, trace)
			}
		}
		require.NoError(t, n.Stop())
		t.Log(command(t, n, "flush"))
		if left := difference(before[i], snapshot(t, n)); left != "" {
			t.Errorf("%s: flush left\n%s", n.Name, left)
		}
		if text := command(t, n, "flush"); !strings.Contains(text, "nothing") {
			t.Errorf("second flush on %s: %q", n.Name, text)
		}
	}
}

// difference lists the lines that are only in one snapshot.
func difference(before, after string) string {
	var out strings.Builder
	report := func(sign, a, b string) {
		have := map[string]bool{}
		for line := range strings.Lines(b) {
			have[line] = true
		}
		for line := range strings.Lines(a) {
			if !have[line] {
				out.WriteString(sign + line)
			}
		}
	}
	report("-", before, after)
	report("+", after, before)
	return out.String()
}
