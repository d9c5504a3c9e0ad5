package switchover

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/protocol"
	"earshot/coordinator/readiness"
	"earshot/coordinator/readiness/health"
	"earshot/coordinator/status/warning"
	"earshot/raftstore/cause"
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
		"it passes":                         {serverFacts{check: serverPasses}, keepServer},
		"its check has no result":           {serverFacts{passed: true, late: true}, awaitServer},
		"it starts":                         {serverFacts{check: serverDead}, awaitServer},
		"it turns the check away meanwhile": {serverFacts{check: serverSick, listens: true, rejects: true, standbys: 1, untried: 1}, awaitServer},
		"as all other nodes have":           {serverFacts{check: serverSick, listens: true, rejects: true, standbys: 1}, warnOfServer},
		"that ends with its time":           {serverFacts{check: serverSick, listens: true, rejects: true, late: true, standbys: 1, untried: 1}, giveUpServer},
		"it never comes up":                 {serverFacts{check: serverDead, late: true}, giveUpServer},
		"it dies after a pass":              {serverFacts{check: serverDead, passed: true}, giveUpServer},
		"it answers, and has no standby":    {serverFacts{check: serverSick, passed: true}, warnOfServer},
		"it has passed, and has one":        {serverFacts{check: serverSick, listens: true, passed: true, standbys: 1}, giveUpServer},
		"it never passes, like all others":  {serverFacts{check: serverSick, listens: true, late: true, standbys: 1}, warnOfServer},
		"one standby has not tried":         {serverFacts{check: serverSick, listens: true, late: true, standbys: 2, untried: 1}, giveUpServer},
	} {
		assert.Equal(t, c.want, c.server.action(), name)
	}
}

func TestANodeIsStartingUntilItsServerPassesR7(t *testing.T) {
	withHook(t, "it comes up", nil, func(f *hookFixture) {
		f.setVerdict("db", serverDead)
		f.become(true)
		assert.Equal(f.t, protocol.Role{Pending: true}, f.report(), "before")
		f.renewals = 0
		f.setVerdict("db", serverPasses)
		assert.Equal(f.t, protocol.Role{}, f.report(), "after")
		assert.Equal(f.t, 1, f.renewals, "the leader is told once")
		f.setVerdict("db", serverDead)
		assert.True(f.t, f.gaveUp(), "it dies")
		assert.False(f.t, f.report().StartFailed, "its start had failed")
	})
	withHook(t, "it never does", nil, func(f *hookFixture) {
		f.setVerdict("db", serverDead)
		f.become(true)
		f.pass(startLimit - time.Second)
		assert.False(f.t, f.gaveUp(), "given up early")
		f.pass(time.Second)
		assert.True(f.t, f.gaveUp(), "given up")
		f.pass(time.Minute)
		assert.False(f.t, f.gaveUp(), "given up twice")
		assert.True(f.t, f.report().StartFailed, "after the hold-down")
		f.Readiness.EndHoldDowns()
		assert.False(f.t, f.report().StartFailed, "after earshot in")
	})
	withHook(t, "it only stays until a standby returns", roleSteps{peerDead}, func(f *hookFixture) {
		f.setVerdict("db", serverSick)
		f.become(true)
		f.pass(startLimit)
		f.Store.State().Nodes["b"] = cluster.Node{Name: "b"}
		f.settle()
		assert.True(f.t, f.report().StartFailed, "its start has failed")
	})
	withHook(t, "the node has no address", nil, func(f *hookFixture) {
		f.become(true)
		f.role.hasVIP = false
		f.setVerdict("db", serverDead)
		assert.False(f.t, f.gaveUp(), "given up")
		assert.False(f.t, f.checks, "the checks run")
	})
	withHook(t, "no hook starts it", nil, func(f *hookFixture) {
		f.Hook = nil
		f.setVerdict("db", serverDead)
		f.become(true)
		assert.True(f.t, f.gaveUp(), "given up at once")
	})
}

// suspectVerdicts are fixedVerdicts whose check of db may be wrong, because the server has answered clients.
type suspectVerdicts struct{ fixedVerdicts }

func (suspectVerdicts) Measure() map[string]health.Measured {
	return map[string]health.Measured{"db": {Suspect: true}}
}

func TestAServerThatTurnsItsCheckAwayIsUpIfNoStandbyIsLeftR7(t *testing.T) {
	const fails = "its server for db fails its check, and stays active: status 500"
	const suspect = "; it turns the check away, so that may be wrong"
	for name, c := range map[string]struct {
		steps          roleSteps
		first, then    health.Verdict
		rejects        bool
		starts, gaveUp bool
		warning        string
	}{
		"it turns the check away": {steps: roleSteps{peerDead}, then: serverSick, rejects: true, warning: fails + suspect},
		"before a verdict":        {steps: roleSteps{peerDead}, rejects: true, warning: strings.Replace(fails, "status 500", cause.UncheckedText, 1) + suspect},
		"a standby has not tried": {then: serverSick, rejects: true, starts: true},
		"nor has it a verdict":    {starts: true},
		"it does not":             {then: serverSick, starts: true},
		"it listens no more":      {then: serverDead, rejects: true, starts: true},
		"it has passed before":    {first: serverPasses, then: serverSick, rejects: true, gaveUp: true},
		"no standby is left":      {steps: roleSteps{peerDead}, first: serverPasses, then: serverSick, warning: fails},
	} {
		withHook(t, name, c.steps, func(f *hookFixture) {
			if c.rejects {
				f.Readiness = newReadiness(f.Applier.(*fakeApplier).store, readiness.Config{Health: suspectVerdicts{f.verdicts}})
				setHook(f.node, hookFunc(f.onRole), f.Store.State)
			}
			f.setVerdict("db", c.first)
			f.become(true)
			f.setVerdict("db", c.then)
			assert.Equal(f.t, c.starts, f.report().Pending, "starting")
			assert.Equal(f.t, c.gaveUp, f.gaveUp(), "given up")
			assert.Equal(f.t, c.warning, strings.Join(warning.Texts(f.node.Warnings()), "\n"), "warnings")
		})
	}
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
	withHook(t, "in a container", roleSteps{atListener}, func(f *hookFixture) {
		clear(f.verdicts)
		go func() { _ = f.Readiness.Run(f.t.Context()) }()
		f.become(true)
		for range 50 {
			f.pass(ServerPoll)
		}
		assert.False(f.t, f.report().Pending, "starting")
		f.become(false)
		for range 5 {
			f.pass(time.Second)
			verdict, _ := f.Readiness.Server("db")
			assert.Equal(f.t, health.Unknown, verdict.State, "the verdict that the next server begins with")
		}
	})
}

func TestAFaultThatNoStandbyWouldMendOnlyWarnsR7(t *testing.T) {
	peerGaveUp := func(c *roleCase) { c.peer.NotReady = map[string]string{"db": cause.RoleText} }
	for name, c := range map[string]struct {
		past  []roleSteps
		now   roleSteps
		warns bool
	}{
		"the standby has not tried":  {past: []roleSteps{nil}},
		"it is dead":                 {now: roleSteps{peerDead}, warns: true},
		"it is silent":               {now: roleSteps{claims}, warns: true},
		"its server has failed, too": {past: []roleSteps{{peerGaveUp}, nil}, warns: true},
		"it has been active since":   {past: []roleSteps{{peerGaveUp}, {peerOwns}}},
	} {
		withHook(t, name, c.now, func(f *hookFixture) {
			for _, state := range c.past {
				f.role.noteFailures("db", state.build(f.t).input())
			}
			f.setVerdict("db", serverSick)
			f.become(true)
			f.pass(startLimit)
			assert.Equal(f.t, !c.warns, f.gaveUp(), "given up")
			assert.Equal(f.t, c.warns, warns(f.node, warning.FallbackOnly, "db"), "warns")
		})
	}
}

func TestAFollowerThatHasNeverPassedOnlyWarnsO10(t *testing.T) {
	type results []health.Verdict
	for name, c := range map[string]struct {
		steps          roleSteps
		results        results
		givesUp, warns bool
	}{
		"it passes":               {results: results{serverPasses}},
		"it never does":           {results: results{serverDead}, warns: true},
		"it fails after a pass":   {results: results{serverPasses, serverDead}, givesUp: true, warns: true},
		"and there is no standby": {steps: roleSteps{peerDead}, results: results{serverPasses, serverDead}, warns: true},
	} {
		withHook(t, name, c.steps, func(f *hookFixture) {
			f.table.get("admin").follows = true
			f.become(true)
			for _, v := range c.results {
				f.setVerdict("admin", v)
			}
			assert.Equal(f.t, c.givesUp, f.gaveUp(), "given up")
			assert.Equal(f.t, c.warns, warns(f.node, warning.FallbackOnly, "admin"), "warns")
		})
	}
	withHook(t, "its check is removed, and a wrong one added", nil, func(f *hookFixture) {
		f.become(true)
		f.setVerdict("admin", serverPasses)
		delete(f.verdicts, "admin")
		f.settle()
		f.setVerdict("admin", serverDead)
		assert.False(f.t, f.gaveUp(), "given up")
	})
}

func TestTheStatusWarnsUntilTheOldServerHasStoppedR8(t *testing.T) {
	nothing := func(*serviceRole) {}
	for name, c := range map[string]struct {
		steps  roleSteps
		change func(*serviceRole)
		warns  bool
	}{
		"the hook runs":             {steps: roleSteps{peerOwns}, change: nothing, warns: true},
		"it has ended":              {steps: roleSteps{peerOwns}, change: func(p *serviceRole) { p.reached = p.target }, warns: false},
		"it fails for a new agent":  {steps: roleSteps{peerOwns}, change: func(p *serviceRole) { p.reached, p.stopFails = hookRole{}, true }, warns: true},
		"it stops no server":        {steps: roleSteps{peerOwns}, change: func(p *serviceRole) { p.hookStartsServer = false }, warns: false},
		"a following address":       {steps: roleSteps{peerOwns}, change: func(p *serviceRole) { p.follows = true }, warns: false},
		"the kernel lacks the map":  {steps: roleSteps{peerOwns}, change: func(p *serviceRole) { p.target = p.reached }, warns: false},
		"the next node waits":       {steps: roleSteps{givenAway}, change: nothing, warns: false},
		"this node is the next one": {change: nothing, warns: false},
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
