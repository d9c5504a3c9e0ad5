package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/nftables"
	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
)

// eventLine is a line of `earshot events --json`. Its fields stand here again on purpose, so that a
// renamed field fails the test.
type eventLine struct {
	Seq     uint64    `json:"seq"`
	Time    time.Time `json:"time"`
	Event   string    `json:"event"`
	By      string    `json:"by"`
	Node    string    `json:"node"`
	Service string    `json:"service"`
	Buckets string    `json:"buckets"`
	Count   int       `json:"count"`
}

// String leaves out what differs between runs.
func (e eventLine) String() string {
	return strings.TrimSpace(strings.Join([]string{e.Event, e.Node, e.Service}, " "))
}

// listen runs `earshot events --json` on a node. The function that it returns gives all events so
// far.
func listen(t *testing.T, n *lab.Node, flags ...string) func() []eventLine {
	t.Helper()
	file := filepath.Join(t.TempDir(), "events")
	p, err := n.Namespace.Start(lab.Command{
		Path: n.Bin(), Args: append([]string{"events", "--json"}, flags...), Env: []string{"EARSHOT_SOCKET=" + n.Path("sock")}, Log: file,
	})
	require.NoError(t, err)
	t.Cleanup(func() { _ = p.Kill() })
	return func() []eventLine {
		text, _ := os.ReadFile(file)
		var all []eventLine
		for _, line := range strings.SplitAfter(string(text), "\n") {
			var e eventLine
			if strings.HasSuffix(line, "\n") && json.Unmarshal([]byte(line), &e) == nil {
				all = append(all, e)
			}
		}
		return all
	}
}

// since returns the events from now on.
func since(events func() []eventLine) func() []eventLine {
	old := len(events())
	return func() []eventLine { return events()[old:] }
}

// awaitEvents waits until there is an event for each of the texts.
func awaitEvents(t *testing.T, events func() []eventLine, words ...string) {
	t.Helper()
	lab.Eventually(t, moveLimit, "events "+strings.Join(words, ", "), func() error {
		var all []string
		for _, e := range events() {
			all = append(all, e.String())
		}
		for _, w := range words {
			if !slices.Contains(all, w) {
				return fmt.Errorf("%q is not among %q", w, all)
			}
		}
		return nil
	})
}

// awaitLine waits until a file has the line, and returns the whole file.
func awaitLine(t *testing.T, file, line string) string {
	t.Helper()
	return awaitLineWithin(t, moveLimit, file, line)
}

func awaitLineWithin(t *testing.T, limit time.Duration, file, line string) string {
	t.Helper()
	var text []byte
	lab.Eventually(t, limit, "line "+line+" in "+filepath.Base(file), func() error {
		text, _ = os.ReadFile(file)
		if !slices.Contains(strings.Split(string(text), "\n"), line) {
			return fmt.Errorf("it has %q", text)
		}
		return nil
	})
	return string(text)
}

// Events and hooks report what happens in a cluster: a node is taken out and brought back, one is
// killed, rules are deleted. Meanwhile the config changes, once to a wrong one. A hook that hangs
// delays no move.
func TestEventsHooksAndReload(t *testing.T) {
	t.Parallel()
	l := newLab(t, lab.Options{Nodes: 3, Services: map[string]lab.Service{"web": web("sourceip", "tcp/80")}})
	n1, n2, n3 := l.Nodes[0], l.Nodes[1], l.Nodes[2]
	out := func(n *lab.Node, name string) string { return n.Path("hook-" + name) }
	for _, n := range l.Nodes {
		n.Config.Watch = n == n2
		n.Config.Hooks = map[string]string{
			"on_gain": fmt.Sprintf(`sh -c "echo \$EARSHOT_NODE \$EARSHOT_SERVICE >>%s; cut -d' ' -f41 /proc/self/stat >>%s; sleep 1000"`, out(n, "gain"), out(n, "class")),
			"on_fail": fmt.Sprintf(`sh -c "echo \$EARSHOT_SELF sees \$EARSHOT_NODE fail >>%s"`, out(n, "fail")),
		}
	}
	require.NoError(t, l.StartAll())
	whole(t, l, formLimit)
	events := listen(t, n1)
	// Events before the start of the listener are lost. So read the config again until it reports
	// the first one.
	lab.Eventually(t, moveLimit, "the listener listens", func() error {
		command(t, n1, "reload")
		if len(events()) == 0 {
			return fmt.Errorf("it has no event yet")
		}
		return nil
	})

	// A node that is taken out before it has taken its buckets over reports no loss.
	awaitFirstMoves(t, l)
	gone := since(events)
	command(t, n1, "out", "n3")
	awaitEvents(t, gone, "out n3", "lose n3 web", "gain n1 web", "gain n2 web", "drained n3 web")
	back := since(events)
	command(t, n1, "in", "n3")
	awaitEvents(t, back, "in n3", "gain n3 web", "lose n1 web")
	awaitLine(t, out(n3, "gain"), "n3 web")
	if class := awaitLine(t, out(n3, "class"), "0"); strings.Contains(class, "2") {
		t.Errorf("the hook runs in scheduling class %q", class)
	}

	// A hook hangs on every node, and no move waits for it.
	require.NoError(t, n3.Kill())
	awaitEvents(t, events, "fail n3")
	shareBecomes(t, n1, "n3", func(own int) bool { return own == 0 })
	awaitLine(t, out(n1, "fail"), "n1 sees n3 fail")
	awaitLine(t, out(n2, "fail"), "n2 sees n3 fail")
	require.NoError(t, n3.Start())
	awaitEvents(t, events, "back n3")
	whole(t, l, formLimit)

	// The config gets another hook. One node reads it after a command, the other by itself.
	for _, n := range []*lab.Node{n1, n2} {
		n.Config.Hooks = map[string]string{"on_out": fmt.Sprintf(`sh -c "echo \$EARSHOT_SELF sees \$EARSHOT_NODE out >>%s"`, out(n, "out"))}
		n.Config.Lease *= 2
		require.NoError(t, n.WriteConfig())
	}
	if said := command(t, n1, "reload"); !strings.Contains(said, "in effect: hooks\n") || !strings.Contains(said, "restart the agent to change: lease\n") {
		t.Errorf("reload says %q", said)
	}
	inStatus(t, n1, "n2: config file has changed: restart the agent to put lease into effect", true)
	command(t, n1, "out", "n3")
	awaitLine(t, out(n1, "out"), "n1 sees n3 out")
	awaitLine(t, out(n2, "out"), "n2 sees n3 out")

	// A wrong config changes nothing and is reported.
	for _, n := range []*lab.Node{n1, n2} {
		require.NoError(t, os.WriteFile(n.ConfigFile(), []byte("lease: soon\n"), 0o600))
	}
	if r, err := n1.Run("reload"); err != nil || r.Code != 2 || !strings.Contains(r.Stderr, `"soon" is not a duration`) {
		t.Errorf("nonsense: %+v, %v", r, err)
	}
	inStatus(t, n1, "n1: config file has an error", true)
	inStatus(t, n1, "n2: config file has an error", true)
	require.NoError(t, n1.WriteConfig())
	require.NoError(t, n1.Agent().Signal(syscall.SIGHUP))
	inStatus(t, n1, "n1: config file has an error", false)

	deleteTables(t, n1)
	awaitEvents(t, events, "repair n1")
	for i, e := range events() {
		if e.By != "n1" || e.Time.IsZero() || i > 0 && e.Seq != events()[i-1].Seq+1 {
			t.Errorf("event %d: %+v", i, e)
		}
	}
}

// inStatus waits until the words are in a node's status, or are gone.
func inStatus(t *testing.T, n *lab.Node, words string, want bool) {
	t.Helper()
	lab.Eventually(t, moveLimit, "words in the status", func() error {
		text := strings.Join(strings.Fields(command(t, n, "status")), " ") // lines are wrapped
		if got := strings.Contains(text, words); got != want {
			return fmt.Errorf("%q in the status: %v", words, got)
		}
		return nil
	})
}

// deleteTables deletes all rules of a node, like the reload of a firewall.
func deleteTables(t *testing.T, n *lab.Node) {
	t.Helper()
	err := n.Do(func() error {
		c, err := nftables.New()
		if err != nil {
			return err
		}
		c.FlushRuleset()
		return c.Flush()
	})
	require.NoError(t, err)
}
