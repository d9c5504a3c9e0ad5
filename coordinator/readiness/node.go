package readiness

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"earshot/coordinator/leader/role"
	"earshot/coordinator/protocol"
	"earshot/coordinator/readiness/health"
	"earshot/coordinator/status/warning"
	"earshot/internal/subprocess"
	"earshot/internal/supervisor"
	"earshot/raftstore/cause"
	"earshot/raftstore/cluster"
)

// Config is what this node's readiness depends on.
type Config struct {
	Node  string
	Store Store
	Lease Lease
	// Health checks the node's servers, and Fallback checks whether they can serve at least when
	// no node serves. Nil: nothing is checked.
	Health, Fallback Health
	// File has the services of the node's config file. All others get the checks that the cluster stores.
	File File
	// Programs starts the programs of the file's own checks.
	Programs *subprocess.Runner
	// Witness: the node has no servers.
	Witness bool
	// Weight reads a weight that may change. Nil: it is fixed.
	Weight func() (int, error)
	// Pace is the least time between two renewals that are asked for because of a change.
	Pace time.Duration
	// Memory has this node's past roles, and Leased reports whether it has a lease for this process' state. Both may be nil.
	Memory *role.Memory
	Leased func() bool
	// Replays reports that a state is older than the log was when this process started. It is nil if Store
	// has no such states, as in the agent.
	Replays func(*cluster.State) bool
	// Around may be nil.
	Around Surroundings
	Log    *slog.Logger
}

// Surroundings are what a health check cannot see of a service: see [health.Service].
type Surroundings interface {
	PeersBusy(ctx context.Context, service string) bool
}

// Store is the replicated state.
type Store interface {
	State() *cluster.State
	// SetWeight says with what weight this node asks to be in the cluster from now on.
	SetWeight(weight int)
}

// Lease is this node's lease. A renewal reports to the leader what the node can do.
type Lease interface{ RenewNow() }

// Health checks this node's own servers, as package health does.
type Health interface {
	// Run checks until ctx ends. It calls changed after each change of a verdict.
	Run(ctx context.Context, changed func()) error
	// Verdicts are by service; one without checks has none.
	Verdicts() map[string]health.Verdict
	// Measure reports how the attempts went, by service.
	Measure() map[string]health.Measured
}

// Node is this node's readiness.
type Node struct {
	cfg    Config
	weight weight
	stored *clusterChecks

	mu        sync.Mutex
	found     map[string]*conditions  // by service
	absences  map[string]role.Absence // by service, of this node while it was active
	leaving   cause.Fault             // why this node is to get no new flows any more; without a text while it stays
	flowsLost bool
	renewedAt time.Time // when a change last asked for a renewal
	// answering says whether the kernel was serving clients when this process, or its newest health checks, began.
	// started says that this is known.
	started, answering bool
	startedAt          time.Time
}

// New returns the readiness of this node. Nothing runs before Run.
func New(c Config) *Node {
	c.Memory = cmp.Or(c.Memory, &role.Memory{})
	n := &Node{cfg: c, stored: newClusterChecks(c), found: map[string]*conditions{}, absences: map[string]role.Absence{}}
	n.weight = weight{store: c.Store, lease: c.Lease, log: c.Log, wake: make(chan struct{}, 1)}
	n.weight.follow(c.Weight)
	return n
}

// Run checks this node's servers and follows its weight until ctx ends.
func (n *Node) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	for _, h := range []Health{n.cfg.Health, n.cfg.Fallback, n.stored.checks, n.stored.fallbacks, n.stored.listeners, n.stored.connects} {
		if h != nil {
			g.Go(func() error { return h.Run(ctx, func() { n.changed(time.Now()) }) })
		}
	}
	g.Go(func() error { return supervisor.Keep(ctx, "weight", n.weight.run) })
	return g.Wait()
}

// SetFile says which services the config file has after a reload. start replaces the file's health checks.
// No verdict is read in between, when a service could have neither the file's check nor the cluster's.
func (n *Node) SetFile(file File, start func()) {
	n.stored.mu.Lock()
	defer n.stored.mu.Unlock()
	n.stored.setFile(file)
	start()
}

// Measure reports how the attempts of all health checks went, by service.
func (n *Node) Measure() map[string]health.Measured {
	all := n.stored.checks.Measure()
	if n.cfg.Health != nil {
		maps.Copy(all, n.cfg.Health.Measure())
	}
	return all
}

// Warnings name the services whose servers pass their checks only because they are busy, and the faults of roles.
func (n *Node) Warnings() (all []warning.Warning) {
	all = n.roleWarnings()
	for service, m := range n.Measure() {
		if m.Busy {
			all = append(all, warning.ServerBusy.Of(service, "its server for %s is overloaded: clients wait", service))
		}
	}
	warning.Sort(all)
	return all
}

// FollowWeight has the weight read in another way from now on. A nil changes nothing.
func (n *Node) FollowWeight(read func() (int, error)) { n.weight.follow(read) }

// Weight is this node's weight; nil while it is not known.
func (n *Node) Weight() *int { return n.weight.now.Load() }

// Problems are what is wrong with the node's readiness itself, in words.
func (n *Node) Problems() []string {
	if err := n.weight.trouble.Err(); err != nil {
		return []string{"weight: " + err.Error()}
	}
	return nil
}

// FailedChecks says how the checks of each service fail, if any do.
func (n *Node) FailedChecks() map[string]protocol.FailedChecks {
	all := map[string]protocol.FailedChecks{}
	for service, m := range n.Measure() {
		if len(m.Failing) > 0 {
			all[service] = protocol.FailedChecks{Count: len(m.Failing), Uncertain: m.Uncertain, Silent: m.Silent, Closing: m.Closing}
		}
	}
	return all
}

// PassesFallbackCheck reports that a service has a fallback check, and that it passes.
func (n *Node) PassesFallbackCheck(service string) bool {
	_, _, fallbacks, _ := n.verdicts()
	return fallbacks[service].State == health.Passing
}

// Recovered is when the health check of a service last passed after a failed attempt, or zero.
func (n *Node) Recovered(service string) time.Time { return n.Measure()[service].Recovered }
