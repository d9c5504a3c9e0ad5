package survivor

import (
	"context"
	"log/slog"
	"time"

	"earshot/coordinator/protocol"
	"earshot/nft/spec"
	"earshot/raftstore/cause"
	"earshot/raftstore/cluster"
	"earshot/raftstore/incarnation"
)

// Config is what a Survivor works with.
type Config struct {
	Node   string
	Timing protocol.Timing
	Keys   protocol.BeaconKeys
	Key    []byte // signs beacons if Keys is nil
	Store  Store
	Wire   Wire
	Peers  protocol.Peers
	Lease  Lease
	Kernel Kernel
	Ready  Readiness
	// Learned is called when [Survivor.Known] may return other addresses. It may be nil.
	Learned func()
	// Failing reports whether the clients of this node fail. It may be nil.
	Failing func() bool
	// ProbeGateway reports whether a gateway has replied since some time, whether one has been silent, and whether most
	// clients need the silent gateway. It may be nil.
	ProbeGateway func(since time.Time) (replied, silent, needed bool)
	// PairEnded reports whether a peer knows that the pair of the state has ended (S23). It may be nil.
	PairEnded func(*cluster.State) bool
	// Lapsed is called when the peer falls silent after it has served beyond the end of this node's lease. It gets the
	// length of that time, in which the peer may have taken a role (O11). It may be nil.
	Lapsed func(time.Duration)
	// Unplugged is called while this node has neither link nor lease, with the length of that time. It is called with 0
	// when the node has a lease beside its peer again. It may be nil.
	Unplugged func(time.Duration)
	Roles     Roles // may be nil
	// PendingIn reports that the operator has run `earshot in` on this node, and the log lacks that command (S24). It
	// may be nil.
	PendingIn func() bool
	// Neighbours may be nil. Then only one of two nodes claims.
	Neighbours Neighbours
	Log        *slog.Logger
	// Process is the number that all parts of the agent share. Without it, the Survivor has its own.
	Process *incarnation.Number
}

// Store is the replicated state, and what the node remembers of its peers.
type Store interface {
	State() *cluster.State
	// Newest is the state with all commands in this node's log. Without a leader, State may be older.
	Newest() *cluster.State
	Changed() (changed <-chan struct{}, cancel func())
	Leadership() cluster.Leadership
	Servers() []cluster.Server
	Process() int64
	// LeaderHeard is when Raft last heard the leader.
	LeaderHeard() time.Time
	// Armed reports whether beacons came through when the node last had a lease. Only then it may claim (S7).
	Armed() bool
	SetArmed(armed bool) error
}

// Wire is the clients' own network.
type Wire interface {
	// SendBeacon sends a message to the virtual IPs, as a client would: once to each network. An error means that no
	// frame has left.
	SendBeacon(to []spec.Address, message []byte) error
	// Beacons reads all messages that have come by now.
	Beacons() [][]byte
	// AskKernel probes the addresses by ARP and neighbour discovery. Only a kernel with a lease replies, whether its
	// agent runs or not.
	AskKernel(about []spec.Address) error
	// KernelAnswered reports whether a reply to a probe has come since the last call.
	KernelAnswered() bool
	// WatchClients reports whether a client's frame to one of the addresses has come since the last call. The first
	// call begins to watch, and a call without addresses ends the watch.
	WatchClients(to []spec.Address) (bool, error)
	// News signals that a message or a reply to a probe has come.
	News() <-chan struct{}
}

// Lease is this node's lease.
type Lease interface {
	// Left is the rest of the lease that this process has put into the kernel.
	Left(now time.Time) time.Duration
	// HasLease reports whether the kernel has a lease, also one that the previous process has left.
	HasLease(now time.Time) bool
	// BeginClaim keeps grants of a leader out of the kernel. It does nothing, and returns false, if
	// the node has a lease or its agent ends.
	BeginClaim() bool
	// Claim lets the node serve until then.
	Claim(until time.Time) error
	// Revoke ends the lease in the kernel at once.
	Revoke() error
	// GrantWaits reports whether a leader has granted a lease for a map up to the index.
	GrantWaits(index uint64) bool
	// GrantedUntil returns the end of the longest of those leases, or zero.
	GrantedUntil(index uint64) time.Time
	// EndClaim lets grants into the kernel again.
	EndClaim()
}

// Kernel has the rules of this node.
type Kernel interface {
	// AnswerAll writes the rules of a claim: under a lease, the kernel then serves every client of the state's
	// claimable services. With nil the kernel follows the map again.
	AnswerAll(ctx context.Context, st *cluster.State) error
	// Addresses are the virtual IPs of a state, as this node has them.
	Addresses(st *cluster.State) []spec.Address
	// Guard with on has the kernel reset no connection, and queue the packets that open a flow (S17). With passes, the
	// queued packets are accepted. Otherwise they wait while the nodes are apart, and are dropped after that.
	Guard(on, apart, passes bool)
	// Held signals that the guard has queued a packet.
	Held() <-chan struct{}
	// Released reports whether the owner of a bucket need not wait for this node's release.
	Released(slot cluster.Slot) bool
	// AnnounceAgain announces the virtual IPs by ARP and neighbour discovery, if the node has a lease.
	AnnounceAgain()
}

// Readiness says which services this node cannot serve, and why.
type Readiness interface {
	NotReady() (reasons map[string]string, fallback map[string]bool)
	// Faults is NotReady with the causes.
	Faults() (faults cause.Faults, fallback map[string]bool)
}

// Roles are the services with `active: one` for which a claim has made this node the active one, while the log still
// names its peer (O12).
type Roles interface {
	ClaimedRoles() []string
	YieldRoles()
}

// Neighbours is what only the protocol of the last node needs: the beacons of all peers, and what clients show of them.
type Neighbours interface {
	// Poll calls [Survivor.HearStanding] for all beacons that have come.
	Poll()
	// SendStanding sends a beacon with [Survivor.Standing] to each network. An error means that no frame has left.
	SendStanding(to []spec.Address) error
	// HeardLately reports whether a node's beacons arrive.
	HeardLately(serverID string) bool
	// Overheard returns when a connection last began that another node has served, and when a client last repeated its
	// SYN.
	Overheard() (served, repeated time.Time)
	// OrdinaryLeaseEnd is the end of this node's last lease, or zero if that lease was a claim.
	OrdinaryLeaseEnd() time.Time
	ServerID() string
}
