package e2e

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/e2e/load"
)

func becomes(t *testing.T, limit time.Duration, n *lab.Node, what string, wanted func(status) error) {
	t.Helper()
	took := lab.Eventually(t, limit, what, func() error {
		s, err := statusOf(n)
		if err != nil {
			return err
		}
		return wanted(s)
	})
	t.Logf("%s after %v", what, took)
}

// refusedCommand runs an earshot command that must fail, and returns its message.
func refusedCommand(t *testing.T, n *lab.Node, args ...string) string {
	t.Helper()
	r, err := n.Run(args...)
	require.NoError(t, err)
	assert.NotZero(t, r.Code, "earshot %q on %s: not refused\n%s", args, n.Name, r.Stdout)
	return r.Stderr
}

// endsSaying starts a node's agent, which must end with these words.
func endsSaying(t *testing.T, n *lab.Node, words ...string) {
	t.Helper()
	before := len(n.Log())
	require.NoError(t, n.Start())
	lab.Eventually(t, formLimit, "end of the agent of "+n.Name, func() error {
		if n.Running() {
			return errors.New("it runs")
		}
		return nil
	})
	said := n.Log()[before:]
	for _, w := range words {
		if !strings.Contains(said, w) {
			t.Errorf("%s ends without a word of %q:\n%s", n.Name, w, said)
		}
	}
}

// alone demands that one node owns all buckets.
func alone(n *lab.Node) func(status) error {
	return func(s status) error {
		owners, err := s.service("web").owners()
		if err == nil && (len(owners) == 0 || slices.ContainsFunc(owners, func(o string) bool { return o != n.Name })) {
			err = fmt.Errorf("%s does not own everything", n.Name)
		}
		return err
	}
}

// A forgotten node that comes back is refused, and gets the reason. With a new disk it can join.
func TestForgottenNodeComesBackAsANewOneOnly(t *testing.T) {
	t.Parallel()
	l := threeNodes(t)
	operator, gone := l.Nodes[0], l.Nodes[2]
	if text := refusedCommand(t, operator, "forget", gone.Name); !strings.Contains(text, "alive") || !strings.Contains(text, "hint: stop its agent") {
		t.Errorf("forget a living node:\n%s", text)
	}
	require.NoError(t, gone.Kill())
	becomes(t, moveLimit, operator, "death of "+gone.Name, func(s status) error {
		if got := s.node(gone.Name).State; got != "failed" {
			return errors.New(got)
		}
		return nil
	})
	command(t, l.Nodes[1], "forget", gone.Name) // any node accepts any command
	becomes(t, moveLimit, operator, "a cluster of two", func(s status) error {
		if len(s.Nodes) != 2 {
			return fmt.Errorf("%d nodes", len(s.Nodes))
		}
		return nil
	})
	lab.Eventually(t, moveLimit, "no worry about two nodes, each of which answers for both", func() error {
		if text := command(t, operator, "status"); !strings.Contains(text, "healthy") {
			return errors.New(text)
		}
		return nil
	})
	endsSaying(t, gone, "forgotten", "hint: its data directory is useless now")
	require.NoError(t, gone.Wipe())
	require.NoError(t, gone.Start())
	t.Logf("whole again after %v", whole(t, l, formLimit))
	answersAll(t, l)
}

// A witness needs no privileges, no service and no rules. With it, a cluster of two nodes goes on
// when one of them dies.
func TestWitnessKeepsTwoNodesACluster(t *testing.T) {
	t.Parallel()
	l := newLab(t, lab.Options{Nodes: 3, Services: map[string]lab.Service{"web": web("sourceip-sourceport", "tcp/80")}})
	n1, n2, witness := l.Nodes[0], l.Nodes[1], l.Nodes[2]
	witness.Config.Role, witness.Config.Services = "witness", nil
	require.NoError(t, errors.Join(witness.WriteConfig(), n1.Start(), n2.Start()))
	before := snapshot(t, witness)
	_, err := witness.Namespace.Start(lab.Command{
		Path: witness.Bin(), Args: []string{"agent", "--config", witness.ConfigFile()}, Unprivileged: true, Log: witness.Path("log"),
	})
	require.NoError(t, err)
	becomes(t, formLimit, n1, "two nodes and a witness", func(s status) error {
		w := s.node(witness.Name)
		if !w.Voter || !w.Alive || w.LeaseMS != 0 || w.State != "in" {
			return fmt.Errorf("witness: %+v", w)
		}
		for _, n := range []*lab.Node{n1, n2} {
			if s.service("web").owned(n.Name) != 512 || s.node(n.Name).LeaseMS == 0 {
				return fmt.Errorf("%+v owns %d", s.node(n.Name), s.service("web").owned(n.Name))
			}
		}
		return nil
	})
	if text := command(t, n1, "status", "--json"); !strings.Contains(text, `"role": "witness"`) {
		t.Errorf("no witness in the status:\n%s", text)
	}
	for _, args := range [][]string{{"out", witness.Name}, {"in", witness.Name}, {"move", "web", "0", witness.Name}} {
		if text := refusedCommand(t, n1, args...); !strings.Contains(text, "a witness serves no clients") {
			t.Errorf("earshot %q: %s", args, text)
		}
	}
	require.NoError(t, n2.Kill())
	becomes(t, moveLimit, n1, "everything with "+n1.Name, alone(n1))
	allAnswered(t, l, oneRequestEach(l, load.HTTP, webPort))
	if after := snapshot(t, witness); after != before {
		t.Errorf("the witness changed its kernel:\n%s", difference(before, after))
	}
	require.NoError(t, n2.Start())
	becomes(t, formLimit, n1, n2.Name+" back", func(s status) error {
		if own := s.service("web").owned(n2.Name); own != 512 {
			return fmt.Errorf("it owns %d", own)
		}
		return nil
	})
}

// Two of three nodes are lost for good. The third one goes on alone and answers all clients. The
// lost ones come back, with the old disk or a new one.
func TestRecoverWhenTheMajorityIsLost(t *testing.T) {
	t.Parallel()
	l := threeNodes(t)
	survivor := l.Nodes[0]
	command(t, survivor, "move", "web", "0-9", survivor.Name)
	for _, n := range l.Nodes[1:] {
		require.NoError(t, n.Kill())
	}
	config := survivor.ConfigFile()
	if text := refusedCommand(t, survivor, "recover", "--config", config, "--yes"); !strings.Contains(text, "already running") || !strings.Contains(text, "hint: stop it first") {
		t.Errorf("recover while the agent runs:\n%s", text)
	}
	require.NoError(t, survivor.Stop())
	if text := refusedCommand(t, survivor, "recover", "--config", config); !strings.Contains(text, "--yes") {
		t.Errorf("recover without anybody to ask:\n%s", text)
	}
	text := command(t, survivor, "recover", "--config", config, "--yes")
	t.Log(text)
	for _, want := range []string{"n1 (this one)", "n2 at 192.168.56.12:7440", "voters    3", "web 192.168.56.20", "rejoins by itself"} {
		if !strings.Contains(text, want) {
			t.Errorf("no word of %q", want)
		}
	}
	require.NoError(t, survivor.Start())
	becomes(t, formLimit, survivor, "everything with the survivor", alone(survivor))
	allAnswered(t, l, oneRequestEach(l, load.HTTP, webPort))

	old, lost := l.Nodes[1], l.Nodes[2]
	require.NoError(t, old.Start())
	require.NoError(t, lost.Wipe())
	require.NoError(t, lost.Start())
	t.Logf("whole again after %v", whole(t, l, formLimit))
	answersAll(t, l)
}
