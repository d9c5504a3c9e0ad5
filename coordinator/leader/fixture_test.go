package leader

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

const (
	fixtureLease = 300 * time.Millisecond
	fixtureWait  = fixtureLease + fixtureLease/50 // from a request to the node's death
	fixtureTerm  = coordtest.Term
)

// leaderFixture is the leader a of nodes a and b, just elected. The test plays its store, its node and the voters.
type leaderFixture struct {
	*Leader
	t       *testing.T
	history *coordtest.History
	raft    *fakeStore
	parts   fakeParts
	// answer may change a voter's confirmation, or refuse it.
	answer func(voter string, a *protocol.ProbeAnswer) error

	mu     sync.Mutex
	probes []protocol.Probe
}

// fakeStore has the voters that the test names, and can lose commands.
type fakeStore struct {
	*coordtest.Store
	voters   string // one letter each
	copiedAt time.Time
	lost     bool // commands time out, and are never committed
}

func (s *fakeStore) Propose(ctx context.Context, c cluster.Command) (uint64, error) {
	if s.lost {
		return 0, cluster.ErrOutcomeUnknown
	}
	return s.Store.Propose(ctx, c)
}

func (s *fakeStore) Digest() cluster.Digest { return cluster.Digest{Index: s.State().Index} }

func (s *fakeStore) Copied(uint64) bool { return !time.Now().Before(s.copiedAt) }

func (s *fakeStore) Servers() (all []cluster.Server) {
	for _, name := range s.voters {
		all = append(all, cluster.Server{ID: "id-" + string(name), Addr: string(name), Voter: true})
	}
	return all
}

// fakeParts are the other parts of node a. They answer as the test says, and record calls.
type fakeParts struct {
	noopParts
	silent   bool
	claimant string
	cut      string        // the services, one after another
	steps    *atomic.Int64 // of the leader's loop
}

func (p *fakeParts) FollowLeader(cluster.Leadership, bool, int) { p.steps.Add(1) }

func (p *fakeParts) CutRole(service string) { p.cut += service }

func (p *fakeParts) HasLease() bool   { return !p.silent }
func (p *fakeParts) Claimant() string { return p.claimant }

// withLeader runs a subtest with a fake clock.
func withLeader(t *testing.T, name string, test func(*leaderFixture)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			f := &leaderFixture{t: t, history: coordtest.ShorterLease(t), parts: fakeParts{steps: &atomic.Int64{}}}
			f.raft = &fakeStore{Store: coordtest.NewLeader(f.history), voters: "a"}
			f.Leader = newLeaderAmong(t, fixtureLease, f.raft, f)
			f.node, f.term = &f.parts, fixtureTerm
			f.states.begin()
			f.leases.begin(fixtureTerm, time.Now(), time.Time{})
			f.leases.setReady(fixtureTerm)
			test(f)
		})
	})
}

func (f *leaderFixture) Call(_ context.Context, addr, path string, request, answer any) error {
	probe, a := request.(protocol.Probe), answer.(*protocol.ProbeAnswer)
	assert.Equal(f.t, protocol.PathProbe, path, "path")
	assert.Equal(f.t, "id-"+addr, probe.Voter, "the voter that a probe is meant for")
	assert.Equal(f.t, "a", probe.Leader, "the leader that it names")
	f.mu.Lock()
	f.probes = append(f.probes, probe)
	f.mu.Unlock()
	a.Term, a.Nonce = probe.Term, probe.Nonce
	if f.answer == nil {
		return nil
	}
	return f.answer(addr, a)
}

// slowVoter confirms after that time.
func slowVoter(takes time.Duration) func(string, *protocol.ProbeAnswer) error {
	return func(string, *protocol.ProbeAnswer) error {
		time.Sleep(takes)
		return nil
	}
}

func refuseProbe(string, *protocol.ProbeAnswer) error { return protocol.ErrNotLeader }

func (f *leaderFixture) b() cluster.Node { return f.history.State.Nodes["b"] }

// request is that of a node with the newest map.
func (f *leaderFixture) request(node string) protocol.Renewal {
	applied := protocol.Progress{Applied: f.history.State.Index}
	return protocol.Renewal{Node: node, ServerID: "id-" + node, Process: 1, Number: 1, Progress: applied}
}

// renew answers a request that the voters have confirmed.
func (f *leaderFixture) renew(r protocol.Renewal) error {
	_, err := f.grant(time.Now(), fixtureTerm, r)
	return err
}

// declaresB looks for deaths, and reports whether b's is among them.
func (f *leaderFixture) declaresB() bool {
	for _, d := range f.leases.declareDead(time.Now(), f.history.State) {
		if d.node == "b" {
			return true
		}
	}
	return false
}

// assertDeathAfter checks that b is declared dead when that time has passed, and no sooner.
func (f *leaderFixture) assertDeathAfter(wait time.Duration) {
	f.t.Helper()
	time.Sleep(wait - time.Millisecond)
	assert.False(f.t, f.declaresB(), "dead before its lease has ended")
	time.Sleep(2 * time.Millisecond)
	assert.True(f.t, f.declaresB(), "dead after that")
}
