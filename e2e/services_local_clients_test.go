package e2e

import (
	"errors"
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"earshot/e2e/lab"
	"earshot/e2e/load"
)

// The addresses of a container and of its node's end of the link, for IPv4 and IPv6.
var (
	containerAddrs = []netip.Prefix{netip.MustParsePrefix("172.17.0.2/24"), netip.MustParsePrefix("fd17::2/64")}
	containerGates = []netip.Prefix{netip.MustParsePrefix("172.17.0.1/24"), netip.MustParsePrefix("fd17::1/64")}
)

// newContainer makes a namespace behind a node, which routes for it.
func newContainer(t *testing.T, n *lab.Node) *lab.Namespace {
	t.Helper()
	c, err := lab.NewNamespace("container")
	require.NoError(t, err)
	t.Cleanup(c.Close)
	up := func(name string, addresses, gateways []netip.Prefix) error {
		link, err := netlink.LinkByName(name)
		if err != nil {
			return err
		}
		err = netlink.LinkSetUp(link)
		for _, p := range addresses {
			a, _ := netlink.ParseAddr(p.String())
			a.Flags = unix.IFA_F_NODAD
			err = errors.Join(err, netlink.AddrAdd(link, a))
		}
		for _, p := range gateways {
			err = errors.Join(err, netlink.RouteAdd(&netlink.Route{LinkIndex: link.Attrs().Index, Gw: p.Addr().AsSlice()}))
		}
		return err
	}
	err = n.Do(func() error {
		pair := &netlink.Veth{LinkAttrs: netlink.NewLinkAttrs(), PeerName: "eth0", PeerNamespace: netlink.NsFd(c.Fd()), PeerTxQLen: -1}
		pair.Name = "pod0"
		return errors.Join(netlink.LinkAdd(pair), up("pod0", containerGates, nil))
	})
	err = errors.Join(err, c.Do(func() error { return up("eth0", containerAddrs, containerGates) }),
		n.Sysctl("net/ipv4/ip_forward", "1"), n.Sysctl("net/ipv6/conf/all/forwarding", "1"))
	require.NoError(t, err)
	return c
}

// requests sends ten requests from one address.
func requests(t *testing.T, from *lab.Namespace, source netip.Addr, kind load.Kind, target netip.AddrPort, timeout time.Duration) load.Records {
	t.Helper()
	run, err := load.Start(from, load.Plan{Kind: kind, Target: target, Sources: []netip.Addr{source}, Rate: 200, Count: 10, Timeout: timeout})
	require.NoError(t, err)
	records, err := run.Wait()
	require.NoError(t, err)
	return records
}

// awaitAnswers waits until one node answers all requests from an address.
func awaitAnswers(t *testing.T, from *lab.Namespace, source netip.Addr, kind load.Kind, target netip.AddrPort, node string) {
	t.Helper()
	lab.Eventually(t, moveLimit, fmt.Sprintf("%s answers %s from %s", node, kind, source), func() error {
		for _, r := range requests(t, from, source, kind, target, time.Second) {
			if r.Failure != "" || r.Node != node {
				return fmt.Errorf("%+v", r)
			}
		}
		return nil
	})
}

// While a node's server fails, the node's programs and containers reach the other node.
func TestANodeIsAClientOfItsCluster(t *testing.T) {
	t.Parallel()
	for family, vip := range []netip.Addr{serviceAddr, sixthAddr} {
		t.Run(vip.String(), func(t *testing.T) {
			service := web("sourceip", "tcp/80", "udp/7000")
			service.Address, service.LocalClients = vip.String(), "redirect"
			service.Check = map[string]any{"tcp": "this-node:80", "interval": "100ms", "timeout": "10s"}
			l := newEmptyLab(t, lab.Options{Nodes: 2, Services: map[string]lab.Service{"web": service}})
			n1, n2 := l.Nodes[0], l.Nodes[1]
			if vip.Is6() {
				for _, n := range l.Nodes {
					n.Config.Listen = netip.AddrPortFrom(n.Port.IPv6, 7440).String()
				}
				n1.Config.Peers = []string{n1.Config.Listen, n2.Config.Listen}
				n2.Config.Peers = n1.Config.Peers
			}
			servers := load.NewServers(load.Service{HTTP: []string{":80"}, UDP: []string{":7000"}})
			require.NoError(t, servers.Start(n1, n2))
			container := newContainer(t, n1)
			startAgents(t, l)
			reach := func(node *lab.Node) {
				t.Helper()
				for kind, port := range map[load.Kind]uint16{load.HTTP: webPort, load.UDP: echoPort} {
					awaitAnswers(t, n1.Namespace, vip, kind, netip.AddrPortFrom(vip, port), node.Name) // the source that the kernel chooses
					awaitAnswers(t, container, containerAddrs[family].Addr(), kind, netip.AddrPortFrom(vip, port), node.Name)
				}
			}
			reach(n1)
			require.NoError(t, servers.Stop(n1))
			reach(n2)
			require.NoError(t, servers.Start(n1))
			reach(n1)
		})
	}
}

// A node without a lease answers its containers, and nobody else.
func TestContainersNeedNoLease(t *testing.T) {
	t.Parallel()
	l := newLab(t, lab.Options{Nodes: 1, Services: map[string]lab.Service{"web": web("sourceip", "tcp/80", "udp/7000")}})
	n, target := l.Nodes[0], netip.AddrPortFrom(serviceAddr, webPort)
	container := newContainer(t, n)
	startAgents(t, l)
	client := l.Clients[0]
	awaitAnswers(t, client.Namespace, client.Source(0), load.HTTP, target, n.Name)
	require.NoError(t, n.Kill())
	lab.Eventually(t, moveLimit, "the lease ends", func() error {
		if records := requests(t, client.Namespace, client.Source(0), load.HTTP, target, 300*time.Millisecond); len(records.Failed()) < len(records) {
			return errors.New("the node answers")
		}
		return nil
	})
	awaitAnswers(t, container, containerAddrs[0].Addr(), load.HTTP, target, n.Name)
	awaitAnswers(t, container, containerAddrs[0].Addr(), load.UDP, netip.AddrPortFrom(serviceAddr, echoPort), n.Name)
}

func TestOtherPortsCanBeClosed(t *testing.T) {
	t.Parallel()
	l := newCluster(t, lab.Options{Nodes: 1, Services: map[string]lab.Service{"web": web("sourceip", "tcp/80")}})
	n, client := l.Nodes[0], l.Clients[0]
	source, unnamed := client.Source(0), map[load.Kind]uint16{load.HTTP: 8080, load.UDP: echoPort}
	for kind, port := range unnamed {
		awaitAnswers(t, client.Namespace, source, kind, netip.AddrPortFrom(serviceAddr, port), n.Name)
	}
	command(t, n, "service", "set", "web", "other_ports=closed", "--yes")
	for kind, port := range unnamed {
		lab.Eventually(t, moveLimit, fmt.Sprintf("port %d is closed", port), func() error {
			if records := requests(t, client.Namespace, source, kind, netip.AddrPortFrom(serviceAddr, port), 300*time.Millisecond); len(records.Failed()) < len(records) {
				return errors.New("the node answers")
			}
			return nil
		})
	}
	awaitAnswers(t, client.Namespace, source, load.HTTP, netip.AddrPortFrom(serviceAddr, webPort), n.Name)
	awaitAnswers(t, client.Namespace, source, load.ICMP, netip.AddrPortFrom(serviceAddr, 0), "")
	awaitAnswers(t, client.Namespace, source, load.HTTP, netip.AddrPortFrom(n.Port.Addr, 8080), n.Name)
}
