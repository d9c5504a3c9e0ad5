package handoff

import (
	"context"
	"testing"
	"time"
)

// hookFunc is an operator's program on_role.
type hookFunc func(active bool) (ok bool)

func (f hookFunc) Role(_ context.Context, _ string, active bool) bool { return f(active) }
func (hookFunc) HasRole() bool                                        { return true }
func (hookFunc) Limit(string) time.Duration                           { return time.Minute }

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
			expect(t, name+": told to be active", active, false)
			if c.agentEnds {
				cancel()
			}
			return c.succeeds
		}), nil)
		p := &post{place: place{stage: idle, allowed: true}, told: duty{true, 1}, role: duty{false, 2}}
		p.waived = c.forced
		if !c.noRoleBy {
			p.patience = time.Second
		}
		teller := roleTeller{postKeeper: &node.posts, service: "db", post: p}
		teller.stop(ctx, *p)
		cancel()
		expect(t, name, p.stopped(), c.stopped)
	}
}
