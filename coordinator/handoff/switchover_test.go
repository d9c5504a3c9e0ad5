package handoff

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/internal/view"
	"earshot/coordinator/protocol"
	"earshot/hashmode"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// oneActive returns node a of two, with the service db and its follower admin. The state has index 9.
func oneActive(t *testing.T, slot cluster.Slot) (*Node, *cluster.State) {
	h := coordtest.NewHistory(t)
	db := cluster.Service{Definition: coordtest.Definition("db", 1), Map: coordtest.MapOf(slot)}
	db.Active, h.State.Index = cluster.ActiveOne, 9
	admin := db
	admin.Name, admin.Follows = "admin", "db"
	h.State.Services = map[string]cluster.Service{"db": db, "admin": admin}
	h.State.Nodes = map[string]cluster.Node{"a": {Name: "a"}, "b": {Name: "b"}}
	return newNode("a", protocol.Timing{}, h, &coordtest.ModelKernel{}, &surroundings{}), h.State
}

func TestOneActiveNodeKnowsNoDrainO2O4(t *testing.T) {
	for name, c := range map[string]struct {
		slot     cluster.Slot
		notReady map[string]string
		open     bool
	}{
		"the owner":                          {cluster.Slot{Owner: "a", MovedAt: 5}, nil, true},
		"it fails its check":                 {cluster.Slot{Owner: "a", MovedAt: 5}, map[string]string{"db": "read only"}, false},
		"the former owner has only released": {cluster.Slot{Owner: "a", FormerOwners: []string{"b"}, MovedAt: 5}, nil, false},
		"the next owner lacks the map":       {cluster.Slot{Owner: "b", FormerOwners: []string{"a"}, MovedAt: 8}, nil, true},
	} {
		_, st := oneActive(t, c.slot)
		st.Nodes["a"] = cluster.Node{Name: "a", NotReady: c.notReady}
		opened := openBuckets{index: 5, hadLease: true, open: bucketSets{"db": hashmode.Range(0, 0)}}
		rs := desired(st, "a", localFacts{progress: coordtest.Released("b", 5), opened: opened})
		assert.Equal(t, c.open, !setsOf(rs, spec.Service.Heard)["db"].Empty(), name)
	}
}

func TestANodeThatStartsAloneGoesByItsClaimsStateO12(t *testing.T) {
	live(t, "an entry is not committed", func(s *liveScene) {
		s.defineDB("a", survives)
		applied, logged := s.store.State(), *s.store.State()
		logged.Index++
		log := &growingLog{applied, applied}
		s.view = view.New(log)
		log.newest = &logged
		s.start()
		assert.True(s.t, s.shared.served() == applied, "no claim")
		s.claim(&logged)
		assert.True(s.t, s.shared.served() == &logged, "the claim's state counts")
	})
}

type growingLog struct{ applied, newest *cluster.State }

func (l *growingLog) State() *cluster.State  { return l.applied }
func (l *growingLog) Newest() *cluster.State { return l.newest }
func (l *growingLog) LastCommand() uint64    { return l.newest.Index }

// lastRole is a hook that remembers whether it was last told to be active.
type lastRole struct{ active atomic.Bool }

func (*lastRole) HasRole() bool              { return true }
func (*lastRole) Limit(string) time.Duration { return time.Minute }

func (h *lastRole) Role(_ context.Context, _ string, active bool) bool {
	h.active.Store(active)
	return true
}

func TestAFenceReachesTheHookWithoutTheApplierQ7R3(t *testing.T) {
	live(t, "the kernel takes no map", func(s *liveScene) {
		hook := &lastRole{}
		s.hook = hook
		s.defineDB("a", func(d *cluster.Definition) { d.RoleBy = "" })
		s.start()
		assert.True(s.t, hook.active.Load(), "active before")
		s.kernel.set(func() { s.kernel.ApplyError = errors.ErrUnsupported })
		s.Fence(true)
		s.pass(moment)
		assert.False(s.t, hook.active.Load(), "active")
	})
}

func TestAClaimTakesARoleThroughItsStagesO11O12(t *testing.T) {
	live(t, "also where the kernel does not change", func(s *liveScene) {
		s.defineDB("b", survives)
		s.start()
		s.claim(s.store.State())
		assert.Equal(s.t, []string{"db"}, s.ClaimedRoles(), "claimed roles")
		assert.NoError(s.t, s.kernel.EndLease(), "the lease ends")
		s.pass(time.Second)
		s.CutRoles(time.Second)
		s.pass(moment)
		assert.Equal(s.t, "0", s.kernel.Service("db").Own.String(), "open after the cut")
	})
}

func TestARestartedAgentResetsNoRoleThatTheKernelHasOpenO2P11(t *testing.T) {
	live(t, "a map has opened it", func(s *liveScene) {
		s.defineDB("a")
		s.kernel.inherit(s.store.State().Index, "db", 0)
		s.start()
		assert.Equal(s.t, "0", s.kernel.Service("db").Own.String(), "open")
		s.kernel.set(func() { assert.Equal(s.t, 0, len(s.kernel.Resets), "resets") })
	})
}
