package e2e

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/coordinator/api"
	"earshot/e2e/lab"
	"earshot/e2e/load"
	"earshot/internal/devtools/testenv"
)

// Each of two nodes has its address on a bridge, as a host of virtual machines does. The nodes hear each other,
// although the bridge takes a stealth MAC for its own, and br_netfilter shows its frames to the table inet first.
func TestTwoNodesOnBridges(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"multicast", "stealth"} {
		t.Run(mode, func(t *testing.T) { twoNodesOnBridges(t, mode) })
	}
}

func twoNodesOnBridges(t *testing.T, mode string) {
	t.Parallel()
	service := web("sourceip", "tcp/80")
	service.Interface, service.MACMode, service.QuorumLoss = "br0", mode, "survive"
	l := newLab(t, lab.Options{Nodes: 2, Services: map[string]lab.Service{"web": service}})
	for _, n := range l.Nodes {
		makeBridge(t, l, n, "")
	}
	startAgents(t, l)
	singleVote(t, l)
	armed(t, l)
	if c, code := runCheck(t, l.Nodes[0]); code != 0 {
		t.Errorf("check: exit status %d: %+v", code, c.failures())
	}
	voter, survivor := leaderOf(t, l)
	losesPower(t, l, voter)
	survives(t, survivor)
	allAnswered(t, l, oneRequestEach(l, load.HTTP, webPort))
}

// makeBridge moves a node's address to a new bridge. The options are those of `ip link add`.
func makeBridge(t *testing.T, l *lab.Lab, n *lab.Node, options string) {
	t.Helper()
	for _, words := range []string{
		"address flush dev eth1", "link add br0 " + options + " type bridge", "link set eth1 master br0", "link set br0 up",
		"address add " + n.Port.Addr.String() + "/24 dev br0",
	} {
		inNode(t, n, "ip", strings.Fields(words)...)
	}
	require.NoError(t, l.Clients[0].RouteFrom(n.Namespace))
}

// Both bridges are made again with new MACs while the agents get no CPU. So a timer's read, and not the waiting
// one, is the first to learn that the old bridge has gone.
func TestATakeoverAfterTheBridgesWereMadeAgain(t *testing.T) {
	longTest(t)
	service := web("sourceip", "tcp/80")
	service.Interface, service.MACMode, service.QuorumLoss = "br0", "unicast", "survive"
	l := newLab(t, lab.Options{Nodes: 2, Mature: "0s", Services: map[string]lab.Service{"web": service}})
	for _, n := range l.Nodes {
		makeBridge(t, l, n, "")
	}
	startAgents(t, l)
	singleVote(t, l)
	armed(t, l)
	// With br_netfilter, conntrack lists the beacons. As flows they would keep a bucket draining for ever.
	awaitStatus(t, l.Nodes[0], "no node has a flow", sharesPass("web", func(share api.ShareStatus) bool { return share.Flows == 0 }))
	for _, n := range l.Nodes {
		paused := n.Pause()
		inNode(t, n, "ip", "link", "delete", "br0")
		err := errors.Join(paused, lab.Wait(t.Context(), *labLease/5), n.Resume()) // a beacon is due by then
		require.NoError(t, err)
	}
	for i, n := range l.Nodes {
		makeBridge(t, l, n, fmt.Sprintf("address 02:00:00:07:00:%02x", i))
	}
	for _, n := range l.Nodes {
		awaitBeacon(t, n)
	}
	for _, n := range l.Nodes {
		awaitStatus(t, n, "both serve again", settledOn("web", "n1", "n2"))
	}
	armed(t, l)
	voter, survivor := leaderOf(t, l)
	losesPower(t, l, voter)
	survives(t, survivor)
	allAnswered(t, l, oneRequestEach(l, load.HTTP, webPort))
}

// awaitBeacon waits until ten of the peer's beacons have come to the MAC of a node's bridge.
func awaitBeacon(t *testing.T, n *lab.Node) {
	t.Helper()
	testenv.Tool(t, "nft")
	count, _ := filter("bridge", "beacons", "type filter hook input priority 0", "ether daddr & ff:ff:ff:ff:00:00 == 02:00:00:07:00:00 ip protocol 253 counter")
	shell(t, n, count)
	shell(t, n, "for i in $(seq 100); do nft list table bridge beacons | grep -q 'packets [1-9][0-9]' && exit; sleep 0.1; done; exit 1")
}
