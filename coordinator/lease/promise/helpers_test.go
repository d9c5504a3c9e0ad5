package promise

import (
	"context"
	"log/slog"
	"maps"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/lease"
	"earshot/coordinator/protocol"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

const (
	ms        = time.Millisecond
	testLease = 300 * time.Millisecond
	held      = 270 * time.Millisecond // the lease without its margin
)

// exchangeFixture is the Exchange and the lease of node a. The test plays its store, its kernel and its peers.
// Nodes a to e joined at index 5, the log ends at 9, and a, b and c vote.
type exchangeFixture struct {
	*Exchange
	t      *testing.T
	state  *cluster.State
	store  fakeStore
	kernel fakeKernel
	wire   fakeWire
	timer  coordtest.ModelKernel // keeps the lease
	log    strings.Builder

	// records is held by want, and by each fake that writes a record. So a test may read these while Run sleeps.
	records sync.Mutex
	claims  bool
	listens []spec.Address
}

// A fakeStore has a log that may be ahead of its state.
type fakeStore struct {
	fixture       *exchangeFixture
	state, newest *cluster.State
	voters        string // one letter each
	refuses       bool
	given         []cluster.Node
	caughtUp      map[logPosition]bool
}

type logPosition struct{ index, term uint64 }

func (s *fakeStore) State() *cluster.State         { return s.state }
func (s *fakeStore) Newest() *cluster.State        { return s.newest }
func (s *fakeStore) ServerID() string              { return "a" }
func (s *fakeStore) LastChange() uint64            { return 9 }
func (s *fakeStore) Applied() (index, term uint64) { return 9, 2 }

func (s *fakeStore) CatchUp(index, term uint64) {
	s.fixture.record(func() { s.caughtUp[logPosition{index, term}] = true })
}

// Servers also has one without a vote.
func (s *fakeStore) Servers() []cluster.Server {
	all := []cluster.Server{{ID: "f"}}
	for _, name := range s.voters {
		all = append(all, cluster.Server{ID: string(name), Voter: true})
	}
	return all
}

func (s *fakeStore) votersSum() uint64 { return cluster.VotersSum(cluster.Voters(s.Servers())) }

func (s *fakeStore) Promise(n cluster.Node, voters uint64) bool {
	if s.refuses || voters != s.votersSum() {
		return false
	}
	s.fixture.record(func() { s.given = append(s.given, n) })
	return true
}

// fakeKernel has the map that the test sets, and records what it is asked.
type fakeKernel struct {
	fixture      *exchangeFixture
	applied      uint64
	slow, fenced bool
	sought       []*cluster.State // the addresses of these
}

var virtualIPs = []spec.Address{{Addr: netip.MustParseAddr("192.0.2.20"), Interface: "eth0"}}

func (k *fakeKernel) Applied() uint64 { return k.applied }

func (k *fakeKernel) Addresses(st *cluster.State) []spec.Address {
	k.fixture.record(func() { k.sought = append(k.sought, st) })
	return virtualIPs
}

func (k *fakeKernel) Fence(on bool) bool {
	k.fixture.record(func() { k.fenced = on })
	return !k.slow
}

// A fakeWire keeps what is sent. The next Poll brings the promises for it.
type fakeWire struct {
	fixture *exchangeFixture

	mu        sync.Mutex
	promisers string // one letter each
	open      []uint64
	sent      []sentBeacon
	polls     int
}

type sentBeacon struct {
	message
	to []spec.Address
	at time.Time
}

func (w *fakeWire) SendPromises(to []spec.Address, data []byte) {
	m, ok := decode(data)
	w.fixture.assertEqual(true, ok, "the message can be read")
	w.mu.Lock()
	defer w.mu.Unlock()
	w.sent = append(w.sent, sentBeacon{m, to, time.Now()})
	w.open = append(w.open, m.Request)
}

func (w *fakeWire) Poll() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.fixture.record(func() { w.polls++ })
	for _, request := range w.open {
		w.fixture.answer(request, w.promisers, 4)
	}
	w.open = nil
}

func (w *fakeWire) answeredBy(servers string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.promisers = servers
}

// take returns what was sent since the last call.
func (w *fakeWire) take() []sentBeacon {
	w.mu.Lock()
	defer w.mu.Unlock()
	sent := w.sent
	w.sent, w.polls = nil, 0
	return sent
}

// fakeNode is the rest of the node, as far as the lease needs it.
type fakeNode struct{ lease.Node }

func (fakeNode) MayBegin() bool            { return true }
func (fakeNode) Announce()                 {}
func (fakeNode) Renewal() protocol.Renewal { return protocol.Renewal{Number: 1} }
func (fakeNode) Applied() uint64           { return 9 }
func (fakeNode) Changed() uint64           { return 5 }
func (fakeNode) HasMap() bool              { return false }
func (fakeNode) Restarting() bool          { return false }

// noLeader grants no lease.
type noLeader struct{}

func (noLeader) Renew(context.Context, protocol.Renewal) (protocol.Grant, error) {
	return protocol.Grant{}, protocol.ErrNotLeader
}

// withExchange runs a subtest with a new fixture and a fake clock.
func withExchange(t *testing.T, name string, test func(*exchangeFixture)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { test(newExchangeFixture(t)) })
	})
}

func newExchangeFixture(t *testing.T) *exchangeFixture {
	f := &exchangeFixture{t: t, state: cluster.NewState(), kernel: fakeKernel{applied: 9}}
	f.state.Index, f.state.Epoch = 9, 4
	for _, name := range []string{"a", "b", "c", "d", "e"} {
		f.state.Nodes[name] = cluster.Node{Name: name, ServerID: name, Changed: 5, Lease: testLease}
	}
	f.store = fakeStore{state: f.state, newest: f.state, voters: "abc", caughtUp: map[logPosition]bool{}}
	f.store.fixture, f.kernel.fixture, f.wire.fixture = f, f, f
	f.timer.HasIndex = true
	timing, err := protocol.NewTiming(testLease, time.Millisecond, 0)
	f.assertEqual(nil, err, "error")
	log := slog.New(slog.NewTextHandler(f, nil))
	f.Exchange = New(Config{
		Node: "a", Timing: timing, Store: &f.store, Kernel: &f.kernel, Wire: &f.wire, Log: log,
		Lease:   lease.New(lease.Config{Timing: timing, Kernel: &f.timer, Leader: noLeader{}, Node: fakeNode{}, Progress: protocol.NewProgressBoard(), Log: log}),
		Address: func() string { return "" }, Progress: protocol.NewProgressBoard(),
		Claims: func() bool { return f.claims },
		Faulty: func() bool { return false },
		Listen: func(at []spec.Address) { f.record(func() { f.listens = at }) },
	})
	return f
}

func (f *exchangeFixture) record(write func()) {
	f.records.Lock()
	defer f.records.Unlock()
	write()
}

// Write takes a line of the log.
func (f *exchangeFixture) Write(line []byte) (n int, err error) {
	f.record(func() { n, err = f.log.Write(line) })
	return n, err
}

// assertEqual compares under the lock of the records.
func (f *exchangeFixture) assertEqual(want, got any, what string) {
	f.t.Helper()
	f.records.Lock()
	defer f.records.Unlock()
	assert.Equal(f.t, want, got, what)
}

// survive adds a service that needs no quorum. From then on, the newest state is a copy.
func (f *exchangeFixture) survive() {
	f.state.Services["web"] = cluster.Service{QuorumLoss: cluster.QuorumLossSurvive}
	f.store.newest = new(*f.state)
	f.store.newest.Nodes = maps.Clone(f.state.Nodes)
}

// start runs the Exchange until the test ends, or until stop is called.
func (f *exchangeFixture) start() (stop func()) {
	ctx, cancel := context.WithCancel(f.t.Context())
	done := make(chan error)
	go func() { done <- f.Run(ctx) }()
	stop = sync.OnceFunc(func() {
		cancel()
		f.assertEqual(nil, <-done, "error of Run")
	})
	f.t.Cleanup(stop)
	synctest.Wait()
	return stop
}

func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// hear brings a message of a server.
func (f *exchangeFixture) hear(server string, h header) {
	f.Hear(server, message{header: h}.encode()[0])
	synctest.Wait()
}

// inheritLease gives the node the rest of a leader's lease, as at the start of its agent.
func (f *exchangeFixture) inheritLease(left time.Duration) {
	f.timer.LeaseEnd = time.Now().Add(left)
	ended, cancel := context.WithCancel(f.t.Context())
	cancel()
	f.assertEqual(nil, f.Lease.Run(ended), "error")
}

// serveForAWhile lets this process have a lease, which then ends.
func (f *exchangeFixture) serveForAWhile() {
	f.assertEqual(nil, f.Lease.TakePromised(time.Now()), "error")
	time.Sleep(testLease)
}

func (f *exchangeFixture) leaseLeft() time.Duration { return max(time.Until(f.timer.LeaseEnd), 0) }

// request returns the number of a new request, or 0 if the node makes none.
func (f *exchangeFixture) request() uint64 {
	h := header{Lease: testLease, Epoch: f.state.Epoch}
	f.ask(&h)
	return h.Request
}

// answer brings the promises of some servers, whose state has that epoch.
func (f *exchangeFixture) answer(request uint64, servers string, epoch uint64) {
	for _, name := range servers {
		f.Hear(string(name), message{header{Epoch: epoch}, []uint64{request}}.encode()[0])
	}
}
