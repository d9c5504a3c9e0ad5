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
	"earshot/coordinator/internal/active/switchover"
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

// A liveScene is node a, which runs with the real applier of package handoff, and has a lease.
// It has buckets 2-3 of web, and b has 0-1. The test plays the log,
// the kernel, the hook and b, which has each map at once and releases nothing.
type liveScene struct {
	cutOff atomic.Value // the time.Time of Config.CutOff
	*handoff.Node
	t        *testing.T
	store    *coordtest.Store
	kernel   *watchedKernel
	verdicts switchover.FixedVerdicts

	mu          sync.Mutex
	seen        map[neighbour][]string
	since       time.Time // the last look at the hook's runs
	hookFails   string    // for this role
	hookTakes   time.Duration
	peerStopped bool
}

// A neighbour sees a part of what the node does.
type neighbour string

const (
	dbInKernel neighbour = "db in the kernel"
	hookRuns   neighbour = "the hook is told"
	drainsOver neighbour = "the leader is told the end of"
)

// live runs a subtest with a fake clock. The test calls start.
func live(t *testing.T, name string, test func(*liveScene)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h := coordtest.NewHistory(t)
			h.Join("a", 1)
			h.Join("b", 1)
			h.Define("web", 4)
			h.Pin("0-1", "b")
			h.Pin("2-3", "a")
			s := &liveScene{
				t: t, store: coordtest.NewStore(h), verdicts: switchover.FixedVerdicts{"db": serverPasses},
				seen: map[neighbour][]string{}, since: time.Now(),
			}
			s.kernel = &watchedKernel{ModelKernel: &coordtest.ModelKernel{LeaseEnd: time.Now().Add(time.Hour)}, scene: s, db: "none"}
			test(s)
		})
	})
}

// start runs the node for a second.
func (s *liveScene) start() {
	timing, err := protocol.NewTiming(liveLease, time.Millisecond, time.Minute)
	assert.NoError(s.t, err, "timing")
	log, board := slog.New(slog.DiscardHandler), protocol.NewProgressBoard()
	board.Learn(protocol.ProgressOfAll{"b": {Applied: 1 << 30}})
	s.cutOff.Store(time.Time{})
	s.Node = handoff.New(handoff.Config{
		Node: "a", Timing: timing, Store: s.store, Kernel: s.kernel, Peers: s, Board: board, Lease: s, Leader: s, Log: log,
		Readiness: readiness.New(readiness.Config{Node: "a", Store: s.store, Lease: s, Health: s.verdicts, Log: log}),
		CutOff:    func(string) time.Time { return s.cutOff.Load().(time.Time) },
		RoleHook:  s, Newest: s.store.State,
	})
	ended := make(chan error)
	go func() { ended <- s.Run(s.t.Context(), func() {}) }()
	s.t.Cleanup(func() { assert.NoError(s.t, <-ended, "the node's end") })
	s.pass(time.Second)
}

// serve starts the node as the active one of db.
func (s *liveScene) serve(roleBy string) {
	s.defineDB("a", func(d *cluster.Definition) { d.RoleBy = roleBy })
	s.start()
	s.want(dbInKernel, "absent, reset, open")
	runs := s.news(hookRuns)
	if roleBy == "" { // such a hook may be told of the time of the reset, too
		runs = strings.TrimPrefix(runs, "standby 0s, ")
	}
	assert.Equal(s.t, "active 0s", runs, "the hook is told at first")
}

func (s *liveScene) pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// set changes what the neighbours do.
func (s *liveScene) set(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
}

func (s *liveScene) note(who neighbour, what string) {
	s.set(func() { s.seen[who] = append(s.seen[who], what) })
}

// news is what a neighbour has seen since the last call.
func (s *liveScene) news(who neighbour) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := strings.Join(s.seen[who], ", ")
	delete(s.seen, who)
	if who == hookRuns {
		s.since = time.Now()
	}
	return all
}

func (s *liveScene) want(who neighbour, want string) {
	s.t.Helper()
	assert.Equal(s.t, want, s.news(who), string(who))
}

// commit makes the next state.
func (s *liveScene) commit(change func(*cluster.State)) {
	s.store.Change(func() {
		st := *s.store.History.State
		st.Index, st.Epoch = st.Index+1, st.Index+1
		st.Nodes, st.Services = maps.Clone(st.Nodes), maps.Clone(st.Services)
		change(&st)
		s.store.History.State = &st
	})
	synctest.Wait()
}

func (s *liveScene) changeService(name string, change func(*cluster.Service)) {
	s.commit(func(st *cluster.State) {
		v := st.Services[name]
		change(&v)
		st.Services[name] = v
	})
}

// defineDB adds a service with one active node, and the hook's server.
func (s *liveScene) defineDB(owner string, changes ...func(*cluster.Definition)) {
	d := coordtest.Definition("db", 1)
	d.Address, d.Ports = netip.MustParsePrefix("192.0.2.21/24"), nil
	d.Active, d.RoleBy = cluster.ActiveOne, cluster.RoleByHook
	for _, change := range changes {
		change(&d)
	}
	s.commit(func(st *cluster.State) {
		st.Services["db"] = cluster.Service{Definition: d, Map: coordtest.MapOf(cluster.Slot{Owner: owner, MovedAt: st.Index})}
	})
}

func (s *liveScene) moveDB(from, to string) {
	slot := cluster.Slot{Owner: to, FormerOwners: []string{from}, MovedAt: s.store.State().Index + 1}
	s.changeService("db", func(v *cluster.Service) { v.Map = coordtest.MapOf(slot) })
}

// claim has the node answer for all by a state, or by the map again.
func (s *liveScene) claim(st *cluster.State) {
	s.t.Helper()
	assert.NoError(s.t, s.AnswerAll(s.t.Context(), st), "claim")
}

func (*liveScene) MapApplied(uint64)          {}
func (*liveScene) RenewNow()                  {}
func (*liveScene) ProgressChanged()           {}
func (*liveScene) Granted() bool              { return true }
func (*liveScene) HasRole() bool              { return true }
func (*liveScene) Limit(string) time.Duration { return startLimit }

func (s *liveScene) Left(now time.Time) time.Duration {
	s.kernel.Mu.Lock()
	defer s.kernel.Mu.Unlock()
	return max(s.kernel.LeaseEnd.Sub(now), 0)
}

func (s *liveScene) Execute(_ context.Context, c cluster.Command) error {
	s.note(drainsOver, fmt.Sprintf("%s %s on %s", c.EndDrain.Service, c.EndDrain.Buckets, c.EndDrain.Node))
	return nil
}

func (s *liveScene) EndDrains(ctx context.Context, ends []cluster.EndDrain) error {
	for _, end := range ends {
		_ = s.Execute(ctx, cluster.Command{EndDrain: &end})
	}
	return nil
}

func (s *liveScene) Call(_ context.Context, addr, path string, request, answer any) error {
	if path == protocol.PathServerStopped {
		assert.Equal(s.t, "b:7440 db", fmt.Sprint(addr, " ", request), "asked for a stop")
		s.set(func() { *answer.(*bool) = s.peerStopped })
	}
	return nil
}

// Role notes each run with its second.
func (s *liveScene) Role(ctx context.Context, service string, active bool) (ok bool) {
	assert.Equal(s.t, "db", service, "the hook's service")
	role := map[bool]string{true: "active", false: "standby"}[active]
	var at, takes time.Duration
	s.set(func() { at, takes, ok = time.Since(s.since), s.hookTakes, role != s.hookFails })
	s.note(hookRuns, fmt.Sprint(role, " ", at.Truncate(time.Second)))
	return protocol.Pause(ctx, takes) && ok
}

// A watchedKernel tells its scene what clients would notice.
type watchedKernel struct {
	*coordtest.ModelKernel
	scene *liveScene
	db    string // as noted last
}

func (k *watchedKernel) Apply(rs spec.Ruleset) error {
	err := k.ModelKernel.Apply(rs)
	if now := stageOf(k.Service("db")); now != k.db {
		k.db = now
		k.scene.note(dbInKernel, now)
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

func (k *watchedKernel) ResetAllFlows(services []spec.Service, buckets map[string]hashmode.Set) (map[string]int, error) {
	if buckets["db"].Has(0) {
		k.scene.note(dbInKernel, "reset")
	}
	return k.ModelKernel.ResetAllFlows(services, buckets)
}

// set reads or changes the fields.
func (k *watchedKernel) set(change func()) {
	k.Mu.Lock()
	defer k.Mu.Unlock()
	change()
}

// inherit has an earlier process leave a map with all buckets of a service open. A claim has index 0.
func (k *watchedKernel) inherit(index uint64, service string, last hashmode.Bucket) {
	k.Index, k.HasIndex = index, true
	k.Rules = spec.Ruleset{Index: index, Claim: index == 0, Services: []spec.Service{{Name: service, Own: hashmode.Range(0, last)}}}
}
