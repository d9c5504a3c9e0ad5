package nft

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os/exec"
	"testing"

	"github.com/vishvananda/netlink"

	"earshot/hashmode"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// publishAsDocker gives the container a process, and publishes port 81 on all addresses, also for the node's own packets.
func (p published) publishAsDocker() {
	v6 := p.service.Address.Is6()
	inner := nfttest.Pick(v6, "172.17.0.81", "fd17::81") // the agent sees the containers of other tests, too
	p.inside.Address("c2", netip.PrefixFrom(inner, inner.BitLen()).String())
	for _, hook := range []string{"prerouting", "output"} {
		p.rule(p.Node, "nat", hook, fmt.Sprint("tcp dport 81 dnat to ", netip.AddrPortFrom(inner, 8080)))
	}
	process := exec.Command("cat")
	input, err := process.StdinPipe()
	nfttest.Must(p.T, err)
	p.inside.Do(func() { nfttest.Must(p.T, process.Start()) })
	p.T.Cleanup(func() { nfttest.Must(p.T, errors.Join(input.Close(), process.Wait())) })
}

// idleClients connects to port 81 of an address. The server echoes one byte.
func (p published) idleClients(to netip.Addr) (clients []net.Conn) {
	for range 40 {
		client, server := p.connectTo(netip.AddrPortFrom(to, 81))
		go func() { _, _ = io.CopyN(server, server, 1) }()
		clients = append(clients, client)
	}
	return clients
}

func (p published) flushConntrack() {
	p.Node.Do(func() { nfttest.Must(p.T, netlink.ConntrackTableFlush(netlink.ConntrackTable)) })
}

func TestClientsThatConntrackHasLostAreResetK11(t *testing.T) {
	t.Parallel()
	for _, v6 := range []bool{false, true} {
		for _, kind := range []string{"named port", "held port", "one active"} {
			t.Run(fmt.Sprint(kind, ", IPv6 ", v6), func(t *testing.T) {
				s, given := graced(v6, "own"), hashmode.Range(0, 7)
				if kind == "one active" {
					s = withOneActive(v6)
				}
				s.Ports = []spec.Port{{Protocol: spec.TCP, Number: 81}}
				if kind == "held port" {
					s.Ports = nil
				}
				p := newPublished(t, v6, s)
				p.publishAsDocker()
				if kind == "held port" {
					p.Node.Do(func() {
						holder, err := net.Listen("tcp", ":81")
						nfttest.Must(t, err)
						t.Cleanup(func() { holder.Close() })
					})
				}
				ours, others := p.idleClients(s.Address), p.idleClients(nfttest.NodeAddr(v6))
				p.flushConntrack()
				others = append(others, p.idleClients(nfttest.NodeAddr(v6))...)

				p.giveUp(given, func() {})
				s = p.service
				s.Own = s.Own.Minus(given)
				nfttest.Must(t, p.plane.DeleteFlows([]spec.Service{s}, map[string]hashmode.Set{s.Name: given}))
				for _, c := range ours {
					if given.Has(s.Hash.Bucket(c.LocalAddr().(*net.TCPAddr).AddrPort(), 81)) {
						readUntilReset(t, c)
					} else {
						echoes(t, c)
					}
				}
				for _, c := range others {
					echoes(t, c)
				}
			})
		}
	}
}
