package switchover

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/protocol"
	"earshot/hashmode"
	"earshot/nft/spec"
)

func peerDiedSince(c *roleCase) { c.peer.Failed, c.peer.Changed = true, 6 }

func TestWhoseServerANewOwnerWaitsForO9(t *testing.T) {
	b, none := predecessor{"b", 5}, predecessor{}
	failover := func(c *roleCase) { c.peer.Failed, c.peer.Changed = true, 5 }
	for name, c := range map[string]struct {
		steps     roleSteps
		was, want predecessor
	}{
		"the former owner stops":    {roleSteps{byHook, longGrace, peerStops}, none, b},
		"it has stopped":            {roleSteps{byHook, longGrace}, b, none},
		"it has died before that":   {roleSteps{byHook, longGrace, peerDiedSince}, b, b},
		"its death was the move":    {roleSteps{byHook, longGrace, failover}, b, none},
		"there is no grace":         {roleSteps{byHook, peerStops}, none, none},
		"no hook stops the server":  {roleSteps{byDatabase, longGrace, peerStops}, none, none},
		"another node is the owner": {roleSteps{byHook, longGrace, givenAway}, none, none},
	} {
		now := c.steps.build(t).input()
		assert.Equal(t, c.want, now.predecessor("db", c.was), name)
		assert.Equal(t, c.want, now.predecessor("admin", c.was), name+": a follower")
	}
}

func TestARoleOpensOnlyAfterItsPredecessorO9(t *testing.T) {
	b, earlier := predecessor{"b", 5}, predecessor{"b", 3}
	for name, c := range map[string]struct {
		was                stage
		awaited, waitedOut predecessor
		want               stage
	}{
		"it waits":          {was: idle, awaited: b, waitedOut: earlier, want: idle},
		"the wait is over":  {was: idle, awaited: b, waitedOut: b, want: serving},
		"there is none":     {was: idle, waitedOut: earlier, want: serving},
		"it is open by now": {was: serving, awaited: b, waitedOut: earlier, want: serving},
	} {
		built := roleSteps{byHook, longGrace, peerDiedSince}.build(t)
		table := &built.node.table
		p := table.get("db")
		p.kernelState, p.waitedOut = kernelState{stage: c.was, predecessor: c.awaited}, c.waitedOut
		db := spec.Service{Name: "db", Single: true, Own: hashmode.Range(0, 0)}
		_, done := table.over(spec.Ruleset{Services: []spec.Service{db}}, built.input())
		done()
		assert.Equal(t, c.want, p.stage, name)
	}
}

// stoppingPeer answers protocol.PathServerStopped.
type stoppingPeer func() (bool, error)

func (f stoppingPeer) Call(_ context.Context, _, _ string, _, answer any) (err error) {
	*answer.(*bool), err = f()
	return err
}

func TestHowLongAPredecessorIsAskedO9(t *testing.T) {
	const grace, lease, renew, stopsFor = 5 * time.Second, 2 * time.Second, time.Second, 20 * time.Second
	withGrace := func(c *roleCase) { c.db.Grace = grace }
	for name, c := range map[string]struct {
		stopped, moves bool // after stopsFor
		err            error
		want           time.Duration
	}{
		"its server stops":      {stopped: true, want: renew},
		"it falls silent":       {err: context.DeadlineExceeded, want: grace + lease},
		"another move has come": {moves: true, want: renew},
	} {
		withHook(t, name, roleSteps{withGrace}, func(f *hookFixture) {
			f.Timing = protocol.Timing{Lease: lease, Renew: renew}
			f.role.predecessor = predecessor{"b", 5}
			change := time.Now().Add(stopsFor)
			f.Peers = stoppingPeer(func() (bool, error) {
				if !time.Now().After(change) {
					return false, nil
				}
				if c.moves {
					f.role.predecessor.movedAt++
				}
				return c.stopped, c.err
			})
			ctx, cancel := context.WithTimeout(f.t.Context(), time.Minute)
			defer cancel()
			f.awaitPredecessor(ctx, "db", f.role, f.role.predecessor)
			assert.Equal(f.t, c.want, time.Since(change), "how long it goes on asking")
			assert.Equal(f.t, c.moves, f.role.waitsFor(f.role.kernelState), "still waits")
		})
	}
}

func TestWhatAPredecessorAnswersO9R8(t *testing.T) {
	isActive, standby := hookRole{true, 1}, hookRole{false, 2}
	for name, c := range map[string]struct {
		role    *serviceRole
		stopped bool
		err     error
	}{
		"its agent starts":      {stopped: false, err: errNotStopping},
		"its role is not known": {role: &serviceRole{}, stopped: false, err: errNotStopping},
		"it lacks the map":      {role: &serviceRole{target: isActive, reached: isActive}, stopped: false, err: errNotStopping},
		"its hook runs":         {role: &serviceRole{target: standby, reached: isActive}, stopped: false},
		"that has ended":        {role: &serviceRole{target: standby, reached: standby}, stopped: true},
		"the move is forced":    {role: &serviceRole{target: standby, stopWaived: true}, stopped: true},
	} {
		node := roleSteps{}.build(t).node
		node.table.all["db"] = c.role
		stopped, err := node.ServerStopped(t.Context(), "db")
		assert.Equal(t, c.stopped, stopped, name)
		assert.Equal(t, c.err, err, name+": error")
	}
}
