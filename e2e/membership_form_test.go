package e2e

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/raftstore"
)

// The founder of a cluster names only itself in peers. When it has lost its disk, it must not found
// a second cluster, because both would answer the same clients.
func TestAFounderWithoutItsDiskFoundsNoSecondCluster(t *testing.T) {
	t.Parallel()
	l := newLab(t, lab.Options{Nodes: 3, Services: map[string]lab.Service{"web": web("sourceip-sourceport", "tcp/80")}})
	founder := l.Nodes[0]
	for _, n := range l.Nodes {
		n.Config.Form, n.Config.Peers = false, []string{founder.Address()}
	}
	require.NoError(t, errors.Join(os.Mkdir(founder.Path("data"), 0o700), os.WriteFile(founder.Path("data/"+raftstore.LeaveToForm), nil, 0o600)))
	require.NoError(t, l.StartAll())
	whole(t, l, formLimit)
	_, err := os.Stat(founder.Path("data/" + raftstore.LeaveToForm))
	assert.Error(t, err, "the founder may still found a cluster")
	require.NoError(t, errors.Join(founder.Kill(), founder.Wipe()))
	endsSaying(t, founder, "may only join", "hint: run `earshot invite` on a node that runs")
	if status, err := founder.Agent().Wait(t.Context()); err != nil || status != misuse {
		t.Errorf("exit status %d, %v: systemd would start it again", status, err)
	}
	founder.Config.Peers = []string{l.Nodes[1].Address()}
	require.NoError(t, founder.Start())
	whole(t, l, formLimit)
	answersAll(t, l)
}

// Two nodes that do not list each other form two clusters, and both answer each client. Each one names
// the other, until that is gone.
func TestTwoClustersOnOneAddress(t *testing.T) {
	longTest(t)
	l := newLab(t, lab.Options{Nodes: 2, Services: map[string]lab.Service{"web": web("sourceip", "tcp/80")}})
	for _, n := range l.Nodes {
		n.Config.Peers = []string{n.Address()}
	}
	require.NoError(t, l.StartAll())
	n1, n2 := l.Nodes[0], l.Nodes[1]
	words := func(other *lab.Node) string {
		return fmt.Sprintf("another cluster serves %s, too: %s (MAC %s on eth1)", serviceAddr, other.Name, other.Port.MAC)
	}
	warns := func(n, other *lab.Node, wanted bool) {
		t.Helper()
		lab.Eventually(t, 2*formLimit, fmt.Sprintf("%s names the other cluster: %v", n.Name, wanted), func() error {
			s, err := statusOf(n)
			if err == nil && slices.ContainsFunc(s.Warnings, func(w string) bool { return strings.Contains(w, words(other)) }) != wanted {
				err = fmt.Errorf("warnings %q", s.Warnings)
			}
			return err
		})
	}
	warns(n1, n2, true)
	warns(n2, n1, true)
	statusSays(t, n1, words(n2), "earshot flush") // another cluster
	if c, _ := runCheck(t, n1); !c.says("warn", words(n2)) {
		t.Errorf("the check does not name it: %+v", c.Findings)
	}
	require.NoError(t, n2.Stop())
	require.NoError(t, n2.Flush())
	warns(n1, n2, false)
}
