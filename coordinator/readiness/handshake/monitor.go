package handshake

import (
	"context"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"earshot/coordinator/leader/role"
	"earshot/coordinator/protocol"
	"earshot/coordinator/status/warning"
	"earshot/internal/grid"
	"earshot/nft/spec"
	"earshot/raftstore/cause"
	"earshot/raftstore/cluster"
)

// Config is what a Monitor works with.
type Config struct {
	Node    string
	State   func() *cluster.State
	Network Network
	// Addresses are the virtual IPs of a state, as this node has them.
	Addresses func(*cluster.State) []spec.Address
	Ready     Readiness
	// HasLease reports that the node has a lease. Alone reports that it is one of two nodes, and that its peer does not
	// run.
	HasLease, Alone func() bool
	// Released counts the kept packets that the node has let pass (rule K4).
	Released func() uint64
	Peers    protocol.Peers
	Log      *slog.Logger
}

// Network is the kernel and the clients' segment.
type Network interface {
	// Sightings returns the logged packets since the last call. Questions returns the ARP requests and neighbour
	// solicitations for virtual IPs. Neither blocks.
	Sightings() []spec.Sighting
	Questions() []spec.Question
	// Steps reports how far the handshake of each flow has got.
	Steps(flows []spec.Flow) ([]spec.Step, error)
	// Listening has the TCP ports with a server, and how many connections wait for each.
	Listening(addr netip.Addr) (queued map[uint16]int, err error)
	// HalfOpen reports that a server of this machine still waits for the client's ACK.
	HalfOpen(f spec.Flow) bool
	// OpenConnections has the hosts that are connected to a server, and how long ago each has acknowledged data.
	OpenConnections(server netip.AddrPort) map[netip.Addr]time.Duration
	GatewayOf(a spec.Address) netip.Addr
	// RepliesBy returns the hosts to which replies leave by an interface, or with an empty name those without a route.
	RepliesBy(from spec.Address, ifname string, hosts []netip.Addr) ([]netip.Addr, error)

	// TestClient and TestHandshake are the client's part in a test handshake, and ExpectHandshake the server's.
	TestClient(a spec.Address) (spec.TestClient, error)
	TestHandshake(a spec.Address, test spec.HandshakeTest) (spec.Step, error)
	ExpectHandshake(a spec.Address, client netip.AddrPort) error
	// SendTestDatagram is the client's part in the test of a UDP port. TestDatagramPassed reports whether such a
	// datagram has passed this node's firewall since the last call.
	SendTestDatagram(a spec.Address, test spec.HandshakeTest) error
	TestDatagramPassed(a spec.Address, client netip.AddrPort) (bool, error)
}

// Readiness knows which services this node can serve.
type Readiness interface {
	Faults() (faults cause.Faults, fallback map[string]bool)
	Has(service string, c cause.Cause) bool
	HoldDown(service string, c cause.Cause, text string, longest bool) time.Duration
	EndHoldDown(service string, c cause.Cause, repaired bool)
	Recovered(service string) time.Time
}

const (
	// busyStep is the time between two steps while there are clients or faults, and idleStep otherwise.
	busyStep, idleStep = 200 * time.Millisecond, time.Second
	// stalled is the pause of this process after which conntrack may have forgotten a sampled flow.
	stalled = 3 * time.Second
	// maxJobs limits the work under way, so that a fault of many services costs no lease.
	maxJobs = 4
)

// Part names the watch for the supervisor.
const Part = "handshake watch"

// A Monitor is this node's part in the watch.
type Monitor struct {
	Config

	mu        sync.Mutex // guards what follows and all in it; whoever has it calls nothing that blocks
	state     *cluster.State
	entries   map[netip.Addr]string // by the state
	addresses map[netip.Addr]*address
	pings     map[netip.Addr]*pings // by the address from which they leave
	services  map[string]*service
	tallies   map[string]*tally // by service
	jobs      int
	results   []func(now time.Time) // of jobs that have ended
	survey    survey
	tests     uint16 // counts test handshakes, for their ports
	warnings  []warning.Warning

	failing atomic.Bool // see Failing

	// Only Run uses these.
	samples samples
	stepped time.Time
	replays replays
	work    sync.WaitGroup

	gatewayTested time.Time // when Run last began a test of a gateway
}

// New returns the Monitor of a node. Nothing runs before Run.
func New(c Config) *Monitor {
	return &Monitor{Config: c, samples: samples{}, tallies: map[string]*tally{}}
}

// Run watches until ctx ends.
func (m *Monitor) Run(ctx context.Context) error {
	defer m.work.Wait()
	defer m.failing.Store(false)
	m.mu.Lock()
	m.results, m.jobs = nil, 0 // a panic may have lost some jobs
	m.survey.open = false
	for _, s := range m.services {
		s.jobRunning = false
	}
	m.mu.Unlock()
	clear(m.samples)
	m.stepped = time.Now()
	for pause := idleStep; protocol.Pause(ctx, grid.Near(pause)); {
		pause = idleStep
		if m.step(ctx) {
			pause = busyStep
		}
	}
	return nil
}

// Warnings are the faults for which nothing moves.
func (m *Monitor) Warnings() []warning.Warning {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.warnings
}

// Failing reports that clients fail, and that a failed test would end all proof of service. A node that has no TCP to
// its peer cannot ask for a test, so the survivor takes that loss for the failed test (S21).
func (m *Monitor) Failing() bool { return m.failing.Load() }

// step takes in the new samples and judges each service. It reports whether the next step should come soon.
func (m *Monitor) step(ctx context.Context) (busy bool) {
	m.follow()
	m.mu.Lock()
	results := m.results // before the sightings, which then have the SYNs of these tests
	m.results = nil
	m.mu.Unlock()
	sightings, questions := m.Network.Sightings(), m.Network.Questions()
	now := time.Now()
	// Without a lease, clients fail for a known reason. After a long pause of this process, conntrack may have
	// forgotten the sampled flows. Either way the samples show nothing.
	blind := !m.HasLease() || now.Sub(m.stepped) > stalled
	m.stepped = now
	if blind {
		clear(m.samples)
		sightings, questions = nil, nil
	}
	fresh := m.samples.noteSightings(now, sightings)
	m.replays.leaveOut(m.samples, fresh, m.Released())
	ended := m.lookUp(now)
	settled := m.samples.settle(ended)
	routing := m.routesOf(settled)
	faults, _ := m.Ready.Faults()
	alone := m.Alone()
	m.findGateways(now, questions)

	m.mu.Lock()
	defer m.mu.Unlock()
	m.distribute(now, fresh, ended, questions)
	m.count(now, settled, routing)
	for _, seen := range sightings {
		if s := m.serviceOf(seen.Flow); seen.Test && s != nil && s.ports[portOf(seen.Flow)] != nil {
			s.ports[portOf(seen.Flow)].lastTestSYN = now
		}
	}
	for _, result := range results {
		result(now)
	}
	var warnings []warning.Warning
	failing := false
	for _, name := range slices.Sorted(maps.Keys(m.services)) {
		s := m.services[name]
		if faults.Cause(name) < cause.Handshakes { // a health check or the segment test knows more
			m.endYield(s, true)
			s.reset()
			continue
		}
		s.follow(now, !blind)
		m.decide(ctx, now, s, alone)
		found := s.warnings(now)
		if found == nil {
			found = m.compareTallies(ctx, now, s)
		}
		warnings = append(warnings, found...)
		failing = failing || slices.ContainsFunc(s.allPorts(), func(p *port) bool { return p.failsWithoutPeer(now, s.ownsSince) })
		busy = busy || s.yield != nil || s.jobRunning || s.expectsClients(now)
	}
	m.warnings = append(warnings, m.arrivalWarnings(now, blind)...)
	m.surveyIfDue(ctx, now)
	m.noteFailing(failing, blind)

	return busy || len(m.samples) > 0 || len(fresh) > 0 // fresh ones may have been left out
}

// noteFailing keeps the result for [Monitor.Failing]. A node without a lease sends no SYN-ACK, which would make a few
// earlier failures look like a fault. So no fault begins while the node is blind, but one that has begun stays.
func (m *Monitor) noteFailing(failing, blind bool) {
	m.failing.Store(failing && (!blind || m.Failing()))
}

// lookUp asks conntrack about the samples that are due, and returns those with a new result.
func (m *Monitor) lookUp(now time.Time) []result {
	flows := m.samples.due(now)
	if len(flows) == 0 {
		return nil
	}
	steps, err := m.Network.Steps(flows)
	if err != nil || time.Since(now) > stalled {
		m.Log.Debug("cannot look up sampled flows", "error", err)
		clear(m.samples)
		return nil
	}
	return m.samples.judge(now, flows, steps, m.Network.HalfOpen)
}

// distribute gives the services and addresses what the step has found. The caller holds the lock.
func (m *Monitor) distribute(now time.Time, fresh []spec.Sighting, ended []result, questions []spec.Question) {
	for _, s := range fresh {
		if a := m.addresses[s.Server.Addr()]; a != nil {
			a.arrive(now, s)
		}
	}
	for _, q := range questions {
		if a := m.addresses[q.About]; a != nil {
			a.hear(q)
		}
	}
	for _, r := range ended {
		if s := m.serviceOf(r.Flow); s != nil {
			s.record(r)
			s.at.hosts = s.at.hosts.note(r)
		}
	}
}

func (m *Monitor) serviceOf(f spec.Flow) *service {
	a := m.addresses[f.Server.Addr()]
	if a == nil {
		return nil
	}
	decider, _ := a.Decider(uint8(f.Protocol), f.Server.Port())
	return m.services[decider.Name]
}

func portOf(f spec.Flow) spec.Port { return spec.Port{Protocol: f.Protocol, Number: f.Server.Port()} }

// follow makes addresses and services match the newest state. A service whose address or ports have changed
// begins anew.
func (m *Monitor) follow() {
	st := m.State()
	m.mu.Lock()
	same := st == m.state
	m.mu.Unlock()
	if same {
		return
	}
	all := m.Addresses(st)
	m.mu.Lock()
	defer m.mu.Unlock()
	addresses, services := map[netip.Addr]*address{}, map[string]*service{}
	for _, at := range all {
		a := m.addresses[at.Addr]
		if a == nil || a.Relay().Unicast != at.Relay().Unicast {
			a = &address{}
		}
		a.Address = at
		a.shared = false
		addresses[at.Addr] = a
		a.standsBy = at.Single() && role.ActiveNode(st, at.Services[0].Name) != m.Node
		for _, v := range at.Services {
			if !st.Services[v.Name].Allows(m.Node) || a.standsBy {
				continue
			}
			s := m.services[v.Name]
			if s == nil || s.at != a || !slices.Equal(s.named, v.Ports) {
				s = newService(v, a)
			}
			s.repliesToAll = v.RepeatUDP
			s.followMap(st.Services[v.Name], m.Node)
			a.shared = a.shared || st.Services[v.Name].Map.Any(func(slot cluster.Slot) bool { return slot.Owner != m.Node })
			services[v.Name] = s
		}
	}
	for name, was := range m.services {
		if services[name] != was {
			m.endYield(was, true)
			was.at.notePassed(was)
		}
	}
	m.state, m.addresses, m.services = st, addresses, services
	m.followPings(all)
	m.entries = st.Entries()
}
