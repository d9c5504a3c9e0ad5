package e2e

import (
	"strings"
	"testing"

	"earshot/e2e/lab"
	"earshot/e2e/load"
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
		for _, words := range []string{
			"address flush dev eth1", "link add br0 type bridge", "link set eth1 master br0", "link set br0 up",
			"address add " + n.Port.Addr.String() + "/24 dev br0",
		} {
			inNode(t, n, "ip", strings.Fields(words)...)
		}
		if err := l.Clients[0].RouteFrom(n.Namespace); err != nil {
			t.Fatal(err)
		}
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
