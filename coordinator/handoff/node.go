package handoff

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"earshot/coordinator/handoff/successor"
	"earshot/coordinator/handoff/switchover"
	"earshot/coordinator/protocol"
	"earshot/coordinator/readiness"
	"earshot/coordinator/status/metrics"
	"earshot/coordinator/status/warning"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// Config is what a node's handoffs need to know, and what they work with.
type Config struct {
	Node   string
	Timing protocol.Timing
	// Services come from this node's config file, which names the node's interfaces.
	Services []cluster.Definition
	// Initial are the initial services of the config file, which also name interfaces. See [Node.SetInitial].
	Initial []cluster.Definition
	Store   Store
	// Newest returns the state with all commands in this node's log, committed or not. If nil, the applied state counts.
	Newest    func() *cluster.State
	RoleHook  RoleHook // may be nil
	View      *View    // nil: the applied state is taken for the whole log
	Kernel    Kernel   // nil on a witness
	Peers     protocol.Peers
	Board     *protocol.ProgressBoard // the progress of all nodes
	Readiness *readiness.Node
	Lease     Lease
	Leader    Leader
	Successor *successor.Successor // keeps SYNs for failovers; may be nil
	Work      func()               // is called before work that may take some milliseconds; may be nil
	// Heard returns when the last beacon of a server came; may be nil.
	Heard func(serverID string) time.Time
	// Stalled returns for how long nothing has reached a server's connections, as its beacons report; may be nil.
	Stalled func(serverID, service string) time.Duration
	// CutOff returns when this node may last have been cut off from a service's clients, and Rejoined when a partition
	// last ended. Both may be nil.
	CutOff   func(service string) time.Time
	Rejoined func() time.Time
	// Unasked is CutOff for the clients that reach this node while its gateway is silent. It may be nil.
	Unasked func(service string) time.Time
	// LastNode names the peer that serves as the last node, by a claim, while this node has no lease; may be nil.
	LastNode func() string
	// HasClaimed reports whether a server has claimed as the last node since its last ordinary lease; may be nil.
	HasClaimed func(serverID string) bool
	Log        *slog.Logger
}

// Store is the replicated state.
type Store interface {
	// State is the newest applied state. It is never written to again.
	State() *cluster.State
	// Changed signals after each applied command.
	Changed() (<-chan struct{}, func())
	// LastCommand is the index of the newest command in this node's log.
	LastCommand() uint64
}

// appliedLog is a log that has only what is applied.
type appliedLog struct{ Store }

func (l appliedLog) Newest() *cluster.State { return l.State() }

// Lease is this node's lease.
type Lease interface {
	// MapApplied says that the kernel has a newer map, for which a grant may wait (P3).
	MapApplied(index uint64)
	// RenewNow asks for a renewal, which reports this node's progress to the leader.
	RenewNow()
	// Granted reports whether this process has had a lease.
	Granted() bool
	Left(now time.Time) time.Duration
}

// Leader is the way to the node that leads, which may be this node.
type Leader interface {
	// Execute has the leader commit a command. It waits for a leader until ctx ends.
	Execute(ctx context.Context, c cluster.Command) error
	// EndDrains is Execute for the ends of several drains. After an error, some of them may be committed.
	EndDrains(ctx context.Context, ends []cluster.EndDrain) error
	// ProgressChanged says that this node's kernel is further than it was.
	ProgressChanged()
}

// Node is one node's part in all handoffs.
type Node struct {
	shared    *shared
	applier   *applier
	roles     *switchover.Controller
	progress  *progress
	cleaner   *conntrackCleaner
	untracked *untracked
	queue     *packetQueue
	drains    *drainer
	graces    *graces
	redirects *redirects
	removals  *removals
	counter   *flowCounter
	udp       *udpMover
	idle      *idleMover
	announcer *announcer
}

// New joins the parts. Nothing runs before Run.
func New(c Config) *Node {
	// Each part is built after the parts that it calls. To wake a later part, it gets that part's channel.
	wakeApplier, wakeDrainer, wakeQueue := newSignal(), newSignal(), newSignal()
	s := newShared(c, wakeQueue)
	n := &Node{shared: s}
	n.progress = &progress{shared: s, wake: newSignal(), wakeDrainer: wakeDrainer}
	n.queue = newPacketQueue(s, wakeQueue)
	n.udp = &udpMover{shared: s, progress: n.progress, wake: newSignal()}
	n.graces = newGraces(s, wakeApplier)
	n.drains = newDrainer(s, n.progress, n.udp, n.graces, wakeDrainer)
	n.idle = &idleMover{shared: s, progress: n.progress, limits: n.drains.limits}
	n.redirects = &redirects{shared: s, graces: n.graces, drains: n.drains, members: map[netip.Addr]bool{}}
	n.removals = &removals{shared: s, drains: n.drains, wake: newSignal()}
	n.counter = &flowCounter{shared: s, drains: n.drains, token: make(chan struct{}, 1)}
	n.announcer = &announcer{shared: s, wake: newSignal(), switched: newSignal()}
	// The cleaner and untracked call each other, so untracked finds the cleaner through n.
	lastServices := func() []spec.Service { return n.cleaner.lastServices() }
	n.untracked = &untracked{shared: s, services: lastServices, wake: newSignal(), due: bucketSets{}}
	n.cleaner = newConntrackCleaner(c.Kernel, c.Log, n.untracked.add)
	n.roles = switchover.New(switchover.Config{
		Node: c.Node, Timing: c.Timing, Store: c.Store, Newest: c.Newest, Lease: c.Lease, Readiness: c.Readiness,
		Peers: c.Peers, Hook: c.RoleHook, CutOff: s.cutOff,
		Applier: switchoverApplier{shared: s, drains: n.drains, wake: wakeApplier},
	})
	n.applier = &applier{
		shared: s, progress: n.progress, cleaner: n.cleaner, drains: n.drains, graces: n.graces,
		announcer: n.announcer, roles: n.roles, removals: n.removals,
		departing:  departing{queue: n.queue, undecidableWait: c.Timing.Lease / 4},
		newBuckets: newBuckets{time: c.Timing.AskNewBuckets},
		takeovers:  takeoverTimes{times: metrics.NewTimes()}, installs: metrics.NewTimes(),
		wakeQueue: wakeQueue, moved: wakeApplier, drifted: newSignal(), claims: make(chan claim),
	}
	return n
}

// newSignal returns a channel for protocol.Signal.
func newSignal() chan struct{} { return make(chan struct{}, 1) }

// Run takes part in handoffs until ctx ends. It calls ready when the kernel has the newest map.
func (n *Node) Run(ctx context.Context, ready func()) error {
	if n.shared.Kernel == nil {
		return n.follow(ctx, ready)
	}
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return n.applier.run(ctx, ready) })
	g.Go(func() error { return n.shared.Successor.Run(ctx) })
	g.Go(func() error { return n.progress.run(ctx) })
	g.Go(func() error { return n.cleaner.run(ctx) })
	g.Go(func() error { return n.untracked.run(ctx) })
	g.Go(func() error { return n.queue.read(ctx) })
	g.Go(func() error { return n.queue.run(ctx) })
	g.Go(func() error { return n.drains.run(ctx) })
	g.Go(func() error { return n.graces.run(ctx) })
	g.Go(func() error { return n.redirects.run(ctx) })
	g.Go(func() error { return n.removals.run(ctx) })
	g.Go(func() error { return n.udp.run(ctx) })
	g.Go(func() error { return n.idle.run(ctx) })
	g.Go(func() error { return n.roles.Run(ctx) })
	g.Go(func() error { return n.announcer.run(ctx) })
	g.Go(func() error { return n.announcer.followOwnMACs(ctx) })
	g.Go(func() error { return n.shared.Kernel.Watch(ctx, n.applier.drift) })
	return g.Wait()
}

// Progress is how far this node's kernel is.
func (n *Node) Progress() protocol.Progress { return n.progress.own() }

// Applied is the index of the newest map of this cluster that the kernel has.
func (n *Node) Applied() uint64 { return n.progress.appliedMap() }

// Writing is how many buckets are being changed in the kernel now.
func (n *Node) Writing() int { return int(n.applier.writing.Load()) }

// SlowMaps reports whether the kernel's last update took long. The regular comparison of the tables counts as one.
func (n *Node) SlowMaps() bool { return n.applier.slow.Load() }

// HasMap reports whether this process has brought a map into the kernel.
func (n *Node) HasMap() bool { return n.shared.published.Load() != nil }

// Releasing reports whether a bucket may have been closed and its new owner does not know it yet.
func (n *Node) Releasing() bool { return n.applier.departing.closing.Load() || n.progress.pending() }

// KeepBuckets has the kernel go on with each bucket that moves from here on. The agent is about to end, and could not
// report its release. Nobody would serve it until the next agent runs.
func (n *Node) KeepBuckets() { n.applier.departing.agentEnds.Store(true) }

// Released reports whether no owner of a bucket waits for this node's release.
func (n *Node) Released(slot cluster.Slot) bool {
	return !slices.Contains(slot.FormerOwners, n.shared.Node) || hasReleased(n.shared.Node, n.progress.own(), slot)
}

// TakingOver reports whether the kernel queues packets of a bucket that the node takes over.
func (n *Node) TakingOver() bool { return n.shared.openBuckets().queued.any() }

// AskedUntil is until when new owners may ask this node about the flows of buckets that it has
// released.
func (n *Node) AskedUntil() time.Time { return n.drains.askedUntil() }

// PartitionEnded has the graces start again at once. Until they do, the kernel may reset the connections of a peer whose
// clients have just come within reach (G3). And those clients need the cluster MAC again (N9).
func (n *Node) PartitionEnded() {
	protocol.Signal(n.graces.wake)
	if macs := n.shared.alone.Swap(nil); macs != nil && len(*macs) > 0 {
		protocol.Signal(n.applier.moved)
	}
}

// GiveUpFlows ends all drains of this node: its flows are lost.
func (n *Node) GiveUpFlows() {
	n.shared.Readiness.GiveUpFlows()
	n.drains.wakeUp()
}

// Announce sends gratuitous ARP for the virtual IPs, and wakes the parts that wait for a lease. Call it when the node
// has just got its lease.
func (n *Node) Announce() {
	n.shared.Successor.Leased()
	n.drains.wakeUp()
	n.applier.announce()
	n.roles.Wake()
}

// AnnounceAgain repeats the announcement if the node has a lease. The network may have missed the last announcement.
func (n *Node) AnnounceAgain() { n.applier.announceAgain() }

// HasFlows reports which of the flows this node has.
func (n *Node) HasFlows(flows []spec.Flow) ([]bool, error) {
	if n.shared.Kernel == nil {
		return make([]bool, len(flows)), nil
	}
	return n.udp.has(flows)
}

// Uncut reports that no drain of this node has recently ended with flows left, so that HasFlows has forgotten nothing.
// Call it after HasFlows. See protocol.FlowOwnerAnswer.Uncut.
func (n *Node) Uncut() bool { return n.drains.ends.uncut() }

// AskAgain handles protocol.PathAskAgain, by which a former owner hands over UDP flows (P31).
func (n *Node) AskAgain(ctx context.Context, _ struct{}) (struct{}, error) {
	if n.shared.Kernel == nil {
		return struct{}{}, nil
	}
	return struct{}{}, n.queue.askAgain(ctx)
}

// Flows counts this node's flows, or returns what it counted a moment ago.
func (n *Node) Flows() (protocol.FlowsAnswer, error) { return n.counter.answer() }

// Services are this node's services, without its part of their buckets.
func (n *Node) Services() []spec.Service { return n.shared.byMap(n.shared.served()).Services }

// SetInterfaces sets the interfaces that this node's config file names for the services.
func (n *Node) SetInterfaces(services []cluster.Definition) {
	n.shared.setInterfaces(services)
	protocol.Signal(n.applier.moved)
}

// Problems returns the texts of the Warnings.
func (n *Node) Problems() []string { return warning.Texts(n.Warnings()) }

// Warnings returns what is wrong with the map in the kernel, the packet queues and the servers of active roles.
func (n *Node) Warnings() []warning.Warning {
	all := n.roles.Warnings()
	if err := n.applier.trouble.Err(); err != nil {
		all = append(all, warning.MapNotApplied.New("it cannot update its nftables rules: %v", err))
	} else if began := n.applier.writeBegan.Load(); began != nil && time.Since(*began) > max(n.shared.Timing.Lease, time.Second) {
		all = append(all, warning.MapNotApplied.New("it is still writing its nftables rules, so some of its clients wait"))
	}
	if err := n.queue.trouble.Err(); err != nil {
		all = append(all, warning.QueueFailed.New("it cannot queue packets, so new connections are delayed while clients move: %v", err))
	}
	return append(all, n.shared.Successor.Warnings()...)
}
