package switchover_test

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/handoff"
	"earshot/coordinator/handoff/switchover"
	"earshot/coordinator/protocol"
	"earshot/coordinator/readiness"
	"earshot/hashmode"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

const (
	// liveLease is long, so that no periodic look stands in for a missing wake-up.
	liveLease = 6 * time.Second
	// moment outlasts two barriers, and is shorter than any period.
	moment     = 50 * time.Millisecond
	startLimit = switchover.StartLimit
)

var serverPasses, serverDead, serverSick = switchover.ServerPasses, switchover.ServerDead, switchover.ServerSick

func survives(d *cluster.Definition) { d.QuorumLoss = cluster.QuorumLossSurvive }

// nodeFixture is node a, which runs with the real applier of package handoff, and has a lease.
// It has buckets 2-3 of web, and b has 0-1. The test plays the log,
// the kernel, the hook and b, which has each map at once and releases nothing.
type nodeFixture struct {
	cutOff atomic.Value // the time.Time of Config.CutOff
	*handoff.Node
	t        *testing.T
	store    *coordtest.Store
	kernel   *recordingKernel
	verdicts switchover.FixedVerdicts

	mu          sync.Mutex
	seen        map[observer][]string
	since       time.Time // the last look at the hook's runs
	hookFails   string    // for this role
	hookTakes   time.Duration
	peerStopped bool
}

// observer sees a part of what the node does.
type observer string

const (
	dbInKernel observer = "db in the kernel"
	hookRuns   observer = "the hook is told"
	drainsOver observer = "the leader is told the end of"
)

// withNode runs a subtest with a fake clock. The test calls start.
func withNode(t *testing.T, name string, test func(*nodeFixture)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h := coordtest.NewHistory(t)
			h.Join("a", 1)
			h.Join("b", 1)
			h.Define("web", 4)
			h.Pin("0-1", "b")
			h.Pin("2-3", "a")
			f := &nodeFixture{
				t: t, store: coordtest.NewStore(h), verdicts: switchover.FixedVerdicts{"db": serverPasses},
				seen: map[observer][]string{}, since: time.Now(),
			}
			f.kernel = &recordingKernel{ModelKernel: &coordtest.ModelKernel{LeaseEnd: time.Now().Add(time.Hour)}, fixture: f, db: "none"}
			test(f)
		})
	})
}

// start runs the node for a second.
func (f *nodeFixture) start() {
	timing, err := protocol.NewTiming(liveLease, time.Millisecond, time.Minute)
	assert.NoError(f.t, err, "timing")
	log, board := slog.New(slog.DiscardHandler), protocol.NewProgressBoard()
	board.Learn(protocol.ProgressOfAll{"b": {Applied: 1 << 30}})
	f.cutOff.Store(time.Time{})
	f.Node = handoff.New(handoff.Config{
		Node: "a", Timing: timing, Store: f.store, Kernel: f.kernel, Peers: f, Board: board, Lease: f, Leader: f, Log: log,
		Readiness: readiness.New(readiness.Config{Node: "a", Store: f.store, Lease: f, Health: f.verdicts, Log: log}),
		CutOff:    func(string) time.Time { return f.cutOff.Load().(time.Time) },
		RoleHook:  f, Newest: f.store.State,
	})
	ended := make(chan error)
	go func() { ended <- f.Run(f.t.Context(), func() {}) }()
	f.t.Cleanup(func() { assert.NoError(f.t, <-ended, "the node's end") })
	f.pass(time.Second)
}

// serve starts the node as the active one of db.
func (f *nodeFixture) serve(roleBy string) {
	f.defineDB("a", func(d *cluster.Definition) { d.RoleBy = roleBy })
	f.start()
	f.assertSeen(dbInKernel, "absent, reset, open")
	runs := f.news(hookRuns)
	if roleBy == "" { // such a hook may be told of the time of the reset, too
		runs = strings.TrimPrefix(runs, "standby 0s, ")
	}
	assert.Equal(f.t, "active 0s", runs, "the hook is told at first")
}

func (f *nodeFixture) pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// set changes what the neighbours do.
func (f *nodeFixture) set(change func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change()
}

func (f *nodeFixture) note(who observer, what string) {
	f.set(func() { f.seen[who] = append(f.seen[who], what) })
}

// news is what an observer has seen since the last call.
func (f *nodeFixture) news(who observer) string {
	f.mu.Lock()
	defer f.mu.Unlock()
	all := strings.Join(f.seen[who], ", ")
	delete(f.seen, who)
	if who == hookRuns {
		f.since = time.Now()
	}
	return all
}

func (f *nodeFixture) assertSeen(who observer, want string) {
	f.t.Helper()
	assert.Equal(f.t, want, f.news(who), string(who))
}

// commit makes the next state.
func (f *nodeFixture) commit(change func(*cluster.State)) {
	f.store.Change(func() {
		st := *f.store.History.State
		st.Index, st.Epoch = st.Index+1, st.Index+1
		st.Nodes, st.Services = maps.Clone(st.Nodes), maps.Clone(st.Services)
		change(&st)
		f.store.History.State = &st
	})
	synctest.Wait()
}

func (f *nodeFixture) changeService(name string, change func(*cluster.Service)) {
	f.commit(func(st *cluster.State) {
		v := st.Services[name]
		change(&v)
		st.Services[name] = v
	})
}

// defineDB adds a service with one active node, and the hook's server.
func (f *nodeFixture) defineDB(owner string, changes ...func(*cluster.Definition)) {
	d := coordtest.Definition("db", 1)
	d.Address, d.Ports = netip.MustParsePrefix("192.0.2.21/24"), nil
	d.Active, d.RoleBy = cluster.ActiveOne, cluster.RoleByHook
	for _, change := range changes {
		change(&d)
	}
	f.commit(func(st *cluster.State) {
		st.Services["db"] = cluster.Service{Definition: d, Map: coordtest.MapOf(cluster.Slot{Owner: owner, MovedAt: st.Index})}
	})
}

func (f *nodeFixture) moveDB(from, to string) {
	slot := cluster.Slot{Owner: to, FormerOwners: []string{from}, MovedAt: f.store.State().Index + 1}
	f.changeService("db", func(v *cluster.Service) { v.Map = coordtest.MapOf(slot) })
}

// claim has the node answer for all by a state, or by the map again.
func (f *nodeFixture) claim(st *cluster.State) {
	f.t.Helper()
	assert.NoError(f.t, f.AnswerAll(f.t.Context(), st), "claim")
}

func (*nodeFixture) MapApplied(uint64)          {}
func (*nodeFixture) RenewNow()                  {}
func (*nodeFixture) ProgressChanged()           {}
func (*nodeFixture) Granted() bool              { return true }
func (*nodeFixture) HasRole() bool              { return true }
func (*nodeFixture) Limit(string) time.Duration { return startLimit }

func (f *nodeFixture) Left(now time.Time) time.Duration {
	f.kernel.Mu.Lock()
	defer f.kernel.Mu.Unlock()
	return max(f.kernel.LeaseEnd.Sub(now), 0)
}

func (f *nodeFixture) Execute(_ context.Context, c cluster.Command) error {
	f.note(drainsOver, fmt.Sprintf("%s %s on %s", c.EndDrain.Service, c.EndDrain.Buckets, c.EndDrain.Node))
	return nil
}

func (f *nodeFixture) EndDrains(ctx context.Context, ends []cluster.EndDrain) error {
	for _, end := range ends {
		_ = f.Execute(ctx, cluster.Command{EndDrain: &end})
	}
	return nil
}

func (f *nodeFixture) Call(_ context.Context, addr, path string, request, answer any) error {
	if path == protocol.PathServerStopped {
		assert.Equal(f.t, "b:7440 db", fmt.Sprint(addr, " ", request), "asked for a stop")
		f.set(func() { *answer.(*bool) = f.peerStopped })
	}
	return nil
}

// Role notes each run with its second.
func (f *nodeFixture) Role(ctx context.Context, service string, active bool) (ok bool) {
	assert.Equal(f.t, "db", service, "the hook's service")
	role := map[bool]string{true: "active", false: "standby"}[active]
	var at, takes time.Duration
	f.set(func() { at, takes, ok = time.Since(f.since), f.hookTakes, role != f.hookFails })
	f.note(hookRuns, fmt.Sprint(role, " ", at.Truncate(time.Second)))
	return protocol.Pause(ctx, takes) && ok
}

// recordingKernel tells its fixture what clients would notice.
type recordingKernel struct {
	*coordtest.ModelKernel
	fixture *nodeFixture
	db      string // as noted last
}

func (k *recordingKernel) Apply(rs spec.Ruleset) error {
	err := k.ModelKernel.Apply(rs)
	if now := stageOf(k.Service("db")); now != k.db {
		k.db = now
		k.fixture.note(dbInKernel, now)
	}
	return err
}

func stageOf(s spec.Service) string {
	switch {
	case s.Name == "":
		return "none"
	case s.Own.Empty() && s.Absent:
		return "absent"
	case s.Own.Empty():
		return "closed"
	case s.Absent:
		return "open without the address"
	}
	return "open"
}

func (k *recordingKernel) ResetFlows(services []spec.Service, buckets map[string]hashmode.Set) (map[string]int, error) {
	if buckets["db"].Has(0) {
		k.fixture.note(dbInKernel, "reset")
	}
	return k.ModelKernel.ResetFlows(services, buckets)
}

// set reads or changes the fields.
func (k *recordingKernel) set(change func()) {
	k.Mu.Lock()
	defer k.Mu.Unlock()
	change()
}

// inherit has an earlier process leave a map with all buckets of a service open. A claim has index 0.
func (k *recordingKernel) inherit(index uint64, service string, last hashmode.Bucket) {
	k.Index, k.HasIndex = index, true
	k.Rules = spec.Ruleset{Index: index, Claim: index == 0, Services: []spec.Service{{Name: service, Own: hashmode.Range(0, last)}}}
}
