package e2e

import (
	"errors"
	"net/netip"
	"testing"

	"earshot/e2e/lab"
	"earshot/e2e/load"
)

// sixthAddr is the shared IPv6 address.
var sixthAddr = netip.MustParseAddr("fd00:38::20")

// errShare: the share of a node is not as wanted yet.
var errShare = errors.New("share of n2 not as wanted")

// IPv6 beside IPv4, with a multicast MAC and a stealth MAC: the node that the map names answers
// each client once, also while a node is taken out and brought back.
func TestIPv6AndStealthAreAnsweredAsTheMapSays(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"multicast", "stealth"} {
		t.Run(mode, func(t *testing.T) {
			four, six := web("sourceip-sourceport", "tcp/80"), web("sourceip-sourceport", "tcp/80")
			six.Address = sixthAddr.String() + "/64"
			four.MACMode, six.MACMode = mode, mode
			l := newCluster(t, lab.Options{Nodes: 3, Services: map[string]lab.Service{"four": four, "six": six}})
			w := watch(t, l)
			asMapped(t, l, "four", serviceAddr, l.Clients[0].SourceList(1000))
			asMapped(t, l, "six", sixthAddr, []netip.Addr{l.Clients[0].Port.IPv6})
			everyNode(t, l, answeredOnce(t, w, load.TCP))
			outAndBack(t, l)
		})
	}
}

// asMapped demands that the node that the map names answers each of a thousand new connections.
func asMapped(t *testing.T, l *lab.Lab, name string, address netip.Addr, sources []netip.Addr) {
	t.Helper()
	service, owners := ask(t, l.Nodes[0]).service(name), ownersOf(t, l.Nodes[0], name)
	p := oneRequestEach(l, load.HTTP, webPort)
	p.Target, p.Sources = netip.AddrPortFrom(address, webPort), sources
	for _, r := range allAnswered(t, l, p) {
		if want := service.ownerOf(owners, r.Client, webPort); r.Node != want {
			t.Errorf("%s: answered by %s, not by %s", r.Client, r.Node, want)
		}
	}
}

// outAndBack takes n2 out and brings it back under load over IPv6. No new connection may fail.
func outAndBack(t *testing.T, l *lab.Lab) {
	t.Helper()
	p := newConnections(l)
	p.Target, p.Sources, p.Rate = netip.AddrPortFrom(sixthAddr, webPort), []netip.Addr{l.Clients[0].Port.IPv6}, 200
	news := generate(t, l, p)
	for _, c := range []string{"out", "in"} {
		command(t, l.Nodes[0], c, "n2")
		wanted := c == "in"
		lab.Eventually(t, moveLimit, c+" n2", func() error {
			s, err := statusOf(l.Nodes[0])
			if err == nil && (s.service("six").owned("n2") > 0) != wanted {
				err = errShare
			}
			return err
		})
	}
	noFailure(t, "new connections over IPv6", finish(t, "new connections over IPv6", news))
}
