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
	"earshot/coordinator/health"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

const (
	tenure     = 5
	passesSeen = 3
)

// A scene is node a of two. b has the service db, whose role the database decides. The test plays the file's check, and
// the checks of the port are real.
type scene struct {
	*Node
	t       *testing.T
	state   *cluster.State
	db      cluster.Service
	results results
	socket  int // of the server
}

type results map[string]health.Verdict

func (results) Run(context.Context, func()) error     { return nil }
func (r results) Verdicts() map[string]health.Verdict { return r }

func (results) Measure() map[string]health.Measured {
	return map[string]health.Measured{"db": {Passes: passesSeen}}
}

// given are the changes to a scene before its node runs.
type given []func(*scene)

// then runs a subtest with a fake clock.
func (all given) then(t *testing.T, name string, test func(*testing.T, *scene)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h := coordtest.NewHistory(t)
			h.Join("a", 1)
			h.Join("b", 1)
			s := &scene{t: t, state: h.State, results: results{}}
			s.db.Definition = cluster.Definition{
				Name: "db", Address: netip.MustParsePrefix("127.0.0.1/8"), Active: cluster.ActiveOne, RoleBy: cluster.RoleByDatabase,
			}
			ownedBy("b")(s)
			s.Node = New(Config{
				Node: "a", Store: coordtest.NewStore(h), Lease: idleLease{}, Health: s.results,
				Leased: func() bool { return true }, Log: slog.New(slog.DiscardHandler),
			})
			for _, change := range all {
				change(s)
			}
			s.state.Services["db"] = s.db
			s.NotReady() // finds the service
			go func() { _ = s.Run(t.Context()) }()
			awaitChecks()
			test(t, s)
		})
	})
}

type idleLease struct{}

func (idleLease) RenewNow() {}

func awaitChecks() {
	time.Sleep(2500 * time.Millisecond)
	synctest.Wait()
}

func ownedBy(node string) func(*scene) {
	return func(s *scene) { s.db.Map = coordtest.MapOf(cluster.Slot{Owner: node, MovedAt: tenure}) }
}

func roleBy(who string) func(*scene) { return func(s *scene) { s.db.RoleBy = who } }

func logged(node, reason string) func(*scene) {
	return func(s *scene) {
		n := s.state.Nodes[node]
		n.NotReady = map[string]string{"db": reason}
		s.state.Nodes[node] = n
	}
}

func passes(s *scene)    { s.results["db"] = health.Verdict{State: health.Passing} }
func unchecked(s *scene) { s.results["db"] = health.Verdict{} }
func refused(s *scene)   { s.results["db"] = health.Verdict{State: health.Failing, Reason: "refused"} }
func answers503(s *scene) {
	s.results["db"] = health.Verdict{State: health.Failing, Reason: "status 503", Alive: true}
}
func replica(s *scene) {
	s.results["db"] = health.Verdict{State: health.Failing, Alive: true, Replica: true}
}
func localCheck(s *scene) { s.db.LocalCheck = true }
func barred(s *scene)     { s.db.Barred = []string{"a"} }
func allActive(s *scene)  { s.db.Active = "" }
func follower(s *scene)   { s.db.Follows = "other" }
func elsewhere(s *scene)  { s.db.Nodes = []string{"b"} }
func byHook(s *scene)     { s.db.RoleBy = cluster.RoleByHook }
func hasHook(s *scene)    { s.SetHook(true) }
func started(s *scene)    { s.SetStarted("db", true) }

// portClosed holds the service's port, so that no other program can listen there.
func portClosed(s *scene) { s.bind(netip.IPv4Unspecified()) }

func portOpen(s *scene) {
	portClosed(s)
	s.listen()
}

// overloaded has the server hold one client, while another one waits.
func overloaded(s *scene) {
	listener, err := net.Listen("tcp4", ":0")
	require.NoError(s.t, err)
	s.t.Cleanup(func() { listener.Close() })
	port := listener.Addr().(*net.TCPAddr).Port
	s.db.Ports = []string{fmt.Sprint("tcp/", port)}
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}} // an interface's address is no client
	for range 2 {
		client, err := dialer.Dial("tcp", fmt.Sprint("127.0.0.1:", port))
		require.NoError(s.t, err)
		s.t.Cleanup(func() { client.Close() })
	}
	held, err := listener.Accept()
	require.NoError(s.t, err)
	s.t.Cleanup(func() { held.Close() })
}

// inContainer has a server accept connections that the check socket does not see: that ignores loopback.
func inContainer(s *scene) {
	s.bind(s.db.Address.Addr())
	s.listen()
}

func (s *scene) bind(address netip.Addr) {
	socket, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC|syscall.SOCK_NONBLOCK, 0)
	require.NoError(s.t, err)
	s.t.Cleanup(func() { _ = syscall.Close(socket) })
	require.NoError(s.t, syscall.Bind(socket, &syscall.SockaddrInet4{Addr: address.As4()}))
	bound, err := syscall.Getsockname(socket)
	require.NoError(s.t, err)
	s.socket = socket
	s.db.Ports = []string{fmt.Sprint("tcp/", bound.(*syscall.SockaddrInet4).Port)}
}

// listen polls, because a blocked accept would stop the fake clock.
func (s *scene) listen() {
	require.NoError(s.t, syscall.Listen(s.socket, 64))
	go func() {
		for protocol.Pause(s.t.Context(), 10*time.Millisecond) {
			if conn, _, err := syscall.Accept(s.socket); err == nil {
				_ = syscall.Close(conn)
			}
		}
	}()
}

// wantWarning checks that there is one warning with this code and these words, or none without a code.
func (s *scene) wantWarning(code, words string) {
	s.t.Helper()
	all := s.Warnings()
	if len(all) == 0 && code == "" {
		return
	}
	if len(all) != 1 || all[0].Code != code || !strings.Contains(all[0].Text, words) {
		s.t.Errorf("warnings %+v, want %q with %q", all, code, words)
	}
}
