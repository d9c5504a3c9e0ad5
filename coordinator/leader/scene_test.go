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
	sceneLease = 300 * time.Millisecond
	sceneWait  = sceneLease + sceneLease/50 // from a request to the node's death
	sceneTerm  = coordtest.Term
)

// A scene is the leader a of nodes a and b, just elected. The test plays its store, its node and the voters.
type scene struct {
	*Leader
	t       *testing.T
	history *coordtest.History
	raft    *sceneStore
	parts   sceneParts
	// answer may change a voter's confirmation, or refuse it.
	answer func(voter string, a *protocol.ProbeAnswer) error

	mu     sync.Mutex
	probes []protocol.Probe
}

type sceneStore struct {
	*coordtest.Store
	voters   string // one letter each
	copiedAt time.Time
	lost     bool // commands time out, and are never committed
}

func (s *sceneStore) Propose(ctx context.Context, c cluster.Command) (uint64, error) {
	if s.lost {
		return 0, cluster.ErrOutcomeUnknown
	}
	return s.Store.Propose(ctx, c)
}

func (s *sceneStore) Digest() cluster.Digest { return cluster.Digest{Index: s.State().Index} }

func (s *sceneStore) Copied(uint64) bool { return !time.Now().Before(s.copiedAt) }

func (s *sceneStore) Servers() (all []cluster.Server) {
	for _, name := range s.voters {
		all = append(all, cluster.Server{ID: "id-" + string(name), Addr: string(name), Voter: true})
	}
	return all
}

type sceneParts struct {
	otherParts
	silent   bool
	claimant string
	cut      string        // the services, one after another
	steps    *atomic.Int64 // of the leader's loop
}

func (p *sceneParts) FollowLeader(cluster.Leadership, bool, int) { p.steps.Add(1) }

func (p *sceneParts) CutRole(service string) { p.cut += service }

func (p *sceneParts) Answers() bool    { return !p.silent }
func (p *sceneParts) Claimant() string { return p.claimant }

// inScene runs a subtest with a fake clock.
func inScene(t *testing.T, name string, test func(*scene)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			s := &scene{t: t, history: coordtest.ShorterLease(t), parts: sceneParts{steps: &atomic.Int64{}}}
			s.raft = &sceneStore{Store: coordtest.NewLeader(s.history), voters: "a"}
			s.Leader = newLeaderAmong(t, sceneLease, s.raft, s)
			s.node, s.term = &s.parts, sceneTerm
			s.states.begin()
			s.leases.begin(sceneTerm, time.Now(), time.Time{})
			s.leases.setReady(sceneTerm)
			test(s)
		})
	})
}

func (s *scene) Call(_ context.Context, addr, path string, request, answer any) error {
	probe, a := request.(protocol.Probe), answer.(*protocol.ProbeAnswer)
	assert.Equal(s.t, protocol.PathProbe, path, "path")
	assert.Equal(s.t, "id-"+addr, probe.Voter, "the voter that a probe is meant for")
	assert.Equal(s.t, "a", probe.Leader, "the leader that it names")
	s.mu.Lock()
	s.probes = append(s.probes, probe)
	s.mu.Unlock()
	a.Term, a.Nonce = probe.Term, probe.Nonce
	if s.answer == nil {
		return nil
	}
	return s.answer(addr, a)
}

// slowVoter confirms after that time.
func slowVoter(takes time.Duration) func(string, *protocol.ProbeAnswer) error {
	return func(string, *protocol.ProbeAnswer) error {
		time.Sleep(takes)
		return nil
	}
}

func refuseProbe(string, *protocol.ProbeAnswer) error { return protocol.ErrNotLeader }

func (s *scene) b() cluster.Node { return s.history.State.Nodes["b"] }

// request is that of a node with the newest map.
func (s *scene) request(node string) protocol.Renewal {
	applied := protocol.Progress{Applied: s.history.State.Index}
	return protocol.Renewal{Node: node, ServerID: "id-" + node, Process: 1, Number: 1, Progress: applied}
}

// renew answers a request that the voters have confirmed.
func (s *scene) renew(r protocol.Renewal) error {
	_, err := s.grant(time.Now(), sceneTerm, r)
	return err
}

// declaresB looks for deaths, and reports whether b's is among them.
func (s *scene) declaresB() bool {
	for _, d := range s.leases.declareDead(time.Now(), s.history.State) {
		if d.node == "b" {
			return true
		}
	}
	return false
}

// wantDeathAfter checks that b is declared dead when that time has passed, and no sooner.
func (s *scene) wantDeathAfter(wait time.Duration) {
	s.t.Helper()
	time.Sleep(wait - time.Millisecond)
	assert.False(s.t, s.declaresB(), "dead before its lease has ended")
	time.Sleep(2 * time.Millisecond)
	assert.True(s.t, s.declaresB(), "dead after that")
}
