package sockets

import (
	"io"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"earshot/internal/devtools/testenv"
)

func mustSucceed[T any](t *testing.T) func(T, error) T {
	return func(v T, err error) T {
		t.Helper()
		require.NoError(t, err)
		if c, closes := any(v).(io.Closer); closes {
			t.Cleanup(func() { c.Close() })
		}
		return v
	}
}

func portOf(a net.Addr) uint16 { return netip.MustParseAddrPort(a.String()).Port() }

func TestAKernelWithoutSockDiagListsTheSame(t *testing.T) {
	for _, address := range []string{"127.0.0.1:0", "[::1]:0", ":0"} {
		tcp, udp := mustSucceed[net.Listener](t)(net.Listen("tcp", address)), mustSucceed[net.PacketConn](t)(net.ListenPacket("udp", address))
		for network, at := range map[string]net.Addr{"tcp": tcp.Addr(), "udp": udp.LocalAddr()} {
			mustSucceed[int](t)(mustSucceed[net.Conn](t)(net.Dial(network, at.String())).Write([]byte("x")))
			var want []Listener
			testenv.Eventually(t, "a client in the queue", func() bool {
				want = mustSucceed[[]Listener](t)(Listeners(network, portOf(at)))
				return len(want) == 1 && want[0].Queued > 0
			})
			want[0].Cgroup = 0
			lacked := noDiag[network].Swap(true)
			got, err := Listeners(network, portOf(at))
			noDiag[network].Store(lacked)
			if err != nil || !slices.Equal(got, want) {
				t.Errorf("%s %v: /proc has %+v, %v, want %+v", network, at, got, err, want)
			}
		}
	}
}

// No kernel has sock_diag for this protocol, so it answers as one without udp_diag.
func TestAMissingModuleIsRecognized(t *testing.T) {
	err := ask(unix.SOCK_DIAG_BY_FAMILY, unix.NLM_F_DUMP, request(unix.AF_INET, 253, unconnected, ofPort(0)), func([]byte) {})
	if !Missing(err) {
		t.Error(err)
	}
}

func TestASocketOfAnotherInterfaceTakesNothing(t *testing.T) {
	bound := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) (err error) {
		_ = c.Control(func(fd uintptr) { err = unix.BindToDevice(int(fd), "lo") })
		return err
	}}
	ln, err := bound.Listen(t.Context(), "tcp4", ":0")
	if err != nil {
		t.Skip("cannot bind a socket to an interface:", err)
	}
	defer ln.Close()
	l := mustSucceed[[]Listener](t)(Listeners("tcp", portOf(ln.Addr())))[0]
	if !l.Takes(netip.MustParseAddr("127.0.0.1")) || l.Takes(netip.MustParseAddr("192.0.2.20")) {
		t.Errorf("%+v", l)
	}
}

func TestConnectionReportsUnansweredData(t *testing.T) {
	ln := mustSucceed[net.Listener](t)(net.Listen("tcp", ":0"))
	becomes := func(what string, is func(Connection) bool) {
		t.Helper()
		testenv.Eventually(t, what, func() (found bool) {
			err := Query{States: Open | TimeWait, Port: portOf(ln.Addr()), Data: true}.Each(func(c Connection) { found = found || is(c) })
			return mustSucceed[bool](t)(found, err)
		})
	}
	at := netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), portOf(ln.Addr()))
	client := mustSucceed[net.Conn](t)(net.Dial("tcp", at.String()))
	mustSucceed[int](t)(client.Write([]byte("x")))
	becomes("in the queue", func(c Connection) bool { return c.Local == at && !c.Held && c.Unread == 1 })
	server := mustSucceed[net.Conn](t)(ln.Accept())
	mustSucceed[int](t)(server.Read(make([]byte, 1)))
	becomes("unanswered", func(c Connection) bool { return c.Held && c.Unread == 0 && c.Data.Unanswered() })
	mustSucceed[int](t)(server.Write([]byte("y")))
	becomes("answered", func(c Connection) bool { return c.State == Established && !c.Data.Unanswered() })
	server.Close()
	mustSucceed[[]byte](t)(io.ReadAll(client))
	client.Close()
	becomes("ended", func(c Connection) bool { return c.State == TimeWait && c.Data.SinceOut < timeWaitLasts/2 })
}
