package handoff

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/coordtest"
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
	return newNode("a", protocol.Timing{}, h, &coordtest.ModelKernel{}, &fakeDeps{}), h.State
}

func TestOneActiveNodeKnowsNoDrainO2O4(t *testing.T) {
	for name, c := range map[string]struct {
		slot     cluster.Slot
		notReady map[string]string
		open     bool
	}{
		"the owner":                          {slot: cluster.Slot{Owner: "a", MovedAt: 5}, open: true},
		"it fails its check":                 {slot: cluster.Slot{Owner: "a", MovedAt: 5}, notReady: map[string]string{"db": "read only"}, open: false},
		"the former owner has only released": {slot: cluster.Slot{Owner: "a", FormerOwners: []string{"b"}, MovedAt: 5}, open: false},
		"the next owner lacks the map":       {slot: cluster.Slot{Owner: "b", FormerOwners: []string{"a"}, MovedAt: 8}, open: true},
	} {
		_, st := oneActive(t, c.slot)
		st.Nodes["a"] = cluster.Node{Name: "a", NotReady: c.notReady}
		opened := openBuckets{index: 5, hadLease: true, open: bucketSets{"db": hashmode.Range(0, 0)}}
		rs := desired(st, "a", localFacts{progress: coordtest.Released("b", 5), opened: opened})
		assert.Equal(t, c.open, !setsOf(rs, spec.Service.Concerned)["db"].Empty(), name)
	}
}

func TestANodeThatStartsAloneGoesByItsClaimsStateO12(t *testing.T) {
	withNode(t, "an entry is not committed", func(f *nodeFixture) {
		f.defineDB("a", survives)
		applied, logged := f.store.State(), *f.store.State()
		logged.Index++
		log := &growingLog{applied, applied}
		f.view = NewView(log)
		log.newest = &logged
		f.start()
		assert.True(f.t, f.shared.served() == applied, "no claim")
		f.claim(&logged)
		assert.True(f.t, f.shared.served() == &logged, "the claim's state counts")
	})
}

// growingLog is a store whose newest state may be ahead of the applied state.
type growingLog struct{ applied, newest *cluster.State }

func (l *growingLog) State() *cluster.State  { return l.applied }
func (l *growingLog) Newest() *cluster.State { return l.newest }
func (l *growingLog) LastCommand() uint64    { return l.newest.Index }

// fakeRoleHook is a hook that remembers whether it was last told to be active.
type fakeRoleHook struct{ active atomic.Bool }

func (*fakeRoleHook) HasRole() bool              { return true }
func (*fakeRoleHook) Limit(string) time.Duration { return time.Minute }

func (h *fakeRoleHook) Role(_ context.Context, _ string, active bool) bool {
	h.active.Store(active)
	return true
}

func TestAFenceReachesTheHookWithoutTheApplierQ7R3(t *testing.T) {
	withNode(t, "the kernel takes no map", func(f *nodeFixture) {
		hook := &fakeRoleHook{}
		f.hook = hook
		f.defineDB("a", func(d *cluster.Definition) { d.RoleBy = "" })
		f.start()
		assert.True(f.t, hook.active.Load(), "active before")
		f.kernel.set(func() { f.kernel.ApplyError = errors.ErrUnsupported })
		f.Fence(true)
		f.pass(moment)
		assert.False(f.t, hook.active.Load(), "active")
	})
}

func TestAClaimTakesARoleThroughItsStagesO11O12(t *testing.T) {
	withNode(t, "also where the kernel does not change", func(f *nodeFixture) {
		f.defineDB("b", survives)
		f.start()
		f.claim(f.store.State())
		assert.Equal(f.t, []string{"db"}, f.ClaimedRoles(), "claimed roles")
		assert.NoError(f.t, f.kernel.EndLease(), "the lease ends")
		f.pass(time.Second)
		f.CutRoles(time.Second)
		f.pass(moment)
		assert.Equal(f.t, "0", f.kernel.Service("db").Own.String(), "open after the cut")
	})
}

func TestARestartedAgentResetsNoRoleThatTheKernelHasOpenO2P11(t *testing.T) {
	withNode(t, "a map has opened it", func(f *nodeFixture) {
		f.defineDB("a")
		f.kernel.inherit(f.store.State().Index, "db", 0)
		f.start()
		assert.Equal(f.t, "0", f.kernel.Service("db").Own.String(), "open")
		f.kernel.set(func() { assert.Equal(f.t, 0, len(f.kernel.Resets), "resets") })
	})
}
