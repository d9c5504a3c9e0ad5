package nft

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/hashmode"
	"earshot/internal/devtools/testenv"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// accepted connects the client to port 80 of the virtual IP, and returns both ends. The server is in a namespace.
func (f *planeFixture) accepted(in *nfttest.Namespace, v6 bool) (client, server net.Conn) {
	f.T.Helper()
	var l net.Listener
	in.Do(func() {
		var err error
		l, err = net.Listen("tcp", ":80")
		require.NoError(f.T, err)
	})
	defer l.Close()
	client = f.dial("tcp", netip.AddrPortFrom(nfttest.SharedIP(v6), 80).String())
	server, err := l.Accept()
	require.NoError(f.T, err)
	f.T.Cleanup(func() { server.Close() })
	return client, server
}

// A connection is busy from a request until its answer has arrived, and for the quiet time after that.
func TestBusyConnections(t *testing.T) {
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		f := newPlaneFixture(t)
		p := f.plane()
		s := nfttest.Web(v6, all16(), hashmode.Set{}, hashmode.Set{})
		leased(t, p, 1, s)
		busy := func(quiet time.Duration) int {
			t.Helper()
			all, err := p.BusyConnections([]spec.Service{s}, quiet)
			require.NoError(t, err)
			return all[s.Name]
		}
		is := func(what string, want int) {
			t.Helper()
			if got := busy(0); got != want {
				t.Fatalf("%s: %d are busy, want %d", what, got, want)
			}
		}
		// The kernel has the times in ticks, so the next step must come in a later one.
		quiet := func(what string) {
			nfttest.Eventually(t, what, func() bool { return busy(30*time.Millisecond) == 0 })
		}
		send := func(from, to net.Conn) {
			t.Helper()
			_, err := from.Write([]byte("x"))
			require.NoError(t, err)
			_, err = io.ReadFull(to, make([]byte, 1))
			require.NoError(t, err)
		}
		client, server := f.accepted(f.Node, v6)
		is("before any request", 0)
		send(client, server)
		is("the server works on the first request", 1)
		send(server, client)
		quiet("it is answered")
		require.Equal(t, 1, busy(10*time.Minute), "not busy within the quiet time")
		send(client, server)
		is("the server works on the second request", 1)

		require.NoError(t, server.SetWriteDeadline(time.Now().Add(200*time.Millisecond)))
		_, _ = server.Write(make([]byte, 16<<20)) // until all buffers are full
		server.Close()
		is("the server has closed, and the client has not read all", 1)
		_, err := io.Copy(io.Discard, client)
		require.NoError(t, err)
		quiet("the download is complete")
	})
}

// A connection with a request under way stays, and so does any in another bucket.
func TestOnlyIdleConnectionsAreResetP42(t *testing.T) {
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		f := newPlaneFixture(t)
		p := f.plane()
		s := nfttest.Web(v6, all16(), hashmode.Set{}, hashmode.Set{})
		leased(t, p, 1, s)
		reset := func(buckets hashmode.Set, quiet time.Duration) int {
			ended, err := p.ResetIdleFlows([]spec.Service{s}, map[string]hashmode.Set{s.Name: buckets}, quiet)
			require.NoError(t, err)
			return ended[s.Name]
		}
		idle, _ := f.accepted(f.Node, v6)
		asking, server := f.accepted(f.Node, v6)
		_, err := asking.Write([]byte("?"))
		require.NoError(t, err)
		_, err = io.ReadFull(server, make([]byte, 1))
		require.NoError(t, err)
		require.Zero(t, reset(all16(), time.Hour), "within the quiet time")
		require.Zero(t, reset(hashmode.Set{}, 0), "in no bucket")
		require.Equal(t, 1, reset(all16(), 0))
		require.NoError(t, idle.SetDeadline(time.Now().Add(5*time.Second)))
		_, err = idle.Read(make([]byte, 1))
		require.ErrorIs(t, err, syscall.ECONNRESET)
		_, err = server.Write([]byte("!"))
		require.NoError(t, err)
		_, err = io.ReadFull(asking, make([]byte, 1))
		require.NoError(t, err)
	})
}

// The sockets of a container cannot be seen, so its open connections count.
func TestConnectionsOfAContainerAreBusy(t *testing.T) {
	t.Parallel()
	testenv.Tool(t, "nft")
	f := newPlaneFixture(t)
	p := f.plane()
	s := nfttest.Web(false, all16(), hashmode.Set{}, hashmode.Set{})
	leased(t, p, 1, s)
	container := f.container(false)
	f.route()
	require.NoError(t, f.firewall(`table ip others {
		chain published {
			type nat hook prerouting priority -100
			tcp dport 80 dnat to 172.17.0.2
		}
	}`))
	client, server := f.accepted(container, false)
	becomes := func(want int) {
		nfttest.Eventually(t, fmt.Sprint(want, " are busy"), func() bool {
			busy, err := p.BusyConnections([]spec.Service{s}, 0)
			require.NoError(t, err)
			return busy[s.Name] == want
		})
	}
	becomes(1)
	client.Close()
	server.Close()
	becomes(0)
}

// The list has each flow as the packet queue names it, so that another node can look it up.
func TestOtherFlowsAreNamedAsQueuedPackets(t *testing.T) {
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		f := newPlaneFixture(t)
		f.Serve()
		p := f.plane()
		s := nfttest.Web(v6, all16(), hashmode.Set{}, hashmode.Set{})
		leased(t, p, 1, s)
		client, other := nfttest.ClientOf(v6, s.Hash, 3, 0), nfttest.ClientOf(v6, s.Hash, 4, 0)
		o := f.Observer()
		f.Handshake(o, client)
		o.Passed(nfttest.UDPTo(other, 80))
		var want []spec.Flow
		for _, packet := range []nfttest.Packet{nfttest.UDPTo(client, 80), nfttest.Echo(client, s.Address, 77, 1)} {
			o.Passed(packet)
			want = append(want, packet.Flow())
		}
		got, err := p.OtherFlows([]spec.Service{s}, map[string]hashmode.Set{s.Name: hashmode.Range(3, 3)})
		require.NoError(t, err)
		slices.SortFunc(got, spec.Flow.Compare)
		if slices.SortFunc(want, spec.Flow.Compare); !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}
