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
	"earshot/internal/cause"
	"earshot/internal/obstacle"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

const listenB, listenC = "192.0.2.2:7440", "192.0.2.3:7440"

// A machine is node a with its Monitor. The test plays its firewall, its clients and its peers.
// Node a has the clients of the service dns. Node b is ready for it, and c is out.
type machine struct {
	*Monitor
	t *testing.T

	mu sync.Mutex
	// What the Monitor finds.
	cluster      *cluster.State
	ifname       string
	obstacles    []obstacle.Obstacle
	readError    error
	readTakes    time.Duration
	readCPU      time.Duration
	servers      []obstacle.Obstacle // at their ports
	came, served time.Time           // the last clients of port 53
	connected    bool                // clients use their connections to tcp/53
	awaitsHook   bool
	alone        bool
	b            peer
	// What it has done.
	notify   func() // nil while it does not watch
	queries  []obstacle.Query
	called   map[string]bool // by address
	yielded  cause.Faults
	yields   int
	verdicts int
	log      strings.Builder
}

// A peer is how another agent answers.
type peer struct {
	report Report
	err    error
	hangs  bool
	serves bool // it has had clients at udp/53
}

// onMachine runs a subtest with a fake clock. The Monitor runs from the call of start on.
func onMachine(t *testing.T, name string, test func(*machine)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { test(newMachine(t)) })
	})
}

func newMachine(t *testing.T) *machine {
	m := &machine{t: t, ifname: "eth0", servers: closed("tcp/53", "udp/53"), b: peer{report: Report{Read: true}}, called: map[string]bool{}}
	dns := cluster.Definition{Name: "dns", Ports: []string{"tcp/53", "udp/53"}}
	m.cluster = &cluster.State{
		Index:    1,
		Nodes:    map[string]cluster.Node{"a": {Listen: "192.0.2.1:7440"}, "b": {Listen: listenB}, "c": {Listen: listenC, Out: true}},
		Services: map[string]cluster.Service{"dns": {Definition: dns, Map: coordtest.MapOf(cluster.Slot{Owner: "a"})}},
	}
	m.Monitor = New(Config{
		Node: "a", State: m.currentState, Addresses: m.addresses, Firewall: m, Clients: m, Peers: m, AwaitsHook: m.standsBy,
		Alone: m.isAlone, Yield: m.yield, Judged: func() { m.with(func() { m.verdicts++ }) },
		Log: slog.New(slog.NewTextHandler(&m.log, nil)),
	})
	return m
}

// start runs the Monitor until the test ends, or until stop is called.
func (m *machine) start() (stop func()) {
	ctx, cancel := context.WithCancel(m.t.Context())
	done := make(chan error)
	go func() { done <- m.Run(ctx) }()
	stop = sync.OnceFunc(func() {
		cancel()
		assert.NoError(m.t, <-done, "error of Run")
		m.with(func() { assert.False(m.t, m.notify != nil, "watches after its end") })
	})
	m.t.Cleanup(stop)
	synctest.Wait()
	return stop
}

func (m *machine) with(do func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	do()
}

func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// load gives the firewall new rules.
func (m *machine) load(obstacles []obstacle.Obstacle) {
	m.with(func() {
		m.obstacles = obstacles
		m.notify()
	})
}

// commit makes a new state.
func (m *machine) commit(edit func(*cluster.State)) {
	m.with(func() {
		next := *m.cluster
		next.Index++
		next.Nodes, next.Services = maps.Clone(next.Nodes), maps.Clone(next.Services)
		edit(&next)
		m.cluster = &next
	})
}

// define changes the definition of dns.
func (m *machine) define(edit func(*cluster.Service)) {
	m.commit(func(st *cluster.State) {
		dns := st.Services["dns"]
		edit(&dns)
		st.Services["dns"] = dns
	})
}

// shows says what the node's readiness, its status and its beacons have of the firewall.
func (m *machine) shows() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return summary(outcome{faults: m.yielded, warnings: m.Warnings(), failing: m.Failing()})
}

// tells returns what a peer gets.
func (m *machine) tells() string {
	report, err := m.Answer(m.t.Context(), struct{}{})
	assert.NoError(m.t, err, "error of the answer")
	data, _ := json.Marshal(report)
	return string(data)
}

// reads lets time pass, and returns the queries since the last call.
func (m *machine) reads(d time.Duration) (queries []obstacle.Query) {
	pass(d)
	m.with(func() { queries, m.queries = m.queries, nil })
	return queries
}

func (m *machine) currentState() (st *cluster.State) {
	m.with(func() { st = m.cluster })
	return st
}

func (m *machine) addresses(st *cluster.State) []spec.Address {
	a := spec.Address{Addr: netip.MustParseAddr("192.0.2.20")}
	m.with(func() { a.Interface = m.ifname })
	for _, name := range st.ServiceNames() {
		a.Services = append(a.Services, spec.Service{Name: name})
	}
	return []spec.Address{a}
}

func (m *machine) yield(source cause.Source, faults cause.Faults) {
	assert.Equal(m.t, cause.FromFirewall, source, "source")
	m.with(func() {
		m.yielded = faults
		m.yields++
	})
}

func (m *machine) Watch(ctx context.Context, changed func()) {
	m.with(func() { m.notify = changed })
	<-ctx.Done()
	time.Sleep(time.Millisecond) // a watch needs a moment to end
	m.with(func() { m.notify = nil })
}

func (m *machine) Obstacles(ctx context.Context, q obstacle.Query) (found []obstacle.Obstacle, cpu time.Duration, err error) {
	var takes time.Duration
	m.with(func() {
		m.queries = append(m.queries, q)
		found, cpu, err, takes = slices.Clone(m.obstacles), m.readCPU, m.readError, m.readTakes
	})
	select {
	case <-ctx.Done():
		return nil, 0, ctx.Err()
	case <-time.After(takes):
	}
	return slices.DeleteFunc(found, func(o obstacle.Obstacle) bool { return !slices.Contains(q.Ports, o.Port) }), cpu, err
}

func (m *machine) HasServer(p obstacle.Port) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.ContainsFunc(m.servers, func(o obstacle.Obstacle) bool { return o.Port == p })
}

func (m *machine) LastClient(service, port string) (came, served time.Time) {
	if service == "dns" && (port == "udp/53" || port == "tcp/53") {
		m.with(func() { came, served = m.came, m.served })
	}
	return came, served
}

func (m *machine) UsedSince(_ time.Time, to netip.Addr, port string) (has bool) {
	m.with(func() { has = m.connected && to == closed(port)[0].Address && port == "tcp/53" })
	return has
}

func (m *machine) isAlone() (alone bool) {
	m.with(func() { alone = m.alone })
	return alone
}

func (m *machine) standsBy(service string) (awaits bool) {
	m.with(func() { awaits = m.awaitsHook && service == "dns" })
	return awaits
}

func (m *machine) ServedBy(_ context.Context, listen, service, port string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.b.serves && listen == listenB && service == "dns" && port == "udp/53"
}

func (m *machine) Call(ctx context.Context, addr, path string, request, answer any) error {
	var b peer
	m.with(func() { b, m.called[addr] = m.b, true })
	switch {
	case addr != listenB || path != "/v1/firewall" || request != struct{}{}:
		return fmt.Errorf("nobody answers %v at %s%s", request, addr, path)
	case b.hangs:
		<-ctx.Done()
		return ctx.Err()
	case b.err != nil:
		return b.err
	}
	data, _ := json.Marshal(b.report)
	return json.Unmarshal(data, answer)
}
