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
		steps                                 steps
		succeeds, noRoleBy, forced, agentEnds bool
		stopped                               bool
	}{
		"the hook succeeds":     {succeeds: true, stopped: true},
		"it fails":              {},
		"it only notifies":      {noRoleBy: true, stopped: true},
		"it is interrupted":     {noRoleBy: true, agentEnds: true},
		"the move is forced":    {forced: true, stopped: true},
		"the server has failed": {steps: steps{dbFails}, stopped: true},
		"the node has a fault":  {steps: steps{demoted}, stopped: true},
	} {
		node := c.steps.build(t).node
		ctx, cancel := context.WithCancel(t.Context())
		node.OnRole(hookFunc(func(active bool) bool {
			assert.False(t, active, name+": told to be active")
			if c.agentEnds {
				cancel()
			}
			return c.succeeds
		}), nil)
		p := &serviceRole{kernelState: kernelState{stage: idle, allowed: true}, reached: hookRole{true, 1}, target: hookRole{false, 2}}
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
		"three leases and a second": {cluster.RoleByHook, "abc", 2 * s, 7 * s},
		"a longer grace":            {cluster.RoleByHook, "abc", 9 * s, 9 * s},
		"one of two waits for both": {cluster.RoleByHook, "ab", 9 * s, 16 * s},
		"no role_by":                {"", "abc", 0, 0},
	} {
		st := cluster.NewState()
		for _, node := range c.nodes {
			st.Nodes[string(node)] = cluster.Node{}
		}
		v := cluster.Service{Definition: cluster.Definition{RoleBy: c.roleBy, Grace: c.grace}}
		assert.Equal(t, c.want, stopDelayFor(st, v, 2*s), name)
	}
}

func TestAServerStopsWhenItsLeaseStaysAwayR6(t *testing.T) {
	withHook(t, "the loop", nil, func(s *hookScene) {
		s.role.setActive(true)
		s.role.loseLease()
		ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
		defer cancel()
		go s.runHook(ctx, "db", s.role)
		time.Sleep(sceneStopDelay - ServerPoll)
		synctest.Wait()
		assert.Equal(s.t, hookRole{true, 1}, s.table.snapshot()["db"].reached, "stopped early")
		time.Sleep(ServerPoll)
		synctest.Wait()
		s.wantRuns("in the end", "active standby")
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
		withHook(t, name, nil, func(s *hookScene) {
			s.role.hookStartsServer = c.byHook
			if c.active {
				s.become(true)
			}
			if c.leaseLost {
				s.role.loseLease()
			}
			assert.Equal(s.t, c.polls, s.settle(), "polls")
		})
	}
}

func TestAFailedStopIsRepeatedWithLongerPausesR8(t *testing.T) {
	withHook(t, "standby fails", nil, func(s *hookScene) {
		s.become(true)
		s.hookFails = true
		s.become(false)
		s.wantRuns("at first", "active standby")
		for _, pause := range []time.Duration{2 * time.Second, 4 * time.Second, 8 * time.Second} {
			assert.True(s.t, s.settle(), "polls")
			s.pass(pause - time.Millisecond)
			s.wantRuns("in the pause", "")
			s.pass(time.Millisecond)
			s.wantRuns("after it", "standby")
		}
		assert.True(s.t, s.report().StopFails, "reported")
		s.hookFails = false
		s.pass(time.Minute)
		assert.False(s.t, s.report().StopFails, "reported after a success")
	})
	withHook(t, "a start resets the pauses", nil, func(s *hookScene) {
		for range 2 {
			s.hookFails = false
			s.become(true)
			s.hookFails = true
			s.become(false)
			s.pass(2 * time.Second)
			s.wantRuns("after the first pause", "active standby standby")
		}
	})
	withHook(t, "a start ends a forced stop", nil, func(s *hookScene) {
		for range 2 {
			s.hookFails = false
			s.become(true)
			assert.False(s.t, s.report().StopFails, "reported after a start")
			s.hookFails = true
			s.become(false)
			stopped, _ := s.node.ServerStopped(s.t.Context(), "db")
			assert.False(s.t, stopped, "the next node may start")
			s.node.WaiveStop("db")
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
		withHook(t, name, nil, func(s *hookScene) {
			s.hookFails, s.role.alreadyRuns = c.hookFails, c.alreadyRuns
			if c.noRoleBy {
				s.role.stopDelay = 0
			}
			if c.serverDead {
				s.check("db", serverDead)
			}
			s.become(true)
			s.wantRuns("once", "active")
			assert.Equal(s.t, c.givesUp, s.gaveUp(), "given up")
			assert.Equal(s.t, c.givesUp && !c.alreadyRuns, s.report().StartFailed, "it never came up")
		})
	}
}

func TestWhatShowsTheRepairOfAFailedStartR5R7(t *testing.T) {
	withHook(t, "the check", nil, func(s *hookScene) {
		s.Readiness.SetRoleFailed("db", true)
		s.Readiness.SetStartFailed("db", true)
		s.check("db", serverDead)
		s.become(true)
		assert.True(s.t, s.gaveUp(), "failed, after the hook")
		assert.True(s.t, s.report().StartFailed, "reported, after the hook")
		s.check("db", serverPasses)
		assert.False(s.t, s.gaveUp(), "failed, after a pass")
		assert.False(s.t, s.report().StartFailed, "reported, after a pass")
	})
	withHook(t, "without role_by, the hook", nil, func(s *hookScene) {
		s.role.stopDelay = 0
		s.hookFails = true
		s.become(true)
		s.become(false)
		s.hookFails = false
		s.check("db", serverDead)
		s.become(true)
		assert.False(s.t, s.gaveUp(), "failed, after the hook")
		s.pass(startLimit)
		assert.False(s.t, s.gaveUp(), "failed, after the time to start")
		assert.Equal(s.t, 0, s.renewals, "renewals")
	})
}

func TestWhichRolesRunTheHookR1O10(t *testing.T) {
	withHook(t, "a standby", nil, func(s *hookScene) {
		s.become(false)
		s.wantRuns("after the agent's start", "standby")
		s.role.follows = true
		s.node.TellRoles()
		s.settle()
		s.wantRuns("as a follower", "")
	})
	withHook(t, "a node outside the service's nodes", nil, func(s *hookScene) {
		s.role.allowed = false
		s.become(false)
		s.wantRuns("as a standby", "")
		s.become(true)
		s.become(false)
		s.wantRuns("until it has a successor", "active standby")
	})
	withHook(t, "a following address", nil, func(s *hookScene) {
		s.role.follows = true
		s.become(true)
		s.check("db", serverDead)
		assert.False(s.t, s.gaveUp(), "it judges the server")
		s.become(false)
		s.wantRuns("ever", "")
	})
	withHook(t, "an active service begins to follow", nil, func(s *hookScene) {
		s.become(true)
		s.role.follows = true
		s.node.TellRoles()
		s.settle()
		s.wantRuns("while it is active", "active")
		s.hookFails = true
		s.become(false)
		s.hookFails = false
		s.pass(time.Minute)
		s.wantRuns("until its server has stopped", "standby standby")
		s.become(true)
		s.become(false)
		s.wantRuns("after that", "")
	})
	withHook(t, "one that was never started does", nil, func(s *hookScene) {
		s.hookFails = true
		s.become(false)
		s.role.follows = true
		s.pass(time.Minute)
		s.wantRuns("before that", "standby")
	})
}

func TestWhatHappensDuringAStartR1(t *testing.T) {
	withHook(t, "the agent ends", nil, func(s *hookScene) {
		ctx, cancel := context.WithCancel(s.t.Context())
		cancel()
		s.role.setActive(true)
		s.step(ctx)
		assert.Equal(s.t, hookRole{}, s.role.reached, "told")
		assert.False(s.t, s.gaveUp(), "given up")
	})
	withHook(t, "all nodes become active", nil, func(s *hookScene) {
		s.Hook = hookFunc(func(active bool) bool {
			s.role.target = hookRole{}
			return s.onRole(active)
		})
		s.become(true)
		s.wantRuns("no stop", "active")
		assert.False(s.t, s.settle(), "it watches the server")
	})
}

func TestWhichRolesTheLeaderIsToldR2R7O12(t *testing.T) {
	node := steps{hasTaken}.build(t).node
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
		node := steps{byHook}.build(t).node
		p := node.table.get("admin")
		p.target.active, p.predecessor = active, predecessor{"b", 5}
		node.WaiveStop("db")
		assert.Equal(t, !active, p.stopWaived, "its own stop is waived")
		assert.Equal(t, active, p.waitsFor(p.kernelState), "it waits for its predecessor")
	}
}

func TestAStopIsNewsForTheLeaderOnlyWithRoleByR7(t *testing.T) {
	for name, stopDelay := range map[string]time.Duration{"role_by stays": sceneStopDelay, "it is removed": 0} {
		withHook(t, name, nil, func(s *hookScene) {
			s.become(true)
			s.role.stopDelay, s.renewals = stopDelay, 0
			s.become(false)
			assert.Equal(s.t, stopDelay > 0, s.renewals > 0, "the leader is told")
		})
	}
}
