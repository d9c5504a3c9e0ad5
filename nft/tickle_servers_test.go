package nft

import (
	"io"
	"net"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"earshot/hashmode"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// vanish closes a connection, and sends nothing.
func vanish(t *testing.T, c net.Conn) {
	t.Helper()
	raw, err := c.(*net.TCPConn).SyscallConn()
	require.NoError(t, err)
	require.NoError(t, raw.Control(func(fd uintptr) {
		require.NoError(t, unix.SetsockoptInt(int(fd), unix.SOL_TCP, unix.TCP_REPAIR, unix.TCP_REPAIR_ON))
	}))
	require.NoError(t, c.Close())
}

// The buckets drain. Every other client has lost its connection, as by the reset of another node.
func TestTickledServersLoseOnlyTheClientsThatAreGoneG4(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		for _, port := range []uint16{80, 81} { // in a container, and on the node
			f := newContainerFixture(t, v6, graced(v6, "own"))
			if port == 81 {
				var err error
				f.Node.Do(func() { f.listener, err = net.Listen("tcp", ":81") })
				require.NoError(t, err)
				t.Cleanup(func() { f.listener.Close() })
			}
			var orphans, clients []net.Conn
			for range 50 {
				gone, orphan := f.connectTo(netip.AddrPortFrom(f.service.Address, port))
				vanish(t, gone)
				orphans = append(orphans, orphan)
				client, server := f.connectTo(netip.AddrPortFrom(f.service.Address, port))
				go func() { _, _ = io.CopyN(server, server, 1) }()
				clients = append(clients, client)
			}
			s := graced(v6, "drain")
			leased(t, f.plane, 2, s)

			require.NoError(t, f.plane.TickleServers([]spec.Service{s}, map[string]hashmode.Set{s.Name: s.Draining}))
			readUntilReset(t, orphans...)
			for _, c := range clients {
				echoes(t, c)
			}
		}
	})
}
