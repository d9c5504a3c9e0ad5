package survivor

import (
	"context"
	"log/slog"
	"time"

	"earshot/coordinator/protocol"
	"earshot/internal/incarnation"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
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
	// Learned is called when Known may have other addresses. It may be nil.
	Learned func()
	// Failing reports that this node's clients fail, and PairEnded that a peer knows of the end of a state's pair. Both may be nil.
	Failing   func() bool
	PairEnded func(*cluster.State) bool
	// Lapsed is called when the peer has fallen silent, after it served for so long beyond this node's lease. It may be nil.
	Lapsed func(time.Duration)
	// Unplugged is called while this node has neither link nor lease, with the length of that time. It is called with 0
	// when the node has a lease beside its peer again. It may be nil.
	Unplugged func(time.Duration)
	Roles     Roles // may be nil
	// PendingIn reports that the operator has brought this node in, and the log lacks that (rule S24). It may be nil.
	PendingIn func() bool
	// Neighbours may be nil. Then only one of two nodes claims.
	Neighbours Neighbours
	Log        *slog.Logger
	// Process is the number that all parts of the agent share. Without it, the Survivor has its own.
	Process *incarnation.Number
}

// Store is the replicated state, and what the node remembers of the other one.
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
	// Armed reports whether beacons came through when the node last had a lease (rule S7).
	Armed() bool
	SetArmed(armed bool) error
}

// Wire is the clients' own network.
type Wire interface {
	// SendBeacon sends a message to the other node, as a client would: once to each network. Its error
	// means that none has left.
	SendBeacon(to []spec.Address, message []byte) error
	// Beacons reads all messages that have come by now.
	Beacons() [][]byte
	// AskKernel asks for the addresses by ARP and neighbour discovery. Only a kernel with a lease
	// answers, whether its agent runs or not.
	AskKernel(about []spec.Address) error
	// KernelAnswered reports whether an answer has come by now, and forgets it.
	KernelAnswered() bool
	// WatchClients reports whether a client's frame to one of the addresses has come since the last call. The
	// first call begins to watch, and one without addresses ends that.
	WatchClients(to []spec.Address) (bool, error)
	// News signals that a message or an answer has come.
	News() <-chan struct{}
}

// Lease is this node's lease.
type Lease interface {
	Left(now time.Time) time.Duration
	// Answers reports whether the kernel has a lease, also one that the process before has left.
	Answers(now time.Time) bool
	// BeginClaim keeps grants of a leader out of the kernel. It does nothing, and returns false, if
	// the node has a lease or its agent ends.
	BeginClaim() bool
	// Claim lets the node answer until then.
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
	// AnswerAll has the kernel answer every client under a lease, for the services of a state that
	// want it. With nil it follows the map again.
	AnswerAll(ctx context.Context, st *cluster.State) error
	// Addresses are the virtual IPs of a state, as this node has them.
	Addresses(st *cluster.State) []spec.Address
	// Guard has the kernel reset no connection, and queue the packets that open a flow. These pass, or
	// wait while the nodes are apart, or are dropped. Held signals that one waits.
	Guard(on, apart, passes bool)
	Held() <-chan struct{}
	// Released reports whether no owner of a bucket waits for this node's release.
	Released(slot cluster.Slot) bool
	// AnnounceAgain tells the network where the addresses are, if the node has a lease.
	AnnounceAgain()
}

// Readiness says which services this node cannot serve, and why.
type Readiness interface {
	NotReady() (reasons map[string]string, fallback map[string]bool)
}

// Roles are those that this node has taken without the log.
type Roles interface {
	ClaimedRoles() []string
	YieldRoles()
}

// Neighbours is what only a last node needs.
type Neighbours interface {
	// Poll has HearStanding called for all beacons that have come.
	Poll()
	// SendStanding sends a beacon to each network. Its error means that none has left.
	SendStanding(to []spec.Address) error
	// HeardLately reports whether a node's beacons arrive.
	HeardLately(serverID string) bool
	// Overheard returns when a connection last began that another node has served, and when a client last repeated its SYN.
	Overheard() (served, repeated time.Time)
	// OrdinaryLeaseEnd is the end of this node's last lease, or zero if that was a claim.
	OrdinaryLeaseEnd() time.Time
	ServerID() string
}
