package cutover

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/api"
	"earshot/internal/devtools/testenv"
	"earshot/raftstore/cluster"
)

var (
	webIP = netip.MustParseAddr("10.0.0.20")
	dbIP  = netip.MustParseAddr("10.0.0.30")

	errAgent = errors.New("the agent fails")
)

func web(nodes ...string) cluster.Definition {
	return cluster.Definition{Name: "web", Address: netip.PrefixFrom(webIP, 24), Buckets: 16, Drain: time.Minute, MACMode: "multicast", Nodes: nodes}
}

func db(nodes ...string) cluster.Definition {
	return cluster.Definition{Name: "db", Address: netip.PrefixFrom(dbIP, 24), Buckets: 1, Active: cluster.ActiveOne, Drain: time.Second, Nodes: nodes}
}

// follower has the nodes of db, which the cluster leaves out.
func follower() cluster.Definition {
	d := db()
	d.Name, d.Follows, d.Address = "db6", "db", netip.MustParsePrefix("fd00::30/64")
	return d
}

// fakeAgent is a cluster that does only what it is told. A test plays the leader, and moves the buckets.
type fakeAgent struct {
	mu       sync.Mutex
	services []cluster.Definition
	nodes    []api.NodeStatus
	shares   map[[2]string]api.ShareStatus // by service and node
	verdicts map[string]api.ServiceStatus  // what is left of a service's status
	noQuorum bool
	// plan is the answer to PlanApply. examination is that to Examine, after examineTakes.
	plan         api.ApplyPlan
	examination  api.Examination
	examineTakes time.Duration
	// failures are by method. A status that hangs never comes.
	failures    map[string]error
	statusHangs bool
	// statusTakes saves a long wait most of its looks.
	statusTakes time.Duration
	// changes are the calls that have changed the cluster.
	changes []string
}

// inBubble runs a test on n1 of a cluster of n1 and n2, with a fake clock.
func inBubble(t *testing.T, services []cluster.Definition, test func(t *testing.T, c Cluster, a *fakeAgent)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		a := &fakeAgent{
			services: slices.Clone(services), nodes: []api.NodeStatus{{Name: "n1", State: api.StateIn}, {Name: "n2", State: api.StateIn}},
			shares: map[[2]string]api.ShareStatus{}, verdicts: map[string]api.ServiceStatus{}, failures: map[string]error{},
		}
		test(t, Cluster{Agent: a, Node: "n1"}, a)
	})
}

// after edits the cluster later.
func (a *fakeAgent) after(d time.Duration, edit func()) {
	time.AfterFunc(d, func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		edit()
	})
}

func (a *fakeAgent) setShare(service, node string, share api.ShareStatus) {
	a.shares[[2]string{service, node}] = share
}

func (a *fakeAgent) call(ctx context.Context, method string, f func()) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if err := errors.Join(ctx.Err(), a.failures[method]); err != nil {
		return err
	}
	f()
	return nil
}

func (a *fakeAgent) KnownServices(ctx context.Context) (have api.Services, _ error) {
	err := a.call(ctx, "KnownServices", func() { have.Services = slices.Clone(a.services) })
	return have, err
}

func (a *fakeAgent) Status(ctx context.Context) (s api.Status, _ error) {
	time.Sleep(a.statusTakes)
	hangs := false
	err := a.call(ctx, "Status", func() { s, hangs = a.status(), a.statusHangs })
	if hangs {
		<-ctx.Done()
		return api.Status{}, ctx.Err()
	}
	return s, err
}

func (a *fakeAgent) StatusWithoutFlows(ctx context.Context) (api.Status, error) { return a.Status(ctx) }

func (a *fakeAgent) status() api.Status {
	s := api.Status{Cluster: api.ClusterStatus{Leader: "n2", Quorum: !a.noQuorum, LeaseMS: 700}, Nodes: slices.Clone(a.nodes)}
	for _, d := range a.services {
		v := a.verdicts[d.Name]
		v.Name, v.Address, v.Buckets, v.RoleBy = d.Name, d.Address.Addr().String(), d.Buckets, d.RoleBy
		for _, n := range a.nodes {
			share := a.shares[[2]string{d.Name, n.Name}]
			share.Name = n.Name
			v.Nodes = append(v.Nodes, share)
		}
		s.Services = append(s.Services, v)
	}
	return s
}

func (a *fakeAgent) PlanServices(ctx context.Context, set api.ServiceSet) (plan api.ApplyPlan, _ error) {
	err := a.call(ctx, "PlanServices", func() {
		plan.Refused = a.plan.Refused
		for _, d := range set.Services {
			if len(d.Nodes) > 0 {
				plan.Refused = "unknown nodes"
			}
			d.Managed, d.LocalCheck = true, false // as for any command
			plan.Changes = append(plan.Changes, cluster.ServiceChange{Service: d.Name, Definition: &d})
		}
	})
	return plan, err
}

func (a *fakeAgent) PlanApply(ctx context.Context, _ api.ApplyRequest) (plan api.ApplyPlan, _ error) {
	err := a.call(ctx, "PlanApply", func() { plan = a.plan })
	return plan, err
}

func (a *fakeAgent) Apply(ctx context.Context, changes []cluster.ServiceChange) error {
	time.Sleep(time.Millisecond) // so no retry falls on the very end of a time limit
	return a.call(ctx, "Apply", func() {
		var texts []string
		for _, c := range changes {
			d := *c.Definition
			text := fmt.Sprintf("%s %v", d.Name, d.Nodes)
			if c.Was == nil {
				a.services = append(a.services, d)
			} else {
				a.services[slices.IndexFunc(a.services, func(o cluster.Definition) bool { return o.Name == d.Name })] = d
			}
			if c.Was != nil && c.Was.MACMode != d.MACMode {
				text += " " + d.MACMode
			}
			if c.Was != nil && c.Was.Drain != d.Drain {
				text += " drain=" + d.Drain.String()
			}
			texts = append(texts, text)
		}
		a.changes = append(a.changes, strings.Join(texts, ", "))
	})
}

func (a *fakeAgent) setState(node, state string) {
	a.nodes[slices.IndexFunc(a.nodes, func(n api.NodeStatus) bool { return n.Name == node })].State = state
}

func (a *fakeAgent) Wish(ctx context.Context, r api.WishRequest) (string, error) {
	return "n1", a.call(ctx, "Wish", func() {
		a.setState("n1", api.StateOut)
		a.changes = append(a.changes, fmt.Sprintf("out=%t", r.Out))
	})
}

func (a *fakeAgent) In(ctx context.Context, node string) (string, []string, error) {
	return node, nil, a.call(ctx, "In", func() {
		a.setState(node, api.StateIn)
		a.changes = append(a.changes, "in "+node)
	})
}

func (a *fakeAgent) Move(ctx context.Context, r api.MoveRequest) error {
	return a.call(ctx, "Move", func() {
		share := a.shares[[2]string{r.Service, r.Node}]
		share.Pinned = r.Buckets
		a.setShare(r.Service, r.Node, share)
		text := fmt.Sprintf("pin %s %s to %s", r.Service, r.Buckets, r.Node)
		if r.Node == "" {
			text = fmt.Sprintf("unpin %s %s", r.Service, r.Buckets)
		}
		a.changes = append(a.changes, text)
	})
}

func (a *fakeAgent) Examine(ctx context.Context) (e api.Examination, _ error) {
	select {
	case <-ctx.Done():
	case <-time.After(a.examineTakes):
	}
	err := a.call(ctx, "Examine", func() { e = a.examination })
	return e, err
}

func (a *fakeAgent) assertChanges(t *testing.T, want ...string) {
	t.Helper()
	assert.Equal(t, want, a.changes, "the changes of the cluster")
}

// assertTook allows for the pauses between two looks at the cluster.
func assertTook(t *testing.T, began time.Time, want time.Duration) {
	t.Helper()
	if took := time.Since(began); took < want || took > want+11*pause {
		t.Errorf("it took %v, want %v", took, want)
	}
}

// A stepCase is one call of the package, on a cluster that the case prepares.
type stepCase struct {
	name     string
	services []cluster.Definition
	prepare  func(a *fakeAgent)
	// What the call returns, how long it takes, and what it changes.
	err     string
	takes   time.Duration
	changes []string
}

func runSteps(t *testing.T, call func(ctx context.Context, c Cluster) error, steps []stepCase) {
	t.Helper()
	for _, tc := range steps {
		t.Run(tc.name, func(t *testing.T) {
			inBubble(t, tc.services, func(t *testing.T, c Cluster, a *fakeAgent) {
				if tc.prepare != nil {
					a.mu.Lock()
					tc.prepare(a)
					a.mu.Unlock()
				}
				began := time.Now()
				testenv.ContainsOrEmpty(t, call(t.Context(), c), tc.err)
				assertTook(t, began, tc.takes)
				a.assertChanges(t, tc.changes...)
			})
		})
	}
}

func services(all ...cluster.Definition) []cluster.Definition { return all }

func slowly(a *fakeAgent) { a.statusTakes = 9 * pause }

func failing(method string) func(*fakeAgent) {
	return func(a *fakeAgent) { a.failures[method] = errAgent }
}
