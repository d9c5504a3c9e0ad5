// Package segment tests all the time whether clients can reach this node.
//
// Every node sends signed beacons to the virtual IPs, as a client would. A node that misses a peer's
// beacons asks the peer over TCP whether it sent any: a paused, restarting or older agent sends none,
// and that says nothing about the network. While beacons are lost, both nodes also watch for client
// traffic and ask their gateway. That tells which of them is on the wrong side. While beacons pass,
// one node asks the gateway for all, because they may be cut off together.
//
// A node gives up a service only to a peer that is shown to be better off. Otherwise nothing moves,
// and the status warns. docs/internals/protocol.md has the rules N1 to N8, and U10.
package segment

import (
	"context"
	"log/slog"
	"net/netip"
	"sync"
	"time"

	"earshot/coordinator/protocol"
	"earshot/internal/cause"
	"earshot/internal/grid"
	"earshot/internal/incarnation"
	"earshot/internal/warning"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// Config is what a Monitor works with.
type Config struct {
	Node    string
	Lease   time.Duration
	Keys    protocol.BeaconKeys
	Key     []byte // signs beacons if Keys is nil
	Process *incarnation.Number
	Store   Store
	Network Network
	Kernel  Kernel
	Ready   Readiness
	Peers   protocol.Peers
	Answers func() bool // whether this node has a lease
	// Promises takes the messages of SendPromises, each once. It must not block, and may be nil.
	Promises  func(server string, message []byte)
	Standings Standings // may be nil
	Clients   Clients   // nil if the node watches none
	Log       *slog.Logger
}

// Standings gives each beacon a part, and takes that of each new beacon of a peer. Neither method may block.
type Standings interface {
	Standing(leased bool) []byte
	HearStanding(server string, part []byte)
}

// Store is the replicated state.
type Store interface {
	State() *cluster.State
	ServerID() string
}

// Network is the clients' segment.
type Network interface {
	// SendBeacon sends a message as a client would. Its error means that none has left.
	SendBeacon(to []spec.Address, message []byte) error
	// SendFullBeacon pads it to the smallest MTU of the nodes.
	SendFullBeacon(to spec.Address, message []byte) error
	// Beacons reads all messages that have come by now. It does not block.
	Beacons() [][]byte
	// SendRelayTest and RelayTests are the same for messages that travel as relayed frames do.
	SendRelayTest(to spec.Address, message []byte) error
	RelayTests() [][]byte
	// SendShortRelayTest sends one that is not padded to the MTU.
	SendShortRelayTest(to spec.Address, message []byte) error
	// ReplyRoute says how replies from the address leave for other networks.
	ReplyRoute(from spec.Address) (spec.ReplyRoute, error)
	// RepliesBy returns the hosts to which replies leave by an interface; with an empty name, those that have no route.
	RepliesBy(from spec.Address, ifname string, hosts []netip.Addr) ([]netip.Addr, error)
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
	// HasMap and Applied tell whether the kernel has the rules of a state. Beacons need them.
	HasMap() bool
	Applied() uint64
	// NewMACs are the MACs of this node that the state lacks, by address.
	NewMACs() map[string]string
	// AnnounceAgain sends gratuitous ARP and unsolicited neighbour advertisements, if the node has a lease.
	AnnounceAgain()
}

// Readiness knows which services this node can serve.
type Readiness interface {
	NotReady() (reasons map[string]string, fallback map[string]bool)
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

	mu       sync.Mutex // guards what follows; whoever has it calls nothing that blocks
	paths    map[netip.Addr]*path
	contacts map[netip.Addr]*contact
	peers    map[string]*peer      // the other living nodes that serve clients, by name
	names    map[string]string     // of these, by server id
	last     map[string]lastBeacon // of all nodes, by server id
	rejoined time.Time             // see Rejoined
	linkBack map[string]time.Time  // when a link that was down may have returned, by service
	number   uint32                // of the last beacon
	relayed  [][]byte              // messages for the survivor
	warnings []warning.Warning

	// Only Run uses these.
	state    *cluster.State
	targets  []target
	entries  map[netip.Addr]string
	known    map[netip.Addr]uint64 // the index of a state that has the address
	gateways map[network]existence
	calls    sync.WaitGroup
}

// New returns the Monitor of a node. Nothing runs before Run.
func New(c Config) *Monitor {
	return &Monitor{
		Config: c, pace: paceOf(c.Lease), paths: map[netip.Addr]*path{}, peers: map[string]*peer{},
		known: map[netip.Addr]uint64{}, last: map[string]lastBeacon{}, contacts: map[netip.Addr]*contact{},
		linkBack: map[string]time.Time{}, gateways: map[network]existence{},
	}
}

// Run tests the segment until ctx ends.
func (m *Monitor) Run(ctx context.Context) error {
	defer m.keepPaths(nil)
	defer m.calls.Wait()
	for protocol.Pause(ctx, grid.Near(m.pace.interval)) {
		m.follow()
		m.noteLinks()
		paths := m.allPaths()
		// The reports are older than the observations that they are compared with.
		peers := m.reports(time.Now())
		for _, p := range paths {
			m.lookUpRoute(p, peers)
			m.sendDue(p)
			m.sendFull(p)
		}
		m.read()
		for _, p := range paths {
			m.watch(p, peers)
			m.watchDelivery(p)
		}
		m.askGateways(paths)
		m.ask(ctx)
		m.Ready.Report(cause.FromSegment, m.decide(paths, peers))
	}
	return nil
}

// Warnings are the faults of the segment for which nothing moves.
func (m *Monitor) Warnings() []warning.Warning {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.warnings
}

// pace has the times of the test.
type pace struct{ interval time.Duration } // between two beacons

// paceOf slows the test down with a long lease, which stands for a slow site.
func paceOf(lease time.Duration) pace { return pace{max(200*time.Millisecond, lease/5)} }

// suspect is the silence after which a node asks its peer.
func (p pace) suspect() time.Duration { return 3 * p.interval }

// window is the silence that counts, if the peer has sent minSent beacons in it.
func (p pace) window() time.Duration { return 5 * p.interval }

// slow is the time between two requests to a peer in a lasting fault.
func (p pace) slow() time.Duration { return 5 * p.interval }

// stale is the age at which a report is dropped.
func (p pace) stale() time.Duration { return 3 * p.slow() }

// RepairTime is how long a node may take to notice the end of a fault of some age: a beacon, the peer's
// report of it, and the next decision.
func RepairTime(lease, age time.Duration) time.Duration {
	p := paceOf(lease)
	if age < quickCalls*p.interval {
		return 3 * p.interval
	}
	return 3*p.interval + p.slow()
}

// minSent is how many beacons in a row must be lost. At 1 % loss that happens once in 10^8 windows.
const minSent = 4
