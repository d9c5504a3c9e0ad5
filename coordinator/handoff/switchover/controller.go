package switchover

import (
	"context"
	"time"

	"earshot/coordinator/protocol"
	"earshot/coordinator/readiness"
	"earshot/hashmode"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// Config is what a Controller works with.
type Config struct {
	Node      string
	Timing    protocol.Timing
	Store     Store
	Lease     Lease
	Readiness *readiness.Node
	Peers     protocol.Peers
	Applier   Applier
	Hook      Hook // may be nil
	// Newest returns the state with all commands in the log, committed or not. If nil, the applied state counts.
	Newest func() *cluster.State
	// CutOff returns when this node may last have been cut off from the clients of a service.
	CutOff func(service string) time.Time
}

// Store has the applied state.
type Store interface {
	State() *cluster.State
}

// Lease is this node's lease.
type Lease interface {
	// RenewNow asks for a renewal, which carries [Controller.Roles] to the leader.
	RenewNow()
}

// An Applier writes the bucket map into the kernel. Package handoff implements it.
type Applier interface {
	// Served returns the state whose services are in the kernel, or are about to be.
	Served() *cluster.State
	// HasMap reports whether this process has written a map.
	HasMap() bool
	// Reapply has the Applier call [Controller.Over] again. It does not block.
	Reapply()
	// LeaseLeft includes a lease that the previous agent has left in the kernel.
	LeaseLeft() time.Duration
	// Fenced reports that the lease does not cover the service, because the service needs a quorum.
	Fenced(v cluster.Service) bool
	// OpenBuckets reads in which buckets the kernel accepts new flows.
	OpenBuckets(services []string) (map[string]hashmode.Set, error)
	// ResetConnections resets all connections of a service, and reports whether it could try.
	ResetConnections(service string, addressGone bool) bool
	// EndDrain reports whether the leader has committed the end of this node's drain, as of the map at an index.
	EndDrain(ctx context.Context, service string, index uint64) bool
}

// A Hook is the operator's program on_role, which starts and stops the server.
type Hook interface {
	// Role runs the program, and reports whether it has succeeded. Without a program it reports true.
	Role(ctx context.Context, service string, active bool) (ok bool)
	// HasRole reports whether a program is configured.
	HasRole() bool
	// Limit is how long a server may take to start.
	Limit(service string) time.Duration
}

// Installed is what the kernel has before it gets a new ruleset.
type Installed struct {
	Index   uint64                  // of the map
	Open    map[string]hashmode.Set // the buckets that accept new flows, by service
	Ruleset spec.Ruleset            // the last ruleset that this process has written
}

// sameHash reports that the service's hash has not changed since the installed map.
func (k Installed) sameHash(v cluster.Service) bool { return k.Index >= v.Remapped }

// A Controller has the stage and the role of each service with one active node.
type Controller struct {
	Config
	table roleTable
	// inherited has the roles that the previous agent's claim has left open, each with the index of its state. The
	// table's lock guards its entries.
	inherited map[string]uint64
}

// New returns the Controller of a node. Nothing runs before Run.
func New(c Config) *Controller {
	if c.Newest == nil {
		c.Newest = func() *cluster.State { return c.Store.State() }
	}
	if c.Hook != nil {
		c.Readiness.SetHook(c.Hook.HasRole())
	}
	return &Controller{Config: c, table: roleTable{wake: make(chan struct{}, 1), all: map[string]*serviceRole{}}}
}

// Wake says that the lease has begun, or covers other services.
func (c *Controller) Wake() { protocol.Signal(c.table.wake) }
