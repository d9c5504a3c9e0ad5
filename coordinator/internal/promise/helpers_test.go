package promise

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/lease"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

const (
	testLease = 300 * time.Millisecond
	held      = 270 * time.Millisecond // the lease without its margin
)

// A site is the Exchange and the lease of node a. The test plays its store, its kernel and its peers.
// Nodes a to e joined at index 5, the log ends at 9, and a, b and c vote.
type site struct {
	*Exchange
	t      *testing.T
	state  *cluster.State
	store  fakeStore
	kernel fakeKernel
	timer  coordtest.ModelKernel // keeps the lease

	claims bool
}

type fakeStore struct {
	Store
	state   *cluster.State
	voters  string // one letter each
	refuses bool
	given   []cluster.Node
}

func (s *fakeStore) State() *cluster.State  { return s.state }
func (s *fakeStore) Newest() *cluster.State { return s.state }
func (s *fakeStore) ServerID() string       { return "a" }
func (s *fakeStore) LastChange() uint64     { return 9 }

func (s *fakeStore) Servers() (all []cluster.Server) {
	for _, name := range s.voters {
		all = append(all, cluster.Server{ID: string(name), Voter: true})
	}
	return all
}

func (s *fakeStore) Promise(n cluster.Node, voters uint64) bool {
	if s.refuses || voters != cluster.VotersSum(s.Servers()) {
		return false
	}
	s.given = append(s.given, n)
	return true
}

type fakeKernel struct {
	Kernel
	applied      uint64
	slow, fenced bool
}

func (k *fakeKernel) Applied() uint64 { return k.applied }

func (k *fakeKernel) Fence(on bool) bool {
	k.fenced = on
	return !k.slow
}

type fakeNode struct{ lease.Node }

func (fakeNode) MayBegin() bool { return true }
func (fakeNode) Announce()      {}

// onSite runs a subtest with a new site and a fake clock.
func onSite(t *testing.T, name string, test func(*site)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { test(newSite(t)) })
	})
}

func newSite(t *testing.T) *site {
	s := &site{t: t, state: cluster.NewState(), kernel: fakeKernel{applied: 9}}
	s.state.Index, s.state.Epoch = 9, 4
	for _, name := range []string{"a", "b", "c", "d", "e"} {
		s.state.Nodes[name] = cluster.Node{Name: name, ServerID: name, Changed: 5, Lease: testLease}
	}
	s.store = fakeStore{state: s.state, voters: "abc"}
	s.timer.HasIndex = true
	timing, err := protocol.NewTiming(testLease, time.Millisecond, 0)
	s.want("error", err, nil)
	log := slog.New(slog.DiscardHandler)
	s.Exchange = New(Config{
		Node: "a", Timing: timing, Store: &s.store, Kernel: &s.kernel, Log: log,
		Lease:   lease.NewHolder(timing, &s.timer, nil, fakeNode{}, protocol.NewProgressBoard(), log),
		Address: func() string { return "" }, Progress: protocol.NewProgressBoard(),
		Claims: func() bool { return s.claims },
		Faulty: func() bool { return false },
	})
	return s
}

func (s *site) want(what string, got, want any) {
	s.t.Helper()
	if got != want {
		s.t.Errorf("%s: %v, want %v", what, got, want)
	}
}

// inheritLease gives the node the rest of a leader's lease, as at the start of its agent.
func (s *site) inheritLease(left time.Duration) {
	s.timer.LeaseEnd = time.Now().Add(left)
	ended, cancel := context.WithCancel(s.t.Context())
	cancel()
	s.want("error", s.Lease.Run(ended), nil)
}

// serveForAWhile lets this process have a lease, which then ends.
func (s *site) serveForAWhile() {
	s.want("error", s.Lease.TakePromised(time.Now()), nil)
	time.Sleep(testLease)
}

func (s *site) leaseLeft() time.Duration { return max(time.Until(s.timer.LeaseEnd), 0) }

// request returns the number of a new request, or 0 if the node makes none.
func (s *site) request() uint64 {
	h := header{Lease: testLease, Epoch: s.state.Epoch}
	s.ask(&h)
	return h.Request
}

// answer brings the promises of some servers, whose state has that epoch.
func (s *site) answer(request uint64, servers string, epoch uint64) {
	for _, name := range servers {
		s.Hear(string(name), message{header{Epoch: epoch}, []uint64{request}}.encode()[0])
	}
}
