package switchover

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// hookFunc is an operator's program on_role.
type hookFunc func(active bool) (ok bool)

func (f hookFunc) Role(_ context.Context, _ string, active bool) bool { return f(active) }
func (hookFunc) HasRole() bool                                        { return true }
func (hookFunc) Limit(string) time.Duration                           { return startLimit }

func TestAPlannedMoveWaitsUntilTheHookHasStoppedTheServerR4(t *testing.T) {
	for name, c := range map[string]struct {
		steps                                 roleSteps
		succeeds, noRoleBy, forced, agentEnds bool
		stopped                               bool
	}{
		"the hook succeeds":     {succeeds: true, stopped: true},
		"it fails":              {},
		"it only notifies":      {noRoleBy: true, stopped: true},
		"it is interrupted":     {noRoleBy: true, agentEnds: true},
		"the move is forced":    {forced: true, stopped: true},
		"the server has failed": {steps: roleSteps{dbFails}, stopped: true},
		"the node has a fault":  {steps: roleSteps{demoted}, stopped: true},
	} {
		node := c.steps.build(t).node
		ctx, cancel := context.WithCancel(t.Context())
		setHook(node, hookFunc(func(active bool) bool {
			assert.False(t, active, name+": told to be active")
			if c.agentEnds {
				cancel()
			}
			return c.succeeds
		}), nil)
		p := &serviceRole{stage: idle, allowed: true, reached: hookRole{true, 1}, target: hookRole{false, 2}}
		p.stopWaived = c.forced
		if !c.noRoleBy {
			p.stopDelay = time.Second
		}
		runner := hookRunner{Controller: node, service: "db", role: p}
		runner.stop(ctx, *p)
		cancel()
		assert.Equal(t, c.stopped, p.stopped(), name)
	}
}

func TestHowLongAServerRunsWithoutALeaseR6(t *testing.T) {
	const s = time.Second
	for name, c := range map[string]struct {
		roleBy, nodes string
		grace, want   time.Duration
	}{
		"three leases and a second": {roleBy: cluster.RoleByHook, nodes: "abc", grace: 2 * s, want: 7 * s},
		"a longer grace":            {roleBy: cluster.RoleByHook, nodes: "abc", grace: 9 * s, want: 9 * s},
		"one of two waits for both": {roleBy: cluster.RoleByHook, nodes: "ab", grace: 9 * s, want: 16 * s},
		"no role_by":                {nodes: "abc", want: 0},
	} {
		st := cluster.NewState()
		for _, node := range c.nodes {
			st.Nodes[string(node)] = cluster.Node{}
		}
		v := cluster.Service{RoleBy: c.roleBy, Grace: c.grace}
		assert.Equal(t, c.want, stopDelayFor(st, v, 2*s), name)
	}
}

func TestAServerStopsWhenItsLeaseStaysAwayR6(t *testing.T) {
	withHook(t, "the loop", nil, func(f *hookFixture) {
		f.role.setActive(true)
		f.role.loseLease()
		ctx, cancel := context.WithTimeout(f.t.Context(), time.Minute)
		defer cancel()
		go f.runHook(ctx, "db", f.role)
		time.Sleep(hookStopDelay - ServerPoll)
		synctest.Wait()
		assert.Equal(f.t, hookRole{true, 1}, f.table.snapshot()["db"].reached, "stopped early")
		time.Sleep(ServerPoll)
		synctest.Wait()
		f.assertRuns("in the end", "active standby")
	})
}

func TestAHookRunnerPollsOnlyWhileTimeMattersR6R7R8(t *testing.T) {
	for name, c := range map[string]struct{ active, byHook, leaseLost, polls bool }{
		"the hook's server":  {active: true, byHook: true, polls: true},
		"another server":     {active: true},
		"which has no lease": {active: true, leaseLost: true, polls: true},
		"a new agent":        {byHook: true},
		"that has no lease":  {leaseLost: true, polls: true},
	} {
		withHook(t, name, nil, func(f *hookFixture) {
			f.role.hookStartsServer = c.byHook
			if c.active {
				f.become(true)
			}
			if c.leaseLost {
				f.role.loseLease()
			}
			assert.Equal(f.t, c.polls, f.settle(), "polls")
		})
	}
}

func TestAFailedStopIsRepeatedWithLongerPausesR8(t *testing.T) {
	withHook(t, "standby fails", nil, func(f *hookFixture) {
		f.become(true)
		f.hookFails = true
		f.become(false)
		f.assertRuns("at first", "active standby")
		for _, pause := range []time.Duration{2 * time.Second, 4 * time.Second, 8 * time.Second} {
			assert.True(f.t, f.settle(), "polls")
			f.pass(pause - time.Millisecond)
			f.assertRuns("in the pause", "")
			f.pass(time.Millisecond)
			f.assertRuns("after it", "standby")
		}
		assert.True(f.t, f.report().StopFails, "reported")
		f.hookFails = false
		f.pass(time.Minute)
		assert.False(f.t, f.report().StopFails, "reported after a success")
	})
	withHook(t, "a start resets the pauses", nil, func(f *hookFixture) {
		for range 2 {
			f.hookFails = false
			f.become(true)
			f.hookFails = true
			f.become(false)
			f.pass(2 * time.Second)
			f.assertRuns("after the first pause", "active standby standby")
		}
	})
	withHook(t, "a start ends a forced stop", nil, func(f *hookFixture) {
		for range 2 {
			f.hookFails = false
			f.become(true)
			assert.False(f.t, f.report().StopFails, "reported after a start")
			f.hookFails = true
			f.become(false)
			stopped, _ := f.node.ServerStopped(f.t.Context(), "db")
			assert.False(f.t, stopped, "the next node may start")
			f.node.WaiveStop("db")
		}
	})
}

func TestWhenAFailedStartCostsTheRoleR5R6(t *testing.T) {
	for name, c := range map[string]struct{ hookFails, alreadyRuns, noRoleBy, serverDead, givesUp bool }{
		"it succeeds":                        {},
		"it fails":                           {hookFails: true, givesUp: true},
		"a repetition starts a dead server":  {alreadyRuns: true, serverDead: true},
		"a repetition fails":                 {hookFails: true, alreadyRuns: true},
		"and so does the server":             {hookFails: true, alreadyRuns: true, serverDead: true, givesUp: true},
		"a repetition fails without role_by": {hookFails: true, alreadyRuns: true, noRoleBy: true, givesUp: true},
	} {
		withHook(t, name, nil, func(f *hookFixture) {
			f.hookFails, f.role.alreadyRuns = c.hookFails, c.alreadyRuns
			if c.noRoleBy {
				f.role.stopDelay = 0
			}
			if c.serverDead {
				f.setVerdict("db", serverDead)
			}
			f.become(true)
			f.assertRuns("once", "active")
			assert.Equal(f.t, c.givesUp, f.gaveUp(), "given up")
			assert.Equal(f.t, c.givesUp && !c.alreadyRuns, f.report().StartFailed, "it never came up")
		})
	}
}

func TestWhatShowsTheRepairOfAFailedStartR5R7(t *testing.T) {
	withHook(t, "the check", nil, func(f *hookFixture) {
		f.Readiness.SetRoleFailed("db", true)
		f.Readiness.SetStartFailed("db", true)
		f.setVerdict("db", serverDead)
		f.become(true)
		assert.True(f.t, f.gaveUp(), "failed, after the hook")
		assert.True(f.t, f.report().StartFailed, "reported, after the hook")
		f.setVerdict("db", serverPasses)
		assert.False(f.t, f.gaveUp(), "failed, after a pass")
		assert.False(f.t, f.report().StartFailed, "reported, after a pass")
	})
	withHook(t, "without role_by, the hook", nil, func(f *hookFixture) {
		f.role.stopDelay = 0
		f.hookFails = true
		f.become(true)
		f.become(false)
		f.hookFails = false
		f.setVerdict("db", serverDead)
		f.become(true)
		assert.False(f.t, f.gaveUp(), "failed, after the hook")
		f.pass(startLimit)
		assert.False(f.t, f.gaveUp(), "failed, after the time to start")
		assert.Equal(f.t, 0, f.renewals, "renewals")
	})
}

func TestWhichRolesRunTheHookR1O10(t *testing.T) {
	withHook(t, "a standby", nil, func(f *hookFixture) {
		f.become(false)
		f.assertRuns("after the agent's start", "standby")
		f.role.follows = true
		f.node.TellRoles()
		f.settle()
		f.assertRuns("as a follower", "")
	})
	withHook(t, "a node outside the service's nodes", nil, func(f *hookFixture) {
		f.role.allowed = false
		f.become(false)
		f.assertRuns("as a standby", "")
		f.become(true)
		f.become(false)
		f.assertRuns("until it has a successor", "active standby")
	})
	withHook(t, "a following address", nil, func(f *hookFixture) {
		f.role.follows = true
		f.become(true)
		f.setVerdict("db", serverDead)
		assert.False(f.t, f.gaveUp(), "it judges the server")
		f.become(false)
		f.assertRuns("ever", "")
	})
	withHook(t, "an active service begins to follow", nil, func(f *hookFixture) {
		f.become(true)
		f.role.follows = true
		f.node.TellRoles()
		f.settle()
		f.assertRuns("while it is active", "active")
		f.hookFails = true
		f.become(false)
		f.hookFails = false
		f.pass(time.Minute)
		f.assertRuns("until its server has stopped", "standby standby")
		f.become(true)
		f.become(false)
		f.assertRuns("after that", "")
	})
	withHook(t, "one that was never started does", nil, func(f *hookFixture) {
		f.hookFails = true
		f.become(false)
		f.role.follows = true
		f.pass(time.Minute)
		f.assertRuns("before that", "standby")
	})
}

func TestChangesWhileHookStartsServerR1(t *testing.T) {
	withHook(t, "the agent ends", nil, func(f *hookFixture) {
		ctx, cancel := context.WithCancel(f.t.Context())
		cancel()
		f.role.setActive(true)
		f.step(ctx)
		assert.Equal(f.t, hookRole{}, f.role.reached, "told")
		assert.False(f.t, f.gaveUp(), "given up")
	})
	withHook(t, "all nodes become active", nil, func(f *hookFixture) {
		f.Hook = hookFunc(func(active bool) bool {
			f.role.target = hookRole{}
			return f.onRole(active)
		})
		f.become(true)
		f.assertRuns("no stop", "active")
		assert.False(f.t, f.settle(), "it watches the server")
	})
}

func TestWhichRolesTheLeaderIsToldR2R7O12(t *testing.T) {
	node := roleSteps{hasTaken}.build(t).node
	own := kernelState{stopDelay: time.Second}
	node.table.all = map[string]*serviceRole{
		"no role_by": {},
		"follower":   {kernelState: kernelState{stopDelay: time.Second, follows: true}},
		"inherited":  {kernelState: own, serverState: serverState{alreadyRuns: true}},
		"stopping":   {kernelState: own, serverState: serverState{up: true}},
	}
	want := map[string]protocol.Role{"db": {Claimed: true}, "inherited": {}, "stopping": {Pending: true}}
	assert.Equal(t, want, node.Roles(), "roles")
}

func TestAForcedMoveWaitsForNoStopR8(t *testing.T) {
	for _, active := range []bool{false, true} {
		node := roleSteps{byHook}.build(t).node
		p := node.table.get("admin")
		p.target.active, p.predecessor = active, predecessor{"b", 5}
		node.WaiveStop("db")
		assert.Equal(t, !active, p.stopWaived, "its own stop is waived")
		assert.Equal(t, active, p.waitsFor(p.kernelState), "it waits for its predecessor")
	}
}

func TestAStopIsNewsForTheLeaderOnlyWithRoleByR7(t *testing.T) {
	for name, stopDelay := range map[string]time.Duration{"role_by stays": hookStopDelay, "it is removed": 0} {
		withHook(t, name, nil, func(f *hookFixture) {
			f.become(true)
			f.role.stopDelay, f.renewals = stopDelay, 0
			f.become(false)
			assert.Equal(f.t, stopDelay > 0, f.renewals > 0, "the leader is told")
		})
	}
}

// The agent has stood still while it wrote the rules that make it active.
func TestNoServerStartsWithoutALeaseR3(t *testing.T) {
	withHook(t, "the lease has ended meanwhile", nil, func(f *hookFixture) {
		f.applier.leaseLeft = 0
		f.become(true)
		f.assertRuns("without a lease", "")
		assert.True(t, f.settle(), "it looks again")
		f.applier.leaseLeft, f.role.hasVIP = time.Second, false
		f.settle()
		f.assertRuns("in a claim without the service", "")
		f.role.hasVIP = true
		f.settle()
		f.assertRuns("with a lease", "active")
	})
}
