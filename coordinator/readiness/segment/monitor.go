package segment

import (
	"context"
	"log/slog"
	"net/netip"
	"sync"
	"time"

	"earshot/coordinator/protocol"
	"earshot/coordinator/protocol/beacon"
	"earshot/coordinator/status/warning"
	"earshot/internal/grid"
	"earshot/nft/spec"
	"earshot/raftstore/cause"
	"earshot/raftstore/cluster"
)

// Config is what a Monitor works with.
type Config struct {
	Node     string
	Lease    time.Duration
	Bus      *beacon.Bus
	Store    Store
	Network  Network
	Kernel   Kernel
	Ready    Readiness
	Peers    protocol.Peers
	HasLease func() bool // whether this node has a lease
	Decides  func() bool // whether this node leads or claims
	// Alone reports that the peers are gone, although no leader can say so.
	Alone func() bool
	// Claims reports that this node serves by a claim.
	Claims func() bool
	// Logged is the state with all commands of this node's log, also if no leader has confirmed them.
	Logged func() *cluster.State
	// HearsNoClient reports that this node claims, and has heard no client.
	HearsNoClient func() bool
	Clients       Clients // nil if the node watches none
	Log           *slog.Logger
}

// Store is the replicated state.
type Store interface {
	State() *cluster.State
}

// Network is the clients' segment.
type Network interface {
	// Only the Bus uses these methods. They are here because the agent passes one value for both.
	beacon.Network
	// ReplyRoute says how replies from the address leave for other networks.
	ReplyRoute(from spec.Address) (spec.ReplyRoute, error)
	// RepliesBy returns the hosts whose replies leave by an interface. With an empty name, it returns the hosts without
	// a route.
	RepliesBy(from spec.Address, ifname string, hosts []netip.Addr) ([]netip.Addr, error)
	// Routed returns the hosts whose replies go through a router.
	Routed(from spec.Address, hosts []netip.Addr) ([]netip.Addr, error)
	// Gateway reports whether the default gateway replies. It sends a request a second until Unwatch is called.
	Gateway(a spec.Address) (spec.GatewayState, error)
	// Watch reports what came from outside the cluster since the last call. It slows every frame
	// down until Unwatch is called.
	Watch(a spec.Address) (spec.Outside, error)
	Unwatch(a spec.Address)
	// WatchDelivery reports whether segments of open connections have reached their sockets since the last call, or were
	// all dropped on this node. A call without addresses ends the watch.
	WatchDelivery(at spec.Address, to []netip.Addr) (delivered, dropped bool, err error)
	// SetNodes says how many nodes share the segment's budget of ARP packets.
	SetNodes(n int)
}

// Kernel has the rules of this node.
type Kernel interface {
	// Addresses are the virtual IPs of a state, as this node has them.
	Addresses(st *cluster.State) []spec.Address
	// HasMap and Applied show whether the kernel has the rules of a state. Without those rules no beacon arrives.
	HasMap() bool
	Applied() uint64
	// NewMACs are the MACs of this node that the state lacks, by address.
	NewMACs() map[string]string
	// AnnounceAgain sends gratuitous ARP and unsolicited neighbour advertisements, if the node has a lease.
	AnnounceAgain()
	// UseOwnMAC gives clients this node's own MAC for these virtual IPs, and the cluster MAC for all others.
	UseOwnMAC(addresses []netip.Addr)
}

// Readiness knows which services this node can serve.
type Readiness interface {
	NotReady() (reasons map[string]string, fallback map[string]bool)
	// Unrepaired has the age of a server's failure, by service, while nothing has shown a repair.
	Unrepaired() map[string]time.Duration
	// LinkDown reports that the node's own interface or rules cannot serve the service.
	LinkDown(service string) bool
	// Report takes the faults for which the node gives up services.
	Report(source cause.Source, faults cause.Faults)
}

// Part names the test for the supervisor.
const Part = "segment test"

// A Monitor is this node's part in the test.
type Monitor struct {
	Config
	pace pace

	mu       sync.Mutex // guards what follows; whoever has it calls neither the Bus nor anything that blocks
	paths    map[netip.Addr]*path
	peers    map[string]*peer     // the other living nodes that serve clients, by name
	names    map[string]string    // the peers' names, by server id
	linkBack map[string]time.Time // when a link that was down may have returned, by service
	gateways map[network]*gatewayRecord
	// signsAsked is when the survivor last asked for the gateways.
	signsAsked time.Time
	warnings   []warning.Warning

	// Only Run uses these.
	state   *cluster.State
	targets []target
	entries map[netip.Addr]string
	known   map[netip.Addr]uint64 // the index of the first state that had the address
	alone   alone
	calls   sync.WaitGroup
}

// New returns the Monitor of a node. Nothing runs before Run.
func New(c Config) *Monitor {
	return &Monitor{
		Config: c, pace: paceOf(c.Lease), paths: map[netip.Addr]*path{}, peers: map[string]*peer{},
		known: map[netip.Addr]uint64{}, linkBack: map[string]time.Time{}, gateways: map[network]*gatewayRecord{},
	}
}

// Run tests the segment until ctx ends.
func (m *Monitor) Run(ctx context.Context) error {
	defer m.keepPaths(nil)
	defer m.calls.Wait()
	defer m.useOwnMAC(nil)
	for protocol.Pause(ctx, grid.Near(m.pace.Interval)) {
		m.follow()
		m.noteLinks()
		paths := m.allPaths()
		// The reports are older than the observations that they are compared with.
		peers := m.reports(time.Now())
		if len(peers) > 0 && m.Alone() { // this node must be ready to claim
			peers = nil
		}
		for _, p := range paths {
			m.lookUpRoute(p, peers)
			m.sendDue(p)
			m.sendFull(p)
			m.reportGroups(p)
		}
		m.shareEffects(paths)
		m.Bus.Poll()
		unconfirmed := m.HearsNoClient()
		for _, p := range paths {
			m.watch(p, peers, unconfirmed)
			m.watchDelivery(p)
		}
		m.followAlone(paths)
		m.probeGateways(paths)
		m.ask(ctx)
		m.Ready.Report(cause.FromSegment, m.decide(paths, peers))
	}
	return nil
}

// Warnings are the faults of the segment for which nothing moves.
func (m *Monitor) Warnings() []warning.Warning {
	m.mu.Lock()
	found, awaited := m.warnings, m.awaitedGateways()
	m.mu.Unlock()
	if len(awaited) == 0 || !m.Decides() {
		return found
	}
	return m.withAwaited(found, awaited)
}

// pace has the times of the test.
type pace struct{ beacon.Pace }

func paceOf(lease time.Duration) pace { return pace{beacon.PaceOf(lease)} }

// slow is the time between two requests to a peer in a lasting fault.
func (p pace) slow() time.Duration { return 5 * p.Interval }

// stale is the age at which a report is dropped.
func (p pace) stale() time.Duration { return 3 * p.slow() }

// RepairTime is how long a node may take to notice the end of a fault of some age: a beacon, the peer's report of that
// beacon, and the next decision. A node keeps its flows for that long (N8).
func RepairTime(lease, age time.Duration) time.Duration {
	p := paceOf(lease)
	if age < quickCalls*p.Interval {
		return 3 * p.Interval
	}
	return 3*p.Interval + p.slow()
}

// minSent is how many beacons a node must have sent in a window for their loss to count.
const minSent = beacon.MinLost
