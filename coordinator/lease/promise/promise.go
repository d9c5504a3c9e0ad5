package promise

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"earshot/coordinator/lease"
	"earshot/coordinator/protocol"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// Config is what an Exchange works with.
type Config struct {
	Node   string
	Timing protocol.Timing
	Store  Store
	Wire   Wire
	Kernel Kernel
	Lease  *lease.Holder
	// Address returns where this process listens. A clone at another address must not ask (V3).
	Address func() string
	// Progress is what this node knows of all nodes' maps.
	Progress *protocol.ProgressBoard
	// Claims is called before each request and promise. It reports whether this node serves by a claim: then it neither
	// asks nor promises.
	Claims func() bool
	// Faulty reports whether clients of this node's buckets fail.
	Faulty func() bool
	// HasLeader reports whether Raft knows a leader. It may be nil.
	HasLeader func() bool
	// Overdue is called while the lease may soon end. It may be nil.
	Overdue func()
	// Listen is called with the virtual IPs at which beacons must be heard.
	Listen func([]spec.Address)
	Log    *slog.Logger
}

// Store is the replicated state, and the log that keeps this voter's promises.
type Store interface {
	State() *cluster.State
	Newest() *cluster.State
	Servers() []cluster.Server
	ServerID() string
	LastChange() uint64
	// Promise has the log hold back the node's death for its lease. It returns false if the log disagrees with the node
	// or with the sum of the voters (Q2, Q3).
	Promise(n cluster.Node, voters uint64) bool
	Applied() (index, term uint64)
	// CatchUp applies the log up to an entry that a peer has applied, and that is therefore committed.
	CatchUp(index, term uint64)
}

// Wire is the clients' network. Poll calls [Exchange.Hear] for all messages that have come.
type Wire interface {
	SendPromises(to []spec.Address, message []byte)
	Poll()
}

// Kernel has the rules of this node.
type Kernel interface {
	Addresses(st *cluster.State) []spec.Address
	Applied() uint64
	// Fence closes the services that need a quorum, or opens them. It reports whether the kernel has done so.
	Fence(on bool) (done bool)
}

// An Exchange asks for promises for this node, and gives this voter's promises to its peers.
type Exchange struct {
	Config
	heard chan struct{}

	mu       sync.Mutex
	peers    map[string]*peer // by server id
	requests []request        // this node's own, the oldest first
	pair     uint64           // the index of the newest change of a pair that a peer has reported
	present  presence

	// Only Run uses these.
	sent            time.Time // the last message
	addresses       []spec.Address
	lookedUpAt      time.Time
	logged          bool      // the log says that the node serves by promises
	firstMajorityAt time.Time // see deferToLeader
}

// A peer is what is known of another node from its last message.
type peer struct {
	header
	receivedAt time.Time
	promised   time.Time // when the last request came that has got this voter's promise
}

// New returns the Exchange of a node. Nothing runs before Run.
func New(c Config) *Exchange {
	return &Exchange{Config: c, heard: make(chan struct{}, 1), peers: map[string]*peer{}}
}

// Run takes part until ctx ends. It sleeps while the leader renews all leases.
func (x *Exchange) Run(ctx context.Context) error {
	for {
		var due <-chan time.Time
		again := x.step()
		if again {
			due = time.After(x.Timing.Renew / 3)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-due:
		case <-x.heard:
		case <-x.Lease.Overdue:
			if x.Overdue != nil {
				x.Overdue()
			}
		}
	}
}

// Hear takes in the message from a peer's beacon.
func (x *Exchange) Hear(server string, data []byte) {
	m, ok := decode(data)
	if !ok || server == x.Store.ServerID() {
		return
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.peers[server] == nil {
		x.peers[server] = &peer{}
	}
	x.peers[server].header = m.header
	x.peers[server].receivedAt = time.Now()
	x.pair = max(x.pair, m.Pair)
	notePromises(x.requests, server, m)
	protocol.Signal(x.heard)
}

// Serving reports whether this node serves by promises alone. If so, it returns the other servers that have a lease,
// and for each whether its clients fail.
func (x *Exchange) Serving() (faulty map[string]bool, serving bool) {
	now := time.Now()
	from, promised := x.Lease.PromisedFrom()
	if !promised || now.Before(from) || x.Lease.Left(now) == 0 {
		return nil, false
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	faulty = map[string]bool{}
	for server, p := range x.peers {
		if p.Serves && now.Sub(p.receivedAt) < p.Lease {
			faulty[server] = p.Faulty
		}
	}
	return faulty, true
}

// PairEnded reports whether a peer knows that the pair of the given state has ended. A node of that pair must then not
// claim (S23).
func (x *Exchange) PairEnded(st *cluster.State) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return st.Pair.On() && x.pair > st.Pair.Since
}

// Noticed reports whether this node may take a first lease after the end of a pair. A node that has missed that end may
// claim, so it must first have had a lease's time to hear this node (S23).
func (x *Exchange) Noticed() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	st := x.Store.State()
	for _, name := range st.Pair.Unaware {
		if name != x.Node && !x.present.noticed(time.Now(), st.Nodes[name].Lease, x.longestBreak()) {
			return false
		}
	}
	return true
}
