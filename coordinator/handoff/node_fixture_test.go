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

// nodeFixture is node a, which runs and has a lease. It has buckets 2-3 of web, and b has 0-1. The test plays the log,
// the kernel and b, which has each map at once and releases nothing.
type nodeFixture struct {
	*Node
	t      *testing.T
	view   *View // nil unless the log has more than is applied
	store  *coordtest.Store
	kernel *recordingKernel
	hook   RoleHook         // may be nil
	health readiness.Health // may be nil
}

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
			f := &nodeFixture{t: t, store: coordtest.NewStore(h)}
			f.kernel = &recordingKernel{ModelKernel: &coordtest.ModelKernel{LeaseEnd: time.Now().Add(time.Hour)}}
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
	f.Node = New(Config{
		Node: "a", Timing: timing, Store: f.store, View: f.view, Kernel: f.kernel, Peers: f, Board: board, Lease: f, Leader: f, Log: log,
		RoleHook:  f.hook,
		Readiness: readiness.New(readiness.Config{Node: "a", Store: f.store, Lease: f, Health: f.health, Log: log}),
	})
	ended := make(chan error)
	go func() { ended <- f.Run(f.t.Context(), func() {}) }()
	f.t.Cleanup(func() { assert.NoError(f.t, <-ended, "the node's end") })
	f.pass(time.Second)
}

func (f *nodeFixture) pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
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

// claim has the node answer for all by a state, or by the map again.
func (f *nodeFixture) claim(st *cluster.State) {
	f.t.Helper()
	assert.NoError(f.t, f.AnswerAll(f.t.Context(), st), "claim")
}

func (*nodeFixture) MapApplied(uint64) {}
func (*nodeFixture) RenewNow()         {}
func (*nodeFixture) ProgressChanged()  {}
func (*nodeFixture) Granted() bool     { return true }

func (*nodeFixture) Execute(context.Context, cluster.Command) error       { return nil }
func (*nodeFixture) EndDrains(context.Context, []cluster.EndDrain) error  { return nil }
func (*nodeFixture) Call(context.Context, string, string, any, any) error { return nil }

func (f *nodeFixture) Left(now time.Time) time.Duration {
	f.kernel.Mu.Lock()
	defer f.kernel.Mu.Unlock()
	return max(f.kernel.LeaseEnd.Sub(now), 0)
}

// recordingKernel notes what conntrack forgets, and lets the test queue packets.
type recordingKernel struct {
	*coordtest.ModelKernel
	forgot []string
	queue  func([]spec.QueuedPacket)
}

func (k *recordingKernel) DeleteFlows(services []spec.Service, buckets map[string]hashmode.Set) error {
	for _, s := range services {
		if !buckets[s.Name].Empty() {
			k.set(func() { k.forgot = append(k.forgot, s.Name+" "+buckets[s.Name].String()) })
		}
	}
	return nil
}

// forgotten returns what conntrack has forgotten since the last call.
func (k *recordingKernel) forgotten() (all string) {
	k.set(func() { all, k.forgot = strings.Join(k.forgot, ", "), nil })
	return all
}

func (k *recordingKernel) ReadQueue(ctx context.Context, ready func(), take func([]spec.QueuedPacket)) error {
	k.set(func() { k.queue = take })
	return k.ModelKernel.ReadQueue(ctx, ready, take)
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
