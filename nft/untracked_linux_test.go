package nft

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os/exec"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"earshot/hashmode"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
	"earshot/nft/sysctl"
)

// publishAsDocker gives the container a process, and publishes port 81 on all addresses, also for the node's own packets.
// Each test needs its own inner address, because the agent sees the containers of all.
func (p published) publishAsDocker(inner netip.Addr) {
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

// holdPort opens the socket by which an engine keeps other programs from a published port.
func (p published) holdPort() {
	p.Node.Do(func() {
		holder, err := net.Listen("tcp", ":81")
		nfttest.Must(p.T, err)
		p.T.Cleanup(func() { holder.Close() })
	})
}

// The node has no peer. So only a closed address resets the replies, as one that is removed.
func TestClientsThatConntrackHasLostAreTickledK11(t *testing.T) {
	t.Parallel()
	for _, v6 := range []bool{false, true} {
		for kind, s := range map[string]spec.Service{"named port": withOneActive(v6), "held port": withOneActive(v6), "shared": graced(v6, "own")} {
			t.Run(fmt.Sprint(kind, ", IPv6 ", v6), func(t *testing.T) {
				if kind != "held port" {
					s.Ports = []spec.Port{{Protocol: spec.TCP, Number: 81}}
				}
				p := newPublished(t, v6, s)
				p.Client.Do(func() { nfttest.Must(t, sysctl.Write("net/netfilter/nf_conntrack_tcp_be_liberal", 1)) }) // for Linux 5.10
				p.publishAsDocker(nfttest.Pick(v6, "172.17.0.81", "fd17::81"))
				if kind == "held port" {
					p.holdPort()
				}
				ours, others := p.idleClients(s.Address), p.idleClients(nfttest.NodeAddr(v6))
				p.flushConntrack()
				p.giveUp(s.Own, func() {})

				done := make(chan error, 1)
				go func() {
					_, err := p.plane.TickleUntracked(t.Context(), []spec.Service{p.service}, map[string]hashmode.Set{s.Name: s.Own})
					done <- err
				}()
				pace := time.Tick(5 * time.Millisecond)
				for _, c := range others { // before, during and after the tickles
					<-pace
					echoes(t, c)
				}
				nfttest.Must(t, <-done)
				if s.Single {
					readUntilReset(t, ours...)
					return
				}
				leased(t, p.plane, 3, s)
				for _, c := range ours { // as if the new owner had these connections
					echoes(t, c)
				}
			})
		}
	}
}

// The server's next packet makes an entry of its own. It has the wrong source, so it tells no client.
func TestAServerThatWritesAfterAFlushHidesNoClientK11(t *testing.T) {
	t.Parallel()
	for _, v6 := range []bool{false, true} {
		t.Run(fmt.Sprint("IPv6 ", v6), func(t *testing.T) {
			s := withOneActive(v6)
			s.Ports = []spec.Port{{Protocol: spec.TCP, Number: 81}}
			p := newPublished(t, v6, s)
			p.Client.Do(func() { nfttest.Must(t, sysctl.Write("net/netfilter/nf_conntrack_tcp_be_liberal", 1)) }) // for Linux 5.10
			p.publishAsDocker(nfttest.Pick(v6, "172.17.0.82", "fd17::82"))
			p.rule(p.Client, "filter", "input", "tcp sport 8080 drop")
			client, server := p.connectTo(netip.AddrPortFrom(s.Address, 81))
			p.flushConntrack()
			_, err := server.Write([]byte("news"))
			nfttest.Must(t, err)
			p.giveUp(s.Own, func() {})

			_, err = p.plane.TickleUntracked(t.Context(), []spec.Service{p.service}, map[string]hashmode.Set{s.Name: s.Own})
			nfttest.Must(t, err)
			readUntilReset(t, client)
		})
	}
}
