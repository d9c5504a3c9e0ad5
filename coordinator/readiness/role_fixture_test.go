package readiness

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/protocol"
	"earshot/coordinator/readiness/health"
	"earshot/raftstore/cluster"
)

const (
	tenure     = 5
	passesSeen = 3
)

// roleFixture is node a of two. b has the service db, whose role the database decides. The test plays the file's check, and
// the checks of the port are real.
type roleFixture struct {
	*Node
	t       *testing.T
	state   *cluster.State
	db      cluster.Service
	results fakeHealth
	socket  int // of the server
}

// fakeHealth has the verdicts that the test sets.
type fakeHealth map[string]health.Verdict

func (fakeHealth) Run(context.Context, func()) error     { return nil }
func (h fakeHealth) Verdicts() map[string]health.Verdict { return h }

func (fakeHealth) Measure() map[string]health.Measured {
	return map[string]health.Measured{"db": {Passes: passesSeen}}
}

// given are the changes to a roleFixture before its node runs.
type given []func(*roleFixture)

// then runs a subtest with a fake clock.
func (all given) then(t *testing.T, name string, test func(*testing.T, *roleFixture)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h := coordtest.NewHistory(t)
			h.Join("a", 1)
			h.Join("b", 1)
			f := &roleFixture{t: t, state: h.State, results: fakeHealth{}}
			f.db.Definition = cluster.Definition{
				Name: "db", Address: netip.MustParsePrefix("127.0.0.1/8"), Active: cluster.ActiveOne, RoleBy: cluster.RoleByDatabase,
			}
			ownedBy("b")(f)
			f.Node = New(Config{
				Node: "a", Store: coordtest.NewStore(h), Lease: idleLease{}, Health: f.results,
				Leased: func() bool { return true }, Log: slog.New(slog.DiscardHandler),
			})
			for _, change := range all {
				change(f)
			}
			f.state.Services["db"] = f.db
			f.NotReady() // finds the service
			go func() { _ = f.Run(t.Context()) }()
			awaitChecks()
			test(t, f)
		})
	})
}

// idleLease ignores requests for a renewal.
type idleLease struct{}

func (idleLease) RenewNow() {}

func awaitChecks() {
	time.Sleep(2500 * time.Millisecond)
	synctest.Wait()
}

func ownedBy(node string) func(*roleFixture) {
	return func(f *roleFixture) { f.db.Map = coordtest.MapOf(cluster.Slot{Owner: node, MovedAt: tenure}) }
}

func roleBy(who string) func(*roleFixture) { return func(f *roleFixture) { f.db.RoleBy = who } }

func logged(node, reason string) func(*roleFixture) {
	return func(f *roleFixture) {
		n := f.state.Nodes[node]
		n.NotReady = map[string]string{"db": reason}
		f.state.Nodes[node] = n
	}
}

func passes(f *roleFixture)    { f.results["db"] = health.Verdict{State: health.Passing} }
func unchecked(f *roleFixture) { f.results["db"] = health.Verdict{} }
func refused(f *roleFixture) {
	f.results["db"] = health.Verdict{State: health.Failing, Reason: "refused"}
}
func answers503(f *roleFixture) {
	f.results["db"] = health.Verdict{State: health.Failing, Reason: "status 503", Alive: true}
}
func replica(f *roleFixture) {
	f.results["db"] = health.Verdict{State: health.Failing, Alive: true, Replica: true}
}
func localCheck(f *roleFixture) { f.db.LocalCheck = true }
func barred(f *roleFixture)     { f.db.Barred = []string{"a"} }
func allActive(f *roleFixture)  { f.db.Active = "" }
func follower(f *roleFixture)   { f.db.Follows = "other" }
func elsewhere(f *roleFixture)  { f.db.Nodes = []string{"b"} }
func byHook(f *roleFixture)     { f.db.RoleBy = cluster.RoleByHook }
func hasHook(f *roleFixture)    { f.SetHook(true) }
func started(f *roleFixture)    { f.SetStarted("db", true) }

// portClosed holds the service's port, so that no other program can listen there.
func portClosed(f *roleFixture) { f.bind(netip.IPv4Unspecified()) }

func portOpen(f *roleFixture) {
	portClosed(f)
	f.listen()
}

// overloaded has the server hold one client, while another one waits.
func overloaded(f *roleFixture) {
	listener, err := net.Listen("tcp4", ":0")
	require.NoError(f.t, err)
	f.t.Cleanup(func() { listener.Close() })
	port := listener.Addr().(*net.TCPAddr).Port
	f.db.Ports = []string{fmt.Sprint("tcp/", port)}
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}} // an interface's address is no client
	for range 2 {
		client, err := dialer.Dial("tcp", fmt.Sprint("127.0.0.1:", port))
		require.NoError(f.t, err)
		f.t.Cleanup(func() { client.Close() })
	}
	held, err := listener.Accept()
	require.NoError(f.t, err)
	f.t.Cleanup(func() { held.Close() })
}

// inContainer has a server accept connections that the check socket does not see: that ignores loopback.
func inContainer(f *roleFixture) {
	f.bind(f.db.Address.Addr())
	f.listen()
}

func (f *roleFixture) bind(address netip.Addr) {
	socket, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC|syscall.SOCK_NONBLOCK, 0)
	require.NoError(f.t, err)
	f.t.Cleanup(func() { _ = syscall.Close(socket) })
	require.NoError(f.t, syscall.Bind(socket, &syscall.SockaddrInet4{Addr: address.As4()}))
	bound, err := syscall.Getsockname(socket)
	require.NoError(f.t, err)
	f.socket = socket
	f.db.Ports = []string{fmt.Sprint("tcp/", bound.(*syscall.SockaddrInet4).Port)}
}

// listen polls, because a blocked accept would stop the fake clock.
func (f *roleFixture) listen() {
	require.NoError(f.t, syscall.Listen(f.socket, 64))
	go func() {
		for protocol.Pause(f.t.Context(), 10*time.Millisecond) {
			if conn, _, err := syscall.Accept(f.socket); err == nil {
				_ = syscall.Close(conn)
			}
		}
	}()
}

// assertWarning checks that there is one warning with this code and these words, or none without a code.
func (f *roleFixture) assertWarning(code, words string) {
	f.t.Helper()
	all := f.Warnings()
	if len(all) == 0 && code == "" {
		return
	}
	if len(all) != 1 || all[0].Code != code || !strings.Contains(all[0].Text, words) {
		f.t.Errorf("warnings %+v, want %q with %q", all, code, words)
	}
}
