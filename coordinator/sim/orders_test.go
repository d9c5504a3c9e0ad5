package sim

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/internal/devtools/testenv"
	"earshot/raftstore/cluster"
)

// An orderSite is a cluster whose orders are searched.
type orderSite struct {
	name  string
	nodes int
	one   bool   // it also has a service with one active node, and survive
	kinds string // of the steps
	depth int
	// missed are orders after which a node has missed a change. The short search begins with these.
	missed []string
}

func orderSites() []orderSite {
	const powerAndCommands = "off on join forget fence"
	return []orderSite{
		{name: "two", nodes: 2, kinds: powerAndCommands + " tcp", depth: 6, missed: []string{"tcp b, join", "tcp b, fence"}},
		{name: "two-db", nodes: 2, one: true, kinds: powerAndCommands, depth: 6, missed: []string{"off b, forget b", "tcp b, fence"}},
		{name: "three", nodes: 3, kinds: powerAndCommands, depth: 5, missed: []string{"off b, forget b"}},
		{name: "three-db", nodes: 3, one: true, kinds: powerAndCommands, depth: 5, missed: []string{"tcp b, fence"}},
	}
}

// TestOrders is the part of make sweep that tries all orders of a few coarse steps. With -short, it only switches
// machines off and on, after a node has missed a change.
func TestOrders(t *testing.T) {
	if !option[bool]("orders") {
		t.Skip("runs on request: make sweep")
	}
	var end time.Time
	if minutes := option[float64]("minutes"); minutes > 0 {
		end = time.Now().Add(time.Duration(minutes * float64(time.Minute)))
	}
	for _, site := range orderSites() {
		t.Run(site.name, func(t *testing.T) {
			s := &orderSearch{t: t, site: site, end: end}
			if testing.Short() {
				s.runShort()
			} else {
				s.run(nil, cmp.Or(option[string]("steps"), site.kinds), cmp.Or(option[int]("depth"), site.depth))
			}
			testenv.Report(fmt.Sprintf("%s: %v", t.Name(), s))
		})
	}
}

// TestOneOrder replays an order of a site, which is the name of the subtest.
func TestOneOrder(t *testing.T) {
	steps := parseOrder(option[string]("order"))
	if len(steps) == 0 {
		t.Skip("say which: -run OneOrder/two$ -sim.order='off a, on a'")
	}
	for _, site := range orderSites() {
		t.Run(site.name, func(t *testing.T) {
			r := site.play(t, steps)
			t.Logf("%s\n%s\nlongest overlap: %v", r.story, r.state, r.overlap)
			require.Empty(t, r.violation)
			require.NotEmpty(t, r.state, "a step is not possible")
		})
	}
}

// An orderSearch goes breadth first, and follows only the first order that reaches a state.
type orderSearch struct {
	t    *testing.T
	site orderSite
	end  time.Time // zero: it takes as long as it needs

	seen                       map[string]bool // in this run
	states, orders, violations int
	missed, split              int // the orders whose last step has needed these excuses
	overlap                    time.Duration
}

func (s *orderSearch) runShort() {
	for _, first := range s.site.missed {
		s.run(parseOrder(first), "off on", 3)
	}
	if s.site.nodes == 2 {
		assert.Positive(s.t, s.missed, "no node has claimed by an old state")
	}
}

// run tries all that can follow the first steps.
func (s *orderSearch) run(first order, kinds string, depth int) {
	s.seen = map[string]bool{}
	level := []order{first}
	for steps := 0; steps <= depth; steps++ {
		var deeper []order
		for _, o := range level {
			if !s.end.IsZero() && time.Now().After(s.end) {
				return
			}
			for _, step := range s.try(o) {
				if slices.Contains(strings.Fields(kinds), string(step.kind)) {
					deeper = append(deeper, append(slices.Clone(o), step))
				}
			}
		}
		level = deeper
		if !testing.Short() && steps > 0 {
			fmt.Printf("%s, depth %d: %v\n", s.t.Name(), steps, s)
		}
	}
}

// try plays an order. If that leads to a new state, it returns the steps that can follow.
func (s *orderSearch) try(o order) []orderStep {
	r := s.site.play(s.t, o)
	s.orders++
	s.missed += min(r.missed, 1)
	s.split += min(r.split, 1)
	s.overlap = max(s.overlap, r.overlap)
	if r.violation != "" {
		s.violations++
		s.t.Errorf("%v: %s\nreplay: %s -run 'OneOrder/%s$' -sim.order='%v'", o, r.violation, testCommand(), s.site.name, o)
		return nil
	}
	if r.state == "" || s.seen[r.state] {
		return nil
	}
	s.seen[r.state] = true
	s.states++
	return r.next
}

func (s *orderSearch) String() string {
	return fmt.Sprintf("%d states, %d orders, %d violations. Excused: %d by a partition, %d by a missed change, whose longest overlap is %v",
		s.states, s.orders, s.violations, s.split, s.missed, s.overlap.Round(time.Millisecond))
}

// orderResult is what came of an order.
type orderResult struct {
	outcome
	state         string // empty if a step was not possible, as can be without a seed
	next          []orderStep
	missed, split int           // the excuses in the last step
	overlap       time.Duration // see viewTracker.longestOverlap
}

// play begins with a new cluster, because a bubble cannot be copied. The cluster rests after each step, until a claim
// or an election is over. No gap is judged.
func (site orderSite) play(t *testing.T, steps order) (r orderResult) {
	s := setting{
		seed: 4, nodes: site.nodes, lease: 300 * time.Millisecond, noClients: true, joined: true, one: site.one,
		quorumLoss: cluster.QuorumLossSurvive, lastNode: true, debug: option[bool]("debug"),
	}
	r.outcome = bubble(t, s, func(sim *simCluster) {
		rest := func() bool { return wait(12*s.lease, sim.checker.failed) == nil }
		if !sim.startCluster() || !rest() {
			return
		}
		p := newOrderPlayer(sim)
		defer p.repair(stepPause)
		for _, step := range steps {
			if !slices.Contains(p.possibleSteps(), step) {
				return
			}
			sim.count(func(c *coverage) { *c = coverage{} })
			p.take(step)
			if !rest() {
				return
			}
		}
		r.state, r.next, r.overlap = p.state(), p.possibleSteps(), sim.views.longestOverlap()
	})
	r.missed, r.split = r.coverage.Excuses[missedChange], r.coverage.Excuses[splitBuckets]
	return r
}

// The voter returns after the lease of a paused claimant has ended. That is a failover, which waits for no hook.
func TestAFailoverDoesNotWaitForTheServerOfAPausedClaimant(t *testing.T) {
	r := orderSite{nodes: 2, one: true}.play(t, parseOrder("off a, pause b, on a, pause back"))
	r.report(t)
	assert.NotEmpty(t, r.state, "a step is not possible")
}
