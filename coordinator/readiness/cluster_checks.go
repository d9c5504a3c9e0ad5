package readiness

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"

	"earshot/coordinator/readiness/health"
	"earshot/hashmode"
	"earshot/internal/supervisor"
	"earshot/raftstore/cause"
	"earshot/raftstore/cluster"
)

// clusterChecks runs the health checks that the cluster stores, and those that this node's config file adds. It leaves
// out the services that the file keeps by hand.
type clusterChecks struct {
	node              string
	checks, fallbacks *health.Monitor
	listeners         *health.Monitor // see listenerCheck
	connects          *health.Monitor // see connectCheck
	others            []Health        // they run the file's checks
	around            Surroundings

	mu            sync.Mutex
	file          File
	origins       FileServices
	hasHook       bool
	started       map[string]bool // the services whose servers the hook on_role has started
	socketMissing map[string]bool // by service since that start: true if no socket was found, false if one was
	followed      *cluster.State
	specs         map[string]specs
	defined       map[string]cluster.Service // in the last state that was followed
	passed        map[string]bool            // the service's last result was a pass, or it had no check
	excluded      cause.Faults               // why the node cannot serve, whatever a check says; never written to
}

func newClusterChecks(cfg Config) *clusterChecks {
	c := &clusterChecks{
		node: cfg.Node, checks: health.NewMonitor(cfg.Programs, cfg.Log), fallbacks: health.NewMonitor(cfg.Programs, cfg.Log), others: []Health{cfg.Health, cfg.Fallback},
		specs: map[string]specs{}, started: map[string]bool{}, listeners: health.NewMonitor(nil, slog.New(slog.DiscardHandler)),
		socketMissing: map[string]bool{}, connects: health.NewMonitor(nil, slog.New(slog.DiscardHandler)), around: cfg.Around,
	}
	c.setFile(cfg.File)
	return c
}

// setFile says which services the config file has. The caller holds the lock.
func (c *clusterChecks) setFile(file File) {
	c.file, c.origins = file, file.origins()
	c.followed = nil
	c.locate()
}

// locate gives all checks the address at which the clients of each service arrive. The cluster's definition counts, and
// the file's until the cluster has one. The caller holds the lock.
func (c *clusterChecks) locate() {
	services := map[string]health.Service{}
	for _, d := range c.file.Services {
		services[d.Name] = located(d)
	}
	for name, v := range c.defined {
		s := located(v.Definition)
		if c.around != nil {
			s.PeersBusy = func(ctx context.Context) bool { return c.around.PeersBusy(ctx, name) }
		}
		services[name] = s
	}
	for _, h := range append([]Health{c.checks, c.fallbacks, c.listeners}, c.others...) {
		if m, real := h.(*health.Monitor); real {
			m.Locate(services)
		}
	}
}

func located(d cluster.Definition) health.Service {
	ports := sync.OnceValue(func() (all []hashmode.Ports) { // most services are never asked
		for _, text := range d.Ports {
			p, _ := hashmode.ParsePorts(text) // they have been validated
			all = append(all, p)
		}
		return all
	})
	has := func(network string, port uint16) bool {
		return len(d.Ports) == 0 || slices.ContainsFunc(ports(), hashmode.Ports{Protocol: network, First: port, Last: port}.Meets)
	}
	return health.Service{Address: d.Address.Addr(), Has: has, AsksRole: d.FollowsPrimary(), OneActive: d.OneActive()}
}

// follow starts and stops checks to match a state. The caller holds the lock.
func (c *clusterChecks) follow(st *cluster.State) {
	if st == c.followed {
		return
	}
	checks, fallbacks := map[string][]health.Spec{}, map[string][]health.Spec{}
	passed := c.passed
	c.followed = st
	c.excluded = cause.Faults{}
	c.passed = map[string]bool{}
	c.defined = st.Services
	c.locate()
	c.followRoles(st)
	for name, v := range st.Services {
		switch from := c.origins.Counts(v.Definition).Checks; {
		case !v.Allows(c.node):
			c.excluded[name] = cause.Fault{Cause: cause.NotInNodes, Text: cause.NotInNodesText}
		case from == FromFile:
		case from == FromNowhere:
			c.excluded[name] = cause.Fault{Cause: cause.NoCheck, Text: cause.LocalCheckText}
		default:
			err := supervisor.Do("health check", func() { c.read(st, v) })
			// After a panic, a service goes on with the checks that it had. Without any, one active node may be a replica.
			if err != nil && c.specs[name].checks == nil && v.OneActive() && len(v.Checks) > 0 {
				c.excluded[name] = cause.Fault{Cause: cause.NoCheck, Text: cause.OddCheckText}
			}
			if c.excluded.Cause(name) == cause.None {
				checks[name], fallbacks[name] = c.specs[name].checks, c.specs[name].fallbacks
				c.passed[name] = passed[name] || len(checks[name]) == 0
			}
		}
	}
	maps.DeleteFunc(c.specs, func(name string, _ specs) bool { _, runs := checks[name]; return !runs })
	// Neither fails: runnable has left out the checks that they would refuse.
	_, _ = c.checks.Set(checks), c.fallbacks.Set(fallbacks)
}

// specs are the stored checks of a service, as this node runs them.
type specs struct{ checks, fallbacks []health.Spec }

// read takes the specs of a service from a state. The caller holds the lock.
func (c *clusterChecks) read(st *cluster.State, v cluster.Service) {
	own, self := c.file.Own[v.Name], st.Nodes[c.node]
	checks, why := c.runnable(st, v.Checks)
	checks = append(checks, onNode(own.Checks, self)...)
	c.specs[v.Name] = (specs{checks: checks})
	if why != "" {
		c.excluded[v.Name] = cause.Fault{Cause: cause.NoCheck, Text: why}
	}
	fallbacks, _ := c.runnable(st, v.FallbackChecks) // without them the node is no fallback
	c.specs[v.Name] = specs{checks, append(fallbacks, onNode(own.FallbackChecks, self)...)}
}

// verdicts leaves out a service whose check was replaced and has no result yet, if the former check
// passed: a change of the check must move no bucket. The caller holds the lock.
func (c *clusterChecks) verdicts(st *cluster.State) map[string]health.Verdict {
	all := c.checks.Verdicts()
	for service, v := range all {
		_, notReady := st.Nodes[c.node].NotReady[service]
		if v.State != health.Unknown {
			c.passed[service] = v.State == health.Passing
		} else if c.passed[service] && !notReady {
			delete(all, service)
		}
	}
	return all
}

// runnable returns stored checks as this node runs them, or why it does not. It trusts no other node to
// have kept programs and files out.
func (c *clusterChecks) runnable(st *cluster.State, stored []cluster.Check) ([]health.Spec, string) {
	specs := CheckSpecs(stored)
	for i, s := range specs {
		specs[i] = s.On(st.Nodes[c.node].Address())
		if s.WhyLocal() != "" || len(specs[i].Problems()) > 0 {
			return nil, cause.OddCheckText
		}
	}
	return specs, ""
}
