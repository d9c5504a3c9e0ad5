package firewall

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/coordtest"
	"earshot/nft/spec"
	"earshot/raftstore/cause"
	"earshot/raftstore/cluster"
)

const listenB, listenC = "192.0.2.2:7440", "192.0.2.3:7440"

// monitorFixture is node a with its Monitor. The test plays its firewall, its clients and its peers.
// Node a has the clients of the service dns. Node b is ready for it, and c is out.
type monitorFixture struct {
	*Monitor
	t *testing.T

	mu sync.Mutex
	// What the Monitor finds.
	cluster      *cluster.State
	ifname       string
	obstacles    []spec.Obstacle
	readError    error
	readTakes    time.Duration
	readCPU      time.Duration
	servers      []spec.Obstacle // at their ports
	came, served time.Time       // the last clients of port 53
	connected    bool            // clients use their connections to tcp/53
	awaitsHook   bool
	alone        bool
	leaderless   bool
	b            fakePeer
	// What it has done.
	notify   func() // nil while it does not watch
	queries  []spec.FirewallQuery
	called   map[string]bool // by address
	yielded  cause.Faults
	yields   int
	verdicts int
	log      strings.Builder
}

// fakePeer is how another agent answers.
type fakePeer struct {
	report Report
	err    error
	hangs  bool
	takes  time.Duration
	serves bool // it has had clients at udp/53
}

// withMonitor runs a subtest with a fake clock. The Monitor runs from the call of start on.
func withMonitor(t *testing.T, name string, test func(*monitorFixture)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { test(newMonitorFixture(t)) })
	})
}

func newMonitorFixture(t *testing.T) *monitorFixture {
	f := &monitorFixture{t: t, ifname: "eth0", servers: closed("tcp/53", "udp/53"), b: fakePeer{report: Report{Read: true}}, called: map[string]bool{}}
	dns := cluster.Definition{Name: "dns", Ports: []string{"tcp/53", "udp/53"}}
	f.cluster = &cluster.State{
		Index:    1,
		Nodes:    map[string]cluster.Node{"a": {Listen: "192.0.2.1:7440"}, "b": {Listen: listenB}, "c": {Listen: listenC, Out: true}},
		Services: map[string]cluster.Service{"dns": {Definition: dns, Map: coordtest.MapOf(cluster.Slot{Owner: "a"})}},
	}
	f.Monitor = New(Config{
		Node: "a", State: f.currentState, Addresses: f.addresses, Firewall: f, Clients: f, Peers: f, AwaitsHook: f.standsBy,
		Alone: f.isAlone, HasLeader: f.hasLeader, Yield: f.yield, Judged: func() { f.with(func() { f.verdicts++ }) },
		Log: slog.New(slog.NewTextHandler(&f.log, nil)),
	})
	return f
}

// start runs the Monitor until the test ends, or until stop is called.
func (f *monitorFixture) start() (stop func()) {
	ctx, cancel := context.WithCancel(f.t.Context())
	done := make(chan error)
	go func() { done <- f.Run(ctx) }()
	stop = sync.OnceFunc(func() {
		cancel()
		assert.NoError(f.t, <-done, "error of Run")
		f.with(func() { assert.Nil(f.t, f.notify, "watches after its end") })
	})
	f.t.Cleanup(stop)
	synctest.Wait()
	return stop
}

func (f *monitorFixture) with(do func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	do()
}

func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// load gives the firewall new rules.
func (f *monitorFixture) load(obstacles []spec.Obstacle) {
	f.with(func() {
		f.obstacles = obstacles
		f.notify()
	})
}

// commit makes a new state.
func (f *monitorFixture) commit(edit func(*cluster.State)) {
	f.with(func() {
		next := *f.cluster
		next.Index++
		next.Nodes, next.Services = maps.Clone(next.Nodes), maps.Clone(next.Services)
		edit(&next)
		f.cluster = &next
	})
}

// define changes the definition of dns.
func (f *monitorFixture) define(edit func(*cluster.Service)) {
	f.commit(func(st *cluster.State) {
		dns := st.Services["dns"]
		edit(&dns)
		st.Services["dns"] = dns
	})
}

// shows says what the node's readiness, its status and its beacons have of the firewall.
func (f *monitorFixture) shows() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return summary(outcome{faults: f.yielded, warnings: f.Warnings(), failing: f.Failing()})
}

// tells returns what a peer gets.
func (f *monitorFixture) tells() string {
	report, err := f.Answer(f.t.Context(), struct{}{})
	assert.NoError(f.t, err, "error of the answer")
	data, _ := json.Marshal(report)
	return string(data)
}

// reads lets time pass, and returns the queries since the last call.
func (f *monitorFixture) reads(d time.Duration) (queries []spec.FirewallQuery) {
	pass(d)
	f.with(func() { queries, f.queries = f.queries, nil })
	return queries
}

func (f *monitorFixture) currentState() (st *cluster.State) {
	f.with(func() { st = f.cluster })
	return st
}

func (f *monitorFixture) addresses(st *cluster.State) []spec.Address {
	a := spec.Address{Addr: netip.MustParseAddr("192.0.2.20")}
	f.with(func() { a.Interface = f.ifname })
	for _, name := range st.ServiceNames() {
		a.Services = append(a.Services, spec.Service{Name: name})
	}
	return []spec.Address{a}
}

func (f *monitorFixture) yield(source cause.Source, faults cause.Faults) {
	assert.Equal(f.t, cause.FromFirewall, source, "source")
	f.with(func() {
		f.yielded = faults
		f.yields++
	})
}

func (f *monitorFixture) Watch(ctx context.Context, changed func()) {
	f.with(func() { f.notify = changed })
	<-ctx.Done()
	time.Sleep(time.Millisecond) // a watch needs a moment to end
	f.with(func() { f.notify = nil })
}

func (f *monitorFixture) Obstacles(ctx context.Context, q spec.FirewallQuery) (found []spec.Obstacle, cpu time.Duration, err error) {
	var takes time.Duration
	f.with(func() {
		f.queries = append(f.queries, q)
		found, cpu, err, takes = slices.Clone(f.obstacles), f.readCPU, f.readError, f.readTakes
	})
	select {
	case <-ctx.Done():
		return nil, 0, ctx.Err()
	case <-time.After(takes):
	}
	return slices.DeleteFunc(found, func(o spec.Obstacle) bool { return !slices.Contains(q.Ports, o.FirewallPort) }), cpu, err
}

func (f *monitorFixture) HasServer(p spec.FirewallPort) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.ContainsFunc(f.servers, func(o spec.Obstacle) bool { return o.FirewallPort == p })
}

func (f *monitorFixture) LastClient(service, port string) (came, served time.Time) {
	if service == "dns" && (port == "udp/53" || port == "tcp/53") {
		f.with(func() { came, served = f.came, f.served })
	}
	return came, served
}

func (f *monitorFixture) UsedSince(_ time.Time, to netip.Addr, port string) (has bool) {
	f.with(func() { has = f.connected && to == closed(port)[0].Address && port == "tcp/53" })
	return has
}

func (f *monitorFixture) isAlone() (alone bool) {
	f.with(func() { alone = f.alone })
	return alone
}

func (f *monitorFixture) hasLeader() (has bool) {
	f.with(func() { has = !f.leaderless })
	return has
}

func (f *monitorFixture) isAsking() (asks bool) {
	f.with(func() { asks = f.called[listenB] })
	return asks
}

func (f *monitorFixture) standsBy(service string) (awaits bool) {
	f.with(func() { awaits = f.awaitsHook && service == "dns" })
	return awaits
}

func (f *monitorFixture) ServedBy(_ context.Context, listen, service, port string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.b.serves && listen == listenB && service == "dns" && port == "udp/53"
}

func (f *monitorFixture) Call(ctx context.Context, addr, path string, request, answer any) error {
	var b fakePeer
	f.with(func() { b, f.called[addr] = f.b, true })
	switch {
	case addr != listenB || path != "/v1/firewall" || request != struct{}{}:
		return fmt.Errorf("nobody answers %v at %s%s", request, addr, path)
	case b.hangs:
		<-ctx.Done()
		return ctx.Err()
	case b.err != nil:
		return b.err
	}
	time.Sleep(b.takes)
	data, _ := json.Marshal(b.report)
	return json.Unmarshal(data, answer)
}
