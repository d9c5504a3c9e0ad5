package nft

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/hashmode"
	"earshot/internal/devtools/testenv"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// firewall loads rules of another program into the node's kernel.
func (f *planeFixture) firewall(rules string) (err error) {
	f.T.Helper()
	cmd := exec.Command(testenv.Tool(f.T, "nft"), "-f", "-")
	cmd.Stdin = strings.NewReader(rules)
	f.Node.Do(func() {
		if out, failed := cmd.CombinedOutput(); failed != nil {
			err = fmt.Errorf("%w: %s", failed, out)
		}
	})
	return err
}

func listenUDP(t *testing.T, in *nfttest.Namespace, network, address string) (conn net.PacketConn) {
	t.Helper()
	in.Do(func() {
		var err error
		conn, err = net.ListenPacket(network, address)
		require.NoError(t, err)
	})
	t.Cleanup(func() { conn.Close() })
	return conn
}

// A port is closed only if the server's socket would be on this host, wherever the firewall sends the flow.
func TestUDPFlowsToClosedPorts(t *testing.T) {
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		f := newPlaneFixture(t)
		p := f.plane()
		f.container(v6)
		s := nfttest.Web(v6, all16(), hashmode.Set{}, hashmode.Set{})
		leased(t, p, 1, s)
		family, at := "ip", func(a netip.Addr, port uint16) string { return netip.AddrPortFrom(a, port).String() }
		if v6 {
			family = "ip6"
		}
		guest, own, shared := nfttest.Pick(v6, "172.17.0.2", "fd17::2"), nfttest.NodeAddr(v6), nfttest.SharedIP(v6)
		f.route()
		require.NoError(t, f.firewall(fmt.Sprintf(`table %s others {
			chain published {
				type nat hook prerouting priority -100
				udp dport 5 dnat to %s
				udp dport 6 dnat to %s
				udp dport 7 dnat to %s
			}
		}`, family, at(own, 105), at(own, 106), at(guest, 107))))
		for _, address := range []string{":1", at(shared, 2), at(own, 3), at(own, 105), ":6"} {
			listenUDP(t, f.Node, "udp", address)
		}
		want := map[uint16]bool{1: false, 2: false, 3: true, 4: true, 5: false, 6: true, 7: false}
		f.Client.Do(func() {
			for port := range want {
				c, err := net.Dial("udp", at(shared, port))
				require.NoError(t, err)
				_, err = c.Write([]byte("hello"))
				require.NoError(t, err)
				require.NoError(t, c.Close())
			}
		})
		var flows []spec.UDPFlow
		list := func(buckets hashmode.Set) int {
			var err error
			flows, err = p.UDPFlows([]spec.Service{s}, map[string]hashmode.Set{s.Name: buckets})
			require.NoError(t, err)
			return len(flows)
		}
		nfttest.Eventually(t, "all flows are listed", func() bool { return list(all16()) == len(want) })
		var all []spec.Flow
		for _, f := range flows {
			if all = append(all, f.Flow); f.Closed != want[f.Server.Port()] {
				t.Errorf("port %d is closed: %v", f.Server.Port(), f.Closed)
			}
		}
		if bucket := flows[0].Bucket; list(all16().Minus(hashmode.NewSet(bucket))) == len(want) {
			t.Errorf("a flow of bucket %d is listed for the others", bucket)
		}
		for range 2 { // a flow may have ended meanwhile
			require.NoError(t, p.RemoveFlows(all[1:]))
		}
		if list(all16()) != 1 || flows[0].Flow != all[0] {
			t.Errorf("left are %v, want %v", flows, all[0])
		}
	})
}

// route makes the node a router.
func (f *planeFixture) route() {
	f.Node.Do(func() {
		require.NoError(f.T, os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0))
		require.NoError(f.T, os.WriteFile("/proc/sys/net/ipv6/conf/all/forwarding", []byte("1"), 0))
	})
}

// Conntrack gives no TCP state for a flow in a flowtable, and a container's socket is not listed here.
func TestConnectionsInAFlowtableAreOpen(t *testing.T) {
	f := newPlaneFixture(t)
	p := f.plane()
	container := f.container(false)
	f.route()
	s := ownAll()
	leased(t, p, 1, s)
	err := f.firewall("table ip fast {\nflowtable t { hook ingress priority 0; devices = { eth1, guests }; }\n" +
		"chain forwarded { type filter hook forward priority 0; flow add @t; }\n}")
	if err != nil && strings.Contains(err.Error(), "Could not process rule") { // the kernel refused, not nft
		t.Skipf("this kernel has no flowtables (CONFIG_NFT_FLOW_OFFLOAD): %v", err)
	}
	require.NoError(t, err)
	require.NoError(t, f.firewall("table ip others { chain published { type nat hook prerouting priority -100; tcp dport 80 dnat to 172.17.0.2; }; }"))
	var listener net.Listener
	var client net.Conn
	container.Do(func() { listener, err = net.Listen("tcp", ":80") })
	require.NoError(t, err)
	defer listener.Close()
	f.Client.Do(func() {
		client, err = net.DialTimeout("tcp", netip.AddrPortFrom(s.Address, 80).String(), 10*time.Second)
	})
	require.NoError(t, err)
	defer client.Close()
	server, err := listener.Accept()
	require.NoError(t, err)
	defer server.Close()
	for range 20 { // the kernel offloads a connection once it is established
		for _, ends := range [][2]net.Conn{{client, server}, {server, client}} {
			_, err = ends[0].Write([]byte("x"))
			require.NoError(t, err)
			_, err = io.ReadFull(ends[1], make([]byte, 1))
			require.NoError(t, err)
		}
	}
	counts, err := p.Flows([]spec.Service{s})
	require.NoError(t, err)
	var sum spec.FlowCount
	for _, n := range counts[s.Name] {
		sum = sum.Add(n)
	}
	assert.Equal(t, 1, sum.Active, "counted %+v", sum)
}
