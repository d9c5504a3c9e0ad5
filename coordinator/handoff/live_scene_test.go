package handoff

import (
	"context"
	"log/slog"
	"maps"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/internal/view"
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
	moment = 50 * time.Millisecond
)

// A liveScene is node a, which runs and has a lease. It has buckets 2-3 of web, and b has 0-1. The test plays the log,
// the kernel and b, which has each map at once and releases nothing.
type liveScene struct {
	*Node
	t      *testing.T
	view   *view.View // nil unless the log has more than is applied
	store  *coordtest.Store
	kernel *watchedKernel
	hook   RoleHook // may be nil
}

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
			s := &liveScene{t: t, store: coordtest.NewStore(h)}
			s.kernel = &watchedKernel{ModelKernel: &coordtest.ModelKernel{LeaseEnd: time.Now().Add(time.Hour)}}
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
	s.Node = New(Config{
		Node: "a", Timing: timing, Store: s.store, View: s.view, Kernel: s.kernel, Peers: s, Board: board, Lease: s, Leader: s, Log: log,
		RoleHook:  s.hook,
		Readiness: readiness.New(readiness.Config{Node: "a", Store: s.store, Lease: s, Log: log}),
	})
	ended := make(chan error)
	go func() { ended <- s.Run(s.t.Context(), func() {}) }()
	s.t.Cleanup(func() { assert.NoError(s.t, <-ended, "the node's end") })
	s.pass(time.Second)
}

func (s *liveScene) pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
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

// claim has the node answer for all by a state, or by the map again.
func (s *liveScene) claim(st *cluster.State) {
	s.t.Helper()
	assert.NoError(s.t, s.AnswerAll(s.t.Context(), st), "claim")
}

func (*liveScene) MapApplied(uint64) {}
func (*liveScene) RenewNow()         {}
func (*liveScene) ProgressChanged()  {}
func (*liveScene) Granted() bool     { return true }

func (*liveScene) Execute(context.Context, cluster.Command) error       { return nil }
func (*liveScene) EndDrains(context.Context, []cluster.EndDrain) error  { return nil }
func (*liveScene) Call(context.Context, string, string, any, any) error { return nil }

func (s *liveScene) Left(now time.Time) time.Duration {
	s.kernel.Mu.Lock()
	defer s.kernel.Mu.Unlock()
	return max(s.kernel.LeaseEnd.Sub(now), 0)
}

// A watchedKernel notes what conntrack forgets, and lets the test queue packets.
type watchedKernel struct {
	*coordtest.ModelKernel
	forgot []string
	queue  func([]spec.QueuedPacket)
}

func (k *watchedKernel) DeleteFlows(services []spec.Service, buckets map[string]hashmode.Set) error {
	for _, s := range services {
		if !buckets[s.Name].Empty() {
			k.set(func() { k.forgot = append(k.forgot, s.Name+" "+buckets[s.Name].String()) })
		}
	}
	return nil
}

// forgotten returns what conntrack has forgotten since the last call.
func (k *watchedKernel) forgotten() (all string) {
	k.set(func() { all, k.forgot = strings.Join(k.forgot, ", "), nil })
	return all
}

func (k *watchedKernel) ReadQueue(ctx context.Context, ready func(), take func([]spec.QueuedPacket)) error {
	k.set(func() { k.queue = take })
	return k.ModelKernel.ReadQueue(ctx, ready, take)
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
