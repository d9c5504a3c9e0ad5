package e2e

import (
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
)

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
	// A node of the first start is missing.
	statusSays(t, n1, "UNKNOWN since", "waits for 192.168.56.13:7440 to form the first cluster: connection refused", "next: start its agent")
	require.NoError(t, n3.Start())
	whole(t, l, formLimit)

	require.NoError(t, errors.Join(n2.Stop(), n2.Start()))
	lab.Eventually(t, formLimit, "the end of a restart", func() error {
		r, err := n2.Run("status")
		if err == nil && strings.Contains(r.Stdout, "no_quorum") {
			t.Errorf("a node that starts says\n%s", r.Stdout)
		}
		if err == nil && !strings.Contains(r.Stdout, "all nodes serve") {
			err = errors.New(r.Stdout)
		}
		return err
	})

	require.NoError(t, errors.Join(n3.Stop(), n3.Firewall(22, 80), n3.Start()))
	// Its own firewall closes the port.
	statusSays(t, n3, "UNKNOWN since", "cannot reach this node", "next: open TCP port 7440 on this machine")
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
	// Another node has its name.
	statusSays(t, same, "does not let this node in", "a node with this name is already in the cluster: n2", "next: give one of the two another name")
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
	// A dead node has its address.
	statusSays(t, n3, "does not let this node in", "another node of the cluster has this address: n3", "earshot forget NODE")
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
	statusSays(t, n3, "web3 in")                                         // the old name is forgotten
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
	// It was forgotten.
	statusSays(t, n3, "no agent at the socket", "it has ended: the cluster has forgotten", "empty data_dir")
}

// Whoever lost the majority learns which nodes are missing.
func TestALostMajorityIsNamed(t *testing.T) {
	t.Parallel()
	l := threeNodes(t)
	n1, n2, n3 := l.Nodes[0], l.Nodes[1], l.Nodes[2]
	require.NoError(t, errors.Join(n2.Kill(), n3.Kill()))
	// The majority is gone.
	statusSays(t, n1, "OUTAGE since", "n2 and n3 are unreachable",
		"connection refused 192.168.56.12:7440", "connection refused 192.168.56.13:7440", "earshot recover")
}
