package readiness

import (
	"log/slog"
	"sync"

	"earshot/coordinator/health"
	"earshot/raftstore/cluster"
)

// onlyInFiles is why a node cannot serve a service whose health check it does not have.
const onlyInFiles = "its health check is not stored in the cluster (a program, a file, a password or one node's address): add the service to this node's config"

// clusterChecks runs the health checks that the cluster stores, for the services that this node's
// config file does not have.
type clusterChecks struct {
	node              string
	checks, fallbacks *health.Monitor

	mu       sync.Mutex
	inFile   map[string]bool
	followed *cluster.State
	passed   map[string]bool   // the service's last result was a pass, or it had no check
	barred   map[string]string // why the node cannot serve, whatever a check says; never written to
}

func newClusterChecks(node string, file []cluster.Definition, log *slog.Logger) *clusterChecks {
	c := &clusterChecks{node: node, checks: health.NewMonitor(nil, log), fallbacks: health.NewMonitor(nil, log)}
	c.setFile(file)
	return c
}

// setFile says which services the config file has. The caller holds the lock.
func (c *clusterChecks) setFile(file []cluster.Definition) {
	c.inFile, c.followed = map[string]bool{}, nil
	for _, d := range file {
		c.inFile[d.Name] = true
	}
}

// follow starts and stops checks to match a state. The caller holds the lock.
func (c *clusterChecks) follow(st *cluster.State) {
	if st == c.followed {
		return
	}
	checks, fallbacks := map[string][]health.Spec{}, map[string][]health.Spec{}
	passed := c.passed
	c.followed, c.barred, c.passed = st, map[string]string{}, map[string]bool{}
	for name, v := range st.Services {
		switch {
		case !v.Allows(c.node):
			c.barred[name] = cluster.NotInNodes
		case c.inFile[name]:
		case v.LocalCheck:
			c.barred[name] = onlyInFiles
		default:
			check, why := c.runnable(st, v.Checks)
			if why != "" {
				c.barred[name] = why
				continue
			}
			checks[name], c.passed[name] = check, passed[name] || len(check) == 0
			fallbacks[name], _ = c.runnable(st, v.FallbackChecks) // without it the node is no fallback
		}
	}
	// Both take them: runnable has left out what they would refuse.
	_, _ = c.checks.Set(checks), c.fallbacks.Set(fallbacks)
}

// verdicts leaves out a service whose check was replaced and has no result yet, if the former one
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
			return nil, "this agent cannot run the health check that the cluster stores: see `earshot service list`"
		}
	}
	return specs, ""
}
