package conntrack

import (
	"errors"
	"maps"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"earshot/hashmode"
	"earshot/internal/sockets"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// A server's keep-alive timeout leaves orphans in FIN_WAIT2. Linux 5.10 refuses to destroy them, with the error
// of a kernel that destroys nothing.
func TestHalfClosedConnectionsStopNoReset(t *testing.T) {
	const each = 20 // the kernel lists sockets in random order
	f := newTableFixture(t)
	at := netip.AddrPortFrom(nfttest.NodeAddr(false), 5432)
	var listener net.Listener
	var err error
	f.Node.Do(func() { listener, err = net.Listen("tcp", at.String()) })
	require.NoError(t, err)
	defer listener.Close()
	connect := func() (client, server net.Conn) {
		f.Client.Do(func() { client, err = net.Dial("tcp", at.String()) })
		require.NoError(t, err)
		server, err = listener.Accept()
		require.NoError(t, err)
		t.Cleanup(func() {
			client.Close()
			server.Close()
		})
		return client, server
	}
	var idle []net.Conn
	for range each {
		client, _ := connect()
		idle = append(idle, client)
		_, server := connect()
		server.Close()
	}
	nfttest.Eventually(t, "the orphans", func() bool {
		orphans, err := f.table.sockets(sockets.FinWait2)
		require.NoError(t, err)
		return len(orphans) == each
	})

	service := nfttest.Web(false, hashmode.Range(0, 15), hashmode.Set{}, hashmode.Set{})
	service.Address = at.Addr()
	service.Ports = []spec.Port{{Protocol: spec.TCP, Number: at.Port()}}
	byService, err := f.table.Reset([]spec.Service{service}, map[string]hashmode.Set{service.Name: hashmode.Range(0, 15)})
	ended := byService[service.Name]
	if errors.Is(err, errors.ErrUnsupported) && errors.Is(f.table.CanReset(), errors.ErrUnsupported) {
		t.Skip(err)
	}
	if err != nil || ended < each {
		t.Fatalf("%d of %d are reset: %v", ended, each, err)
	}
	for _, client := range idle {
		require.NoError(t, client.SetReadDeadline(time.Now().Add(time.Minute)))
		_, err := client.Read(make([]byte, 1))
		require.ErrorIs(t, err, unix.ECONNRESET, "a client gets no reset")
	}
}

func TestOneResetEndsAndCountsTheConnectionsOfSeveralServices(t *testing.T) {
	f := newTableFixture(t)
	var services []spec.Service
	for i, name := range []string{"one", "two", "spared"} {
		at := netip.AddrPortFrom(nfttest.NodeAddr(false), uint16(8001+i))
		s := nfttest.Web(false, hashmode.Range(0, 15), hashmode.Set{}, hashmode.Set{})
		s.Name, s.Address, s.Ports = name, at.Addr(), []spec.Port{{Protocol: spec.TCP, Number: at.Port()}}
		services = append(services, s)
		var listener net.Listener
		var err error
		f.Node.Do(func() { listener, err = net.Listen("tcp", at.String()) })
		require.NoError(t, err)
		defer listener.Close()
		for range i + 1 {
			var client net.Conn
			f.Client.Do(func() { client, err = net.Dial("tcp", at.String()) })
			require.NoError(t, err)
			defer client.Close()
			server, err := listener.Accept()
			require.NoError(t, err)
			defer server.Close()
		}
	}
	ended, err := f.table.Reset(services, map[string]hashmode.Set{"one": hashmode.Range(0, 15), "two": hashmode.Range(0, 15)})
	if errors.Is(err, errors.ErrUnsupported) && errors.Is(f.table.CanReset(), errors.ErrUnsupported) {
		t.Skip(err)
	}
	if want := map[string]int{"one": 1, "two": 2}; err != nil || !maps.Equal(ended, want) {
		t.Errorf("ended %v, want %v: %v", ended, want, err)
	}
	open, err := f.table.sockets(sockets.Open)
	if err != nil || len(open) != 3 {
		t.Errorf("%d connections of the third service are left: %v", len(open), err)
	}
}

func TestARefusedDeletionStopsNoOther(t *testing.T) {
	f := newTableFixture(t)
	server := netip.AddrPortFrom(nfttest.NodeAddr(false), 80)
	flows := []spec.Flow{{Protocol: spec.TCP, Server: server}} // it has no client, so the kernel refuses it
	for range 2 * batchSize {
		client := netip.MustParseAddrPort(f.connect(false).LocalAddr().String())
		flows = append(flows, spec.Flow{Protocol: spec.TCP, Client: client, Server: server})
	}
	deleted := time.Now()
	err := f.table.Remove(flows)
	left, _ := f.entries()
	// A late segment makes a new entry.
	left = slices.DeleteFunc(left, func(e entry) bool { return e.original.server != server || e.began.After(deleted) })
	if err == nil || len(left) > 0 {
		t.Errorf("%d entries are left: %v", len(left), err)
	}
}
