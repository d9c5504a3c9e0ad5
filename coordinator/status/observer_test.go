package status

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/event"
	"earshot/coordinator/leader"
	"earshot/coordinator/protocol"
	"earshot/raftstore"
	"earshot/raftstore/cluster"
)

// A share is gained when it is taken, not when it is given: the new owner waits
// for the release (rule P13).
func TestGainWaitsForTheRelease(t *testing.T) {
	h := coordtest.NewHistory(t)
	h.Join("a", 1)
	h.Join("b", 1)
	h.Define("web", 4)
	h.Must(cluster.Command{Pin: &cluster.Pin{Service: "web", Buckets: "0-3", Node: "a"}})
	h.Must(cluster.Command{Pin: &cluster.Pin{Service: "web", Buckets: "0-1", Node: "b"}})
	given := readMap(h.State, protocol.ProgressOfAll{}, byLeader)
	if share := given.services["web"].Shares["b"]; !share.Open.Empty() || !given.waiting {
		t.Errorf("b opens %s before a's release", share.Open)
	}
	taken := readMap(h.State, protocol.ProgressOfAll{"a": {Applied: h.State.Index, Released: h.State.Index}}, byLeader)
	if share := taken.services["web"].Shares["b"]; share.Open.String() != "0-1" || taken.waiting {
		t.Errorf("b opens %q after a's release, waiting %v", share.Open, taken.waiting)
	}
	if share := taken.services["web"].Shares["a"]; share.Open.String() != "2-3" || share.Drain.String() != "0-1" {
		t.Errorf("a opens %q and drains %q", share.Open, share.Drain)
	}
}

// slowNode has a lease, and takes long to be looked at.
type slowNode struct {
	takes time.Duration
	mu    sync.Mutex
	looks []time.Time // when they began
}

func (n *slowNode) looked() []time.Time {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.looks)
}

func (*slowNode) LeaseStatus(time.Time) (granted, answers bool, reason error) { return true, true, nil }

func (*slowNode) LastNode() string { return "" }

func (*slowNode) FailingClaimant() string { return "" }

func (*slowNode) HearsNobody() bool { return false }

func (*slowNode) Armed() bool { return true }

func (*slowNode) Hears(string) bool { return false }

func (*slowNode) HearsIdle(string) bool { return false }

func (*slowNode) Report() leader.NodeReport { return leader.NodeReport{} }

func (*slowNode) Flows() (protocol.FlowsAnswer, error) { return protocol.FlowsAnswer{}, nil }

func (*slowNode) ClaimsFor() (silent string, since time.Time) { return "", since }

func (n *slowNode) Repairs() uint64 {
	n.mu.Lock()
	n.looks = append(n.looks, time.Now())
	n.mu.Unlock()
	time.Sleep(n.takes)
	return uint64(len(n.looked()))
}

// idleStore is a store in which nothing happens.
type idleStore struct{ state *cluster.State }

func (s idleStore) State() *cluster.State { return s.state }

func (s idleStore) Newest() *cluster.State { return s.state }

func (idleStore) Changed() (<-chan struct{}, func()) { return nil, func() {} }

func (idleStore) Leadership() cluster.Leadership { return cluster.Leadership{} }

func (idleStore) Servers() []cluster.Server { return nil }

func (idleStore) Outlook(context.Context) raftstore.Outlook { return raftstore.Outlook{} }

// stateOnlyStore is a leader's store of which nothing but the state is read.
type stateOnlyStore struct {
	leader.Store
	state *cluster.State
}

func (s stateOnlyStore) State() *cluster.State { return s.state }

func (stateOnlyStore) Leadership() cluster.Leadership { return cluster.Leadership{} }

// observed runs an Observer of the node in a cluster where nothing happens, while f runs.
func observed(t *testing.T, node *slowNode, f func(lease time.Duration, renewed chan struct{})) {
	synctest.Test(t, func(t *testing.T) {
		h := coordtest.NewHistory(t)
		h.Join("a", 1)
		timing, err := protocol.NewTiming(300*time.Millisecond, 4*time.Millisecond, 0)
		require.NoError(t, err)
		log := slog.New(slog.DiscardHandler)
		renewed := make(chan struct{}, 1)
		o := NewObserver(Config{
			Name: "a", Timing: timing, Node: node, Store: idleStore{h.State}, Progress: protocol.NewProgressBoard(),
			Leader: leader.New(leader.Config{Name: "a", Timing: timing, Store: stateOnlyStore{state: h.State}, Log: log}), Events: &event.Hub{},
			Renewed: renewed, Log: log,
		})
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error)
		go func() { done <- o.Run(ctx) }()
		f(timing.Lease, renewed)
		cancel()
		assert.NoError(t, <-done)
	})
}

// A look that takes long, since the machine is busy, puts off the next one by
// no more than a lease: who goes and comes back is seen.
func TestAnObserverRestsForALeaseAtMost(t *testing.T) {
	node := &slowNode{takes: 200 * time.Millisecond}
	observed(t, node, func(time.Duration, chan struct{}) { time.Sleep(10 * time.Second) })
	// A look, a lease of rest, and up to a renewal's time until the next.
	assert.GreaterOrEqual(t, len(node.looked()), 15, "looks in 10 s")
}

// An idle agent wakes up for heartbeats. Whatever else it does from time to time, it does then.
func TestAnObserverLooksWhenTheLeaseIsRenewed(t *testing.T) {
	node := &slowNode{}
	var renewals []time.Time
	observed(t, node, func(lease time.Duration, renewed chan struct{}) {
		for range 100 {
			time.Sleep(lease / 7)
			renewals = append(renewals, time.Now())
			protocol.Signal(renewed)
		}
		synctest.Wait()
		looks := node.looked()
		for _, look := range looks {
			if !slices.Contains(renewals, look) {
				t.Errorf("a look %v after a renewal", look.Sub(renewals[0])%(lease/7))
			}
		}
		if most := 2 * int(time.Since(renewals[0])/lease); len(looks) < most/2 || len(looks) > most {
			t.Errorf("%d looks in %v", len(looks), time.Since(renewals[0]))
		}
		time.Sleep(lease)
		if len(node.looked()) == len(looks) {
			t.Error("no look when the renewals had ended: the lease may have run out")
		}
	})
}

func TestALogThatIsNotAppliedYetRemovesNothing(t *testing.T) {
	h := coordtest.NewHistory(t)
	h.Join("a", 1)
	h.Define("web", 4)
	log, store := slog.New(slog.DiscardHandler), &idleStore{h.State}
	o := NewObserver(Config{
		Name: "a", Node: &slowNode{}, Store: store, Progress: protocol.NewProgressBoard(), Log: log,
		Leader: leader.New(leader.Config{Name: "a", Store: stateOnlyStore{state: h.State}, Log: log}),
	})
	o.view(byClaim)
	store.state = cluster.NewState()
	if v := o.view(byLeader); len(v.Nodes) != 1 || len(v.Services) != 1 {
		t.Errorf("the view has the nodes %v and the services %v", v.Nodes, v.Services)
	}
}

func (*slowNode) Promised() (map[string]bool, bool) { return nil, false }
