package switchover

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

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
		assert.Equal(t, c.want, c.server.action(), name)
	}
}

func TestANodeIsStartingUntilItsServerPassesR7(t *testing.T) {
	withHook(t, "it comes up", nil, func(s *hookScene) {
		s.check("db", serverDead)
		s.become(true)
		assert.Equal(s.t, protocol.Role{Pending: true}, s.report(), "before")
		s.renewals = 0
		s.check("db", serverPasses)
		assert.Equal(s.t, protocol.Role{}, s.report(), "after")
		assert.Equal(s.t, 1, s.renewals, "the leader is told once")
		s.check("db", serverDead)
		assert.True(s.t, s.gaveUp(), "it dies")
		assert.False(s.t, s.report().StartFailed, "its start had failed")
	})
	withHook(t, "it never does", nil, func(s *hookScene) {
		s.check("db", serverDead)
		s.become(true)
		s.pass(startLimit - time.Second)
		assert.False(s.t, s.gaveUp(), "given up early")
		s.pass(time.Second)
		assert.True(s.t, s.gaveUp(), "given up")
		s.pass(time.Minute)
		assert.False(s.t, s.gaveUp(), "given up twice")
		assert.True(s.t, s.report().StartFailed, "after the hold-down")
		s.Readiness.EndHoldDowns()
		assert.False(s.t, s.report().StartFailed, "after earshot in")
	})
	withHook(t, "it only stays until a standby returns", steps{peerDead}, func(s *hookScene) {
		s.check("db", serverSick)
		s.become(true)
		s.pass(startLimit)
		s.Store.State().Nodes["b"] = cluster.Node{Name: "b"}
		s.settle()
		assert.True(s.t, s.report().StartFailed, "its start has failed")
	})
	withHook(t, "the node has no address", nil, func(s *hookScene) {
		s.become(true)
		s.role.hasVIP = false
		s.check("db", serverDead)
		assert.False(s.t, s.gaveUp(), "given up")
		assert.False(s.t, s.checks, "the checks run")
	})
	withHook(t, "no hook starts it", nil, func(s *hookScene) {
		s.Hook = nil
		s.check("db", serverDead)
		s.become(true)
		assert.True(s.t, s.gaveUp(), "given up at once")
	})
}

// The check socket ignores loopback, so this server looks like one in a container.
func TestWithoutACheckAServerAtTheFirstPortCountsR7(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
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
		assert.False(s.t, s.report().Pending, "starting")
		s.become(false)
		for range 5 {
			s.pass(time.Second)
			verdict, _ := s.Readiness.Server("db")
			assert.Equal(s.t, health.Unknown, verdict.State, "the verdict that the next server begins with")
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
			assert.Equal(s.t, !c.warns, s.gaveUp(), "given up")
			assert.Equal(s.t, c.warns, warns(s.node, warning.FallbackOnly, "db"), "warns")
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
			assert.Equal(s.t, c.givesUp, s.gaveUp(), "given up")
			assert.Equal(s.t, c.warns, warns(s.node, warning.FallbackOnly, "admin"), "warns")
		})
	}
	withHook(t, "its check is removed, and a wrong one added", nil, func(s *hookScene) {
		s.become(true)
		s.check("admin", serverPasses)
		delete(s.verdicts, "admin")
		s.settle()
		s.check("admin", serverDead)
		assert.False(s.t, s.gaveUp(), "given up")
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
		assert.Equal(t, c.warns, warns(node, warning.StopPending, "db"), name)
	}
}

func warns(n *Controller, of warning.Kind, service string) bool {
	return slices.ContainsFunc(n.Warnings(), func(w warning.Warning) bool { return w.Is(of) && w.Subject == service })
}
