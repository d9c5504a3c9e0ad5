package e2e

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
)

// says waits until `earshot status` on a node has all words.
func says(t *testing.T, n *lab.Node, situation string, words ...string) {
	t.Helper()
	var text string
	lab.Eventually(t, formLimit, situation, func() error {
		r, err := n.Run("status")
		if err != nil {
			return err
		}
		text = strings.Join(strings.Fields(r.Stdout+r.Stderr), " ") // lines are wrapped
		for _, w := range words {
			if !strings.Contains(text, w) {
				return fmt.Errorf("no word of %q in\n%s%s", w, r.Stdout, r.Stderr)
			}
		}
		return nil
	})
	t.Logf("%s:\n%s", situation, text)
}

// Who has no leader learns why, and what to do: each situation has words of its own.
func TestStatusExplainsWhyThereIsNoLeader(t *testing.T) {
	t.Parallel()
	l := newLab(t, lab.Options{Nodes: 3, Services: map[string]lab.Service{"web": web("sourceip", "tcp/80")}})
	n1, n2, n3 := l.Nodes[0], l.Nodes[1], l.Nodes[2]
	// n3 must count as alive through both checks below. A failed node that cannot be reached is only a warning.
	for _, n := range l.Nodes {
		n.Config.RestartLease = "5m"
	}
	require.NoError(t, errors.Join(n1.Start(), n2.Start()))
	says(t, n1, "a node of the first start is missing",
		"UNKNOWN since", "waits for 192.168.56.13:7440 to form the first cluster: connection refused", "next: start its agent")
	require.NoError(t, n3.Start())
	whole(t, l, formLimit)

	require.NoError(t, errors.Join(n2.Stop(), n2.Start()))
	lab.Eventually(t, formLimit, "the end of a restart", func() error {
		r, err := n2.Run("status")
		if err == nil && strings.Contains(r.Stdout, "no_quorum") {
			t.Errorf("a node that starts says\n%s", r.Stdout)
		}
		if err == nil && !strings.Contains(r.Stdout, "all clients are served") {
			err = errors.New(r.Stdout)
		}
		return err
	})

	require.NoError(t, errors.Join(n3.Stop(), n3.Firewall(22, 80), n3.Start()))
	says(t, n3, "its own firewall closes the port", "UNKNOWN since", "cannot reach this node", "next: open TCP port 7440 on this machine")
	for n, words := range map[*lab.Node]string{n1: "cannot reach n3 at 192.168.56.13:7440: no answer", n3: "cannot reach this node: no answer"} {
		r, err := n.Run("check", "--config", n.ConfigFile())
		if err != nil || r.Code != failed || !strings.Contains(r.Stdout, words) {
			t.Errorf("the check on %s: %v\n%s%s", n.Name, err, r.Stdout, r.Stderr)
		}
	}

	if r, err := n3.Run("service", "list"); err != nil || !strings.Contains(r.Stdout, "web:") {
		t.Errorf("the services of a node that is cut off: %v\n%s%s", err, r.Stdout, r.Stderr)
	}

	same, err := l.AddNode()
	require.NoError(t, err)
	same.Config.Node = "n2"
	require.NoError(t, same.Start())
	says(t, same, "another node has its name", "does not let this node in", "a node with this name is already in the cluster: n2", "next: give one of the two another name")
	require.NoError(t, same.Kill())
}

// A machine that was renamed, and one that was forgotten.
func TestStatusExplainsARenamedOrForgottenNode(t *testing.T) {
	t.Parallel()
	l := threeNodes(t)
	n1, n3 := l.Nodes[0], l.Nodes[2]
	require.NoError(t, errors.Join(n3.Kill(), n3.Wipe()))
	n3.Config.Node = "web3"
	require.NoError(t, n3.Start())
	says(t, n3, "a dead node has its address", "does not let this node in", "another node of the cluster has this address: n3", "earshot forget NODE")
	dead := func(name string) {
		t.Helper()
		becomes(t, moveLimit, n1, "death of "+name, func(s status) error {
			if got := s.node(name).State; got != "failed" {
				return errors.New(got)
			}
			return nil
		})
	}
	dead("n3")
	command(t, n1, "forget", "n3")
	says(t, n3, "the old name is forgotten", "web3 in")
	becomes(t, formLimit, n1, "a share for web3", func(s status) error { // by then its disk knows that it is a member
		if s.service("web").owned("web3") == 0 {
			return errors.New("it has none")
		}
		return nil
	})

	require.NoError(t, n3.Kill())
	dead("web3")
	command(t, n1, "forget", "web3")
	endsSaying(t, n3, "forgotten")
	says(t, n3, "it was forgotten", "no agent at the socket", "it has ended: the cluster has forgotten", "empty data_dir")
}

// Whoever lost the majority learns which nodes are missing.
func TestALostMajorityIsNamed(t *testing.T) {
	t.Parallel()
	l := threeNodes(t)
	n1, n2, n3 := l.Nodes[0], l.Nodes[1], l.Nodes[2]
	require.NoError(t, errors.Join(n2.Kill(), n3.Kill()))
	says(t, n1, "the majority is gone", "OUTAGE since", "n2 and n3 are unreachable",
		"connection refused 192.168.56.12:7440", "connection refused 192.168.56.13:7440", "earshot recover")
}
