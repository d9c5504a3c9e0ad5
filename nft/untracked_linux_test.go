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

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"earshot/hashmode"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
	"earshot/nft/sysctl"
)

// publishAsDocker gives the container a process, and publishes port 81 on all addresses, also for the node's own packets.
// Each test needs its own inner address, because the agent sees the containers of all.
func (f containerFixture) publishAsDocker(inner netip.Addr) {
	f.inside.Address("c2", netip.PrefixFrom(inner, inner.BitLen()).String())
	for _, hook := range []string{"prerouting", "output"} {
		f.rule(f.Node, "nat", hook, fmt.Sprint("tcp dport 81 dnat to ", netip.AddrPortFrom(inner, 8080)))
	}
	process := exec.Command("cat")
	input, err := process.StdinPipe()
	require.NoError(f.T, err)
	f.inside.Do(func() { require.NoError(f.T, process.Start()) })
	f.T.Cleanup(func() { require.NoError(f.T, errors.Join(input.Close(), process.Wait())) })
}

// idleClients connects to port 81 of an address. The server echoes one byte.
func (f containerFixture) idleClients(to netip.Addr) (clients []net.Conn) {
	for range 40 {
		client, server := f.connectTo(netip.AddrPortFrom(to, 81))
		go func() { _, _ = io.CopyN(server, server, 1) }()
		clients = append(clients, client)
	}
	return clients
}

func (f containerFixture) flushConntrack() {
	f.Node.Do(func() { require.NoError(f.T, netlink.ConntrackTableFlush(netlink.ConntrackTable)) })
}

// holdPort opens the socket by which an engine keeps other programs from a published port.
func (f containerFixture) holdPort() {
	f.Node.Do(func() {
		holder, err := net.Listen("tcp", ":81")
		require.NoError(f.T, err)
		f.T.Cleanup(func() { holder.Close() })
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
				f := newContainerFixture(t, v6, s)
				f.Client.Do(func() { require.NoError(t, sysctl.Write("net/netfilter/nf_conntrack_tcp_be_liberal", 1)) }) // for Linux 5.10
				f.publishAsDocker(nfttest.Pick(v6, "172.17.0.81", "fd17::81"))
				if kind == "held port" {
					f.holdPort()
				}
				ours, others := f.idleClients(s.Address), f.idleClients(nfttest.NodeAddr(v6))
				f.flushConntrack()
				f.giveUp(s.Own, func() {})

				done := make(chan error, 1)
				go func() {
					_, err := f.plane.TickleUntracked(t.Context(), []spec.Service{f.service}, map[string]hashmode.Set{s.Name: s.Own})
					done <- err
				}()
				pace := time.Tick(5 * time.Millisecond)
				for _, c := range others { // before, during and after the tickles
					<-pace
					echoes(t, c)
				}
				require.NoError(t, <-done)
				if s.Single {
					readUntilReset(t, ours...)
					return
				}
				leased(t, f.plane, 3, s)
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
			f := newContainerFixture(t, v6, s)
			f.Client.Do(func() { require.NoError(t, sysctl.Write("net/netfilter/nf_conntrack_tcp_be_liberal", 1)) }) // for Linux 5.10
			f.publishAsDocker(nfttest.Pick(v6, "172.17.0.82", "fd17::82"))
			f.rule(f.Client, "filter", "input", "tcp sport 8080 drop")
			client, server := f.connectTo(netip.AddrPortFrom(s.Address, 81))
			f.flushConntrack()
			_, err := server.Write([]byte("news"))
			require.NoError(t, err)
			f.giveUp(s.Own, func() {})

			_, err = f.plane.TickleUntracked(t.Context(), []spec.Service{f.service}, map[string]hashmode.Set{s.Name: s.Own})
			require.NoError(t, err)
			readUntilReset(t, client)
		})
	}
}
