package e2e

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/features"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"earshot/e2e/lab"
)

// xdpProgram is the number of the XDP program on the node's interface, or 0.
func xdpProgram(t *testing.T, n *lab.Node) (id uint32) {
	t.Helper()
	err := n.Do(func() error {
		link, err := netlink.LinkByName("eth1")
		if err == nil && link.Attrs().Xdp != nil {
			id = link.Attrs().Xdp.ProgId
		}
		return err
	})
	require.NoError(t, err)
	return id
}

// With `xdp: true`, nobody notices that a node goes and comes. The program outlives an agent that is
// killed, the next one replaces it, and flush removes it.
func TestXDP(t *testing.T) {
	t.Parallel()
	if err := features.HaveProgramType(ebpf.XDP); err != nil {
		t.Skip("this machine runs no XDP programs:", err)
	}
	l := newLab(t, lab.Options{Nodes: 3, Services: map[string]lab.Service{"web": web("sourceip-sourceport", "tcp/80")}, Mature: "0s"})
	for _, n := range l.Nodes {
		n.Config.XDP = true
	}
	startAgents(t, l)
	killed := l.Nodes[2]
	if xdpProgram(t, killed) == 0 {
		t.Fatalf("there is no XDP program: %q", ask(t, killed).Warnings)
	}
	opening, open := generate(t, l, newConnections(l)), generate(t, l, openConnections(l))
	takeOut(t, l.Nodes[0], l.Nodes[1])
	bringBack(t, l.Nodes[0], l.Nodes[1])
	noFailure(t, "new connections", finish(t, "new connections", opening))
	noFailure(t, "open connections", finish(t, "open connections", open))

	before := xdpProgram(t, killed)
	require.NoError(t, killed.Kill())
	if left := xdpProgram(t, killed); left != before {
		t.Errorf("program %d has become %d when the agent was killed", before, left)
	}
	require.NoError(t, killed.Start())
	whole(t, l, formLimit)
	if now := xdpProgram(t, killed); now == 0 || now == before {
		t.Errorf("program %d has become %d when the agent was started again", before, now)
	}
	answersAll(t, l)
	lab.Eventually(t, moveLimit, "the status says that XDP drops frames", func() error {
		if !slices.ContainsFunc(strings.Split(command(t, killed, "status"), "\n"), func(line string) bool {
			return strings.HasPrefix(line, "XDP drops") && strings.HasSuffix(line, "n1, n2, n3")
		}) {
			return errors.New("it does not")
		}
		return nil
	})

	require.NoError(t, killed.Stop())
	if text := command(t, killed, "flush"); xdpProgram(t, killed) != 0 || !strings.Contains(text, "XDP program on eth1") {
		t.Errorf("program %d is left after the flush, which says %q", xdpProgram(t, killed), text)
	}
}
