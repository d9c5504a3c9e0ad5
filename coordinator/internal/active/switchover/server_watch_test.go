package switchover

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"earshot/coordinator/health"
	"earshot/coordinator/protocol"
	"earshot/internal/cause"
	"earshot/internal/warning"
	"earshot/raftstore/cluster"
)

var (
	serverPasses = health.Verdict{State: health.Passing}
	serverDead   = health.Verdict{State: health.Failing, Reason: "refused"}
	serverSick   = health.Verdict{State: health.Failing, Reason: "status 500", Alive: true}
)

func TestWhenAServerGivesTheRoleAwayR7(t *testing.T) {
	for name, c := range map[string]struct {
		server serverFacts
		want   serverAction
	}{
		"it passes":                        {serverFacts{check: serverPasses}, keepServer},
		"its check has no result":          {serverFacts{passed: true, late: true}, awaitServer},
		"it starts":                        {serverFacts{check: serverDead}, awaitServer},
		"it answers clients meanwhile":     {serverFacts{check: serverSick, listens: true, answers: true, standbys: 1, untried: 1}, warnOfServer},
		"that ends with its time":          {serverFacts{check: serverSick, listens: true, answers: true, late: true, standbys: 1, untried: 1}, giveUpServer},
		"it never comes up":                {serverFacts{check: serverDead, late: true}, giveUpServer},
		"it dies after a pass":             {serverFacts{check: serverDead, passed: true}, giveUpServer},
		"it answers, and has no standby":   {serverFacts{check: serverSick, passed: true}, warnOfServer},
		"it has passed, and has one":       {serverFacts{check: serverSick, listens: true, passed: true, standbys: 1}, giveUpServer},
		"it never passes, like all others": {serverFacts{check: serverSick, listens: true, late: true, standbys: 1}, warnOfServer},
		"one standby has not tried":        {serverFacts{check: serverSick, listens: true, late: true, standbys: 2, untried: 1}, giveUpServer},
	} {
		expect(t, name, c.server.action(), c.want)
	}
}

func TestANodeIsStartingUntilItsServerPassesR7(t *testing.T) {
	withHook(t, "it comes up", nil, func(s *hookScene) {
		s.check("db", serverDead)
		s.become(true)
		expect(s.t, "before", s.report(), protocol.Role{Pending: true})
		s.renewals = 0
		s.check("db", serverPasses)
		expect(s.t, "after", s.report(), protocol.Role{})
		expect(s.t, "the leader is told once", s.renewals, 1)
		s.check("db", serverDead)
		expect(s.t, "it dies", s.gaveUp(), true)
		expect(s.t, "its start had failed", s.report().StartFailed, false)
	})
	withHook(t, "it never does", nil, func(s *hookScene) {
		s.check("db", serverDead)
		s.become(true)
		s.pass(startLimit - time.Second)
		expect(s.t, "given up early", s.gaveUp(), false)
		s.pass(time.Second)
		expect(s.t, "given up", s.gaveUp(), true)
		s.pass(time.Minute)
		expect(s.t, "given up twice", s.gaveUp(), false)
		expect(s.t, "after the hold-down", s.report().StartFailed, true)
		s.Readiness.EndHoldDowns()
		expect(s.t, "after earshot in", s.report().StartFailed, false)
	})
	withHook(t, "it only stays until a standby returns", steps{peerDead}, func(s *hookScene) {
		s.check("db", serverSick)
		s.become(true)
		s.pass(startLimit)
		s.Store.State().Nodes["b"] = cluster.Node{Name: "b"}
		s.settle()
		expect(s.t, "its start has failed", s.report().StartFailed, true)
	})
	withHook(t, "the node has no address", nil, func(s *hookScene) {
		s.become(true)
		s.role.hasVIP = false
		s.check("db", serverDead)
		expect(s.t, "given up", s.gaveUp(), false)
		expect(s.t, "the checks run", s.checks, false)
	})
	withHook(t, "no hook starts it", nil, func(s *hookScene) {
		s.Hook = nil
		s.check("db", serverDead)
		s.become(true)
		expect(s.t, "given up at once", s.gaveUp(), true)
	})
}

// The check socket ignores loopback, so this server looks like one in a container.
func TestWithoutACheckAServerAtTheFirstPortCountsR7(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	atListener := func(c *roleCase) {
		c.db.Address = netip.MustParsePrefix("127.0.0.1/8")
		c.db.Ports = []string{fmt.Sprint("tcp/", listener.Addr().(*net.TCPAddr).Port)}
	}
	withHook(t, "in a container", steps{atListener}, func(s *hookScene) {
		clear(s.verdicts)
		go func() { _ = s.Readiness.Run(s.t.Context()) }()
		s.become(true)
		for range 50 {
			s.pass(ServerPoll)
		}
		expect(s.t, "starting", s.report().Pending, false)
		s.become(false)
		for range 5 {
			s.pass(time.Second)
			verdict, _ := s.Readiness.Server("db")
			expect(s.t, "the verdict that the next server begins with", verdict.State, health.Unknown)
		}
	})
}

func TestAFaultThatNoStandbyWouldMendOnlyWarnsR7(t *testing.T) {
	peerGaveUp := func(c *roleCase) { c.peer.NotReady = map[string]string{"db": cause.RoleText} }
	for name, c := range map[string]struct {
		past  []steps
		now   steps
		warns bool
	}{
		"the standby has not tried":  {past: []steps{nil}},
		"it is dead":                 {now: steps{peerDead}, warns: true},
		"it is silent":               {now: steps{claims}, warns: true},
		"its server has failed, too": {past: []steps{{peerGaveUp}, nil}, warns: true},
		"it has been active since":   {past: []steps{{peerGaveUp}, {peerOwns}}},
	} {
		withHook(t, name, c.now, func(s *hookScene) {
			for _, state := range c.past {
				s.role.noteFailures("db", state.build(s.t).input())
			}
			s.check("db", serverSick)
			s.become(true)
			s.pass(startLimit)
			expect(s.t, "given up", s.gaveUp(), !c.warns)
			expect(s.t, "warns", warns(s.node, warning.FallbackOnly, "db"), c.warns)
		})
	}
}

func TestAFollowerThatHasNeverPassedOnlyWarnsO10(t *testing.T) {
	type results []health.Verdict
	for name, c := range map[string]struct {
		steps          steps
		results        results
		givesUp, warns bool
	}{
		"it passes":               {nil, results{serverPasses}, false, false},
		"it never does":           {nil, results{serverDead}, false, true},
		"it fails after a pass":   {nil, results{serverPasses, serverDead}, true, true},
		"and there is no standby": {steps{peerDead}, results{serverPasses, serverDead}, false, true},
	} {
		withHook(t, name, c.steps, func(s *hookScene) {
			s.table.get("admin").follows = true
			s.become(true)
			for _, v := range c.results {
				s.check("admin", v)
			}
			expect(s.t, "given up", s.gaveUp(), c.givesUp)
			expect(s.t, "warns", warns(s.node, warning.FallbackOnly, "admin"), c.warns)
		})
	}
	withHook(t, "its check is removed, and a wrong one added", nil, func(s *hookScene) {
		s.become(true)
		s.check("admin", serverPasses)
		delete(s.verdicts, "admin")
		s.settle()
		s.check("admin", serverDead)
		expect(s.t, "given up", s.gaveUp(), false)
	})
}

func TestTheStatusWarnsUntilTheOldServerHasStoppedR8(t *testing.T) {
	nothing := func(*serviceRole) {}
	for name, c := range map[string]struct {
		steps  steps
		change func(*serviceRole)
		warns  bool
	}{
		"the hook runs":             {steps{peerOwns}, nothing, true},
		"it has ended":              {steps{peerOwns}, func(p *serviceRole) { p.reached = p.target }, false},
		"it fails for a new agent":  {steps{peerOwns}, func(p *serviceRole) { p.reached, p.stopFails = hookRole{}, true }, true},
		"it stops no server":        {steps{peerOwns}, func(p *serviceRole) { p.hookStartsServer = false }, false},
		"a following address":       {steps{peerOwns}, func(p *serviceRole) { p.follows = true }, false},
		"the kernel lacks the map":  {steps{peerOwns}, func(p *serviceRole) { p.target = p.reached }, false},
		"the next node waits":       {steps{givenAway}, nothing, false},
		"this node is the next one": {nil, nothing, false},
	} {
		node := c.steps.build(t).node
		p := node.table.get("db")
		p.hookStartsServer, p.reached, p.target = true, hookRole{true, 1}, hookRole{false, 2}
		c.change(p)
		expect(t, name, warns(node, warning.StopPending, "db"), c.warns)
	}
}

func warns(n *Controller, of warning.Kind, service string) bool {
	return slices.ContainsFunc(n.Warnings(), func(w warning.Warning) bool { return w.Is(of) && w.Subject == service })
}
