package firewall

import (
	"context"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"earshot/coordinator/protocol"
	"earshot/coordinator/readiness/handshake"
	"earshot/coordinator/status/warning"
	"earshot/internal/grid"
	"earshot/internal/supervisor"
	"earshot/nft/spec"
	"earshot/raftstore/cause"
	"earshot/raftstore/cluster"
)

// Config is what a Monitor works with.
type Config struct {
	Node  string
	State func() *cluster.State
	// Addresses are the virtual IPs of a state, as this node has them.
	Addresses func(*cluster.State) []spec.Address
	Firewall  Firewall
	// Clients is nil with `watch_handshakes: false`. Then nothing can disprove a reading, so nothing moves.
	Clients Clients
	// AwaitsHook reports that the node stands by for a service, and has a hook that will start its server.
	AwaitsHook func(service string) bool
	// Alone reports that the peers are gone, although no leader can say so.
	Alone func() bool
	// HasLeader reports that a leader grants leases to this node.
	HasLeader func() bool
	// Yield takes the services that the node gives up, with the reasons.
	Yield func(cause.Source, cause.Faults)
	// Judged is called once, after the first verdict.
	Judged func()
	Peers  protocol.Peers
	Log    *slog.Logger
}

// Firewall reads the firewall of this machine.
type Firewall interface {
	// Watch calls changed whenever Obstacles may have another result, until ctx ends.
	Watch(ctx context.Context, changed func())
	Obstacles(ctx context.Context, q spec.FirewallQuery) (found []spec.Obstacle, cpu time.Duration, err error)
	HasServer(p spec.FirewallPort) bool
}

// Clients is the watch over handshakes.
type Clients interface {
	// LastClient says when the last sampled flow to a port began, and when the last served flow did.
	LastClient(service, port string) (came, served time.Time)
	// UsedSince reports whether a client of a port has got data on an open connection since some time.
	UsedSince(since time.Time, to netip.Addr, port string) bool
	// ServedBy reports whether the peer at an address has served clients of a port lately.
	ServedBy(ctx context.Context, listen, service, port string) bool
}

// Part names the watch for the supervisor.
const Part = "firewall watch"

const (
	// idleStep is the time between two steps, and busyStep that time while a reading is due.
	idleStep, busyStep = time.Second, 200 * time.Millisecond
	// interfacesEvery is how often the interfaces are compared. They change without the state.
	interfacesEvery = 10 * time.Second
)

// A Monitor watches the firewall of one node.
type Monitor struct {
	Config
	changed   atomic.Bool // since the last reading began
	wake      chan struct{}
	published atomic.Pointer[outcome]
	report    atomic.Pointer[Report]
	first     firstReading

	// Only Run uses these.
	state       *cluster.State
	followed    time.Time
	query       spec.FirewallQuery
	readings    readings
	peerReports map[string]Report // the last of each peer
	hadLeader   bool
}

// New returns the Monitor of a node. Nothing runs before Run.
func New(c Config) *Monitor {
	m := &Monitor{Config: c, wake: make(chan struct{}, 1)}
	m.published.Store(&outcome{})
	m.report.Store(&Report{})
	return m
}

// Warnings are the obstacles for which nothing moves.
func (m *Monitor) Warnings() []warning.Warning { return m.published.Load().warnings }

// Failing reports that a port is closed here, and as far as is known not on all peers. The survivor then lets the peer
// serve (S21).
func (m *Monitor) Failing() bool { return m.published.Load().failing }

// Run watches until ctx ends.
func (m *Monitor) Run(ctx context.Context) error {
	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	watching.Go(func() { _ = supervisor.Keep(ctx, Part, m.watch) }) // it has no error
	for ctx.Err() == nil {
		m.step(ctx)
		m.endFirstReading()
		m.pause(ctx)
	}
	return nil
}

func (m *Monitor) watch(ctx context.Context) error {
	m.Firewall.Watch(ctx, m.noteChange)
	return nil
}

func (m *Monitor) noteChange() {
	m.changed.Store(true)
	protocol.Signal(m.wake)
}

func (m *Monitor) pause(ctx context.Context) {
	idle := idleStep
	if m.state.Index == 0 {
		idle = busyStep
	}
	if !m.changed.Load() && !m.readings.unsettled() {
		select {
		case <-ctx.Done():
		case <-m.wake:
		case <-time.After(grid.Near(idle)):
			return
		}
	}
	if m.first.done.Load() || !m.readings.last.IsZero() {
		protocol.Pause(ctx, busyStep) // most changes come in a burst
	}
}

func (m *Monitor) step(ctx context.Context) {
	m.hadLeader = m.hadLeader || m.HasLeader()
	m.follow()
	if m.readings.due(time.Now(), m.changed.Load()) {
		m.read(ctx)
	}
	facts := m.facts()
	if len(facts) == 0 {
		m.peerReports = nil
	}
	// Decide first by the peers' last reports: behind a firewall that drops all input, each request times out.
	m.publish(facts)
	if len(facts) == 0 {
		return
	}
	m.askPeers(ctx, facts)
	// A peer may have answered only because the rules are repaired. The first verdict cannot wait for another reading.
	if !m.changed.Load() || !m.first.done.Load() {
		m.publish(facts)
	}
}

// follow makes the query match the newest state.
func (m *Monitor) follow() {
	st := m.State()
	if st == m.state && time.Since(m.followed) < interfacesEvery {
		return
	}
	m.state, m.followed = st, time.Now()
	q := queryOf(st, m.Node, m.Addresses(st))
	if !sameQuery(q, m.query) {
		m.query = q
		m.changed.Store(true)
	}
}

func (m *Monitor) read(ctx context.Context) {
	m.changed.Store(false)
	if len(m.query.Ports) == 0 {
		m.readings.found = nil
		return
	}
	began := time.Now()
	found, cpu, err := m.Firewall.Obstacles(ctx, m.query)
	firstFailure := err != nil && !m.readings.failed
	if firstFailure && ctx.Err() == nil {
		m.Log.Warn("cannot read the firewall: a closed port is noticed only when clients fail", "error", err)
	}
	m.readings.note(began, cpu, found, err != nil)
}

// facts adds to the obstacles what servers and clients say of them, and renews the report for the peers.
func (m *Monitor) facts() (all []fact) {
	report := Report{Read: m.readings.known(), Closed: map[string][]string{}}
	for i := range m.readings.found {
		f := &m.readings.found[i]
		one, holds := m.factOf(f)
		if !holds {
			continue
		}
		all = append(all, one)
		if f.Kind == spec.PortClosed {
			report.Closed[f.Service] = append(report.Closed[f.Service], f.Numbers.String())
		}
	}
	m.report.Store(&report)
	return all
}

// factOf weighs a finding against what clients have shown (F4). The finding does not hold if clients pass all the same.
func (m *Monitor) factOf(f *finding) (_ fact, holds bool) {
	yielded := hasYielded(m.state, m.Node, f.Service)
	if f.Kind != spec.PortClosed {
		return fact{Obstacle: f.Obstacle, settled: f.settled}, true
	}
	var came, served time.Time
	if m.Clients != nil {
		came, served = m.Clients.LastClient(f.Service, f.Numbers.String())
	}
	if f.disprovedBy(came, served) {
		return fact{}, false
	}
	f.ofRole = m.state.Services[f.Service].OneActive()
	used := m.isUsed(f.FirewallPort)
	f.follow(time.Now(), used)
	one := fact{Obstacle: f.Obstacle, settled: f.settled || yielded, used: used, tried: came.After(f.since)}
	failed := came.After(served) && f.since.Sub(came) < handshake.SampleDelay // the rules are a little older than their reading
	stillServes := used && f.SparesOpen && !failed && !yielded
	one.spared = stillServes && m.Clients != nil && m.Clients.UsedSince(f.since, f.Address, f.Numbers.String())
	holdsRole := f.ofRole && !yielded && hasBuckets(m.state, m.Node, f.Service)
	// An agent that has had no leader may have booted, and must not take its role. Its yield stays until a leader comes.
	hasServed := m.hadLeader && m.published.Load().faults.Cause(f.Service) == cause.None
	one.awaitsLeader = holdsRole && hasServed && f.SparesOpen && !m.HasLeader()
	return one, true
}

// isUsed reports whether clients lose by a closed port. The hook on_role may start a standby's server, or open its
// port, so a standby is judged only when it is active. A node that has yielded then stays out until the port is open.
func (m *Monitor) isUsed(p spec.FirewallPort) bool {
	if m.AwaitsHook(p.Service) {
		return m.published.Load().faults.Cause(p.Service) != cause.None
	}
	return m.Firewall.HasServer(p)
}

func (m *Monitor) publish(facts []fact) {
	next := decide(decisionInput{state: m.state, node: m.Node, facts: facts, peers: m.peerReports, mayMove: m.Clients != nil && !m.Alone()})
	before := m.published.Swap(&next)
	if len(before.faults)+len(next.faults) > 0 {
		m.Yield(cause.FromFirewall, next.faults)
	}
}

func hasBuckets(st *cluster.State, node, service string) bool {
	return st.Services[service].Map.Any(func(slot cluster.Slot) bool { return slot.Owner == node })
}

// hasYielded reports that the log has this node's yield, perhaps from its previous agent.
func hasYielded(st *cluster.State, node, service string) bool {
	return st.Nodes[node].Cause(service) == cause.Firewall
}
