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
		steps     steps
		was, want predecessor
	}{
		"the former owner stops":    {steps{byHook, longGrace, peerStops}, none, b},
		"it has stopped":            {steps{byHook, longGrace}, b, none},
		"it has died before that":   {steps{byHook, longGrace, peerDiedSince}, b, b},
		"its death was the move":    {steps{byHook, longGrace, failover}, b, none},
		"there is no grace":         {steps{byHook, peerStops}, none, none},
		"no hook stops the server":  {steps{byDatabase, longGrace, peerStops}, none, none},
		"another node is the owner": {steps{byHook, longGrace, givenAway}, none, none},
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
		"it waits":          {idle, b, earlier, idle},
		"the wait is over":  {idle, b, b, serving},
		"there is none":     {idle, predecessor{}, earlier, serving},
		"it is open by now": {serving, b, earlier, serving},
	} {
		built := steps{byHook, longGrace, peerDiedSince}.build(t)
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
		"its agent cannot tell": {err: protocol.ErrOldVersion, want: renew},
		"another move has come": {moves: true, want: renew},
	} {
		withHook(t, name, steps{withGrace}, func(s *hookScene) {
			s.Timing = protocol.Timing{Lease: lease, Renew: renew}
			s.role.predecessor = predecessor{"b", 5}
			change := time.Now().Add(stopsFor)
			s.Peers = stoppingPeer(func() (bool, error) {
				if !time.Now().After(change) {
					return false, nil
				}
				if c.moves {
					s.role.predecessor.movedAt++
				}
				return c.stopped, c.err
			})
			ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
			defer cancel()
			s.awaitPredecessor(ctx, "db", s.role, s.role.predecessor)
			assert.Equal(s.t, c.want, time.Since(change), "asks on for")
			assert.Equal(s.t, c.moves, s.role.waitsFor(s.role.kernelState), "still waits")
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
		"its agent starts":      {nil, false, errNotStopping},
		"its role is not known": {&serviceRole{}, false, errNotStopping},
		"it lacks the map":      {&serviceRole{target: isActive, reached: isActive}, false, errNotStopping},
		"its hook runs":         {&serviceRole{target: standby, reached: isActive}, false, nil},
		"that has ended":        {&serviceRole{target: standby, reached: standby}, true, nil},
		"the move is forced":    {&serviceRole{target: standby, serverState: serverState{stopWaived: true}}, true, nil},
	} {
		node := steps{}.build(t).node
		node.table.all["db"] = c.role
		stopped, err := node.ServerStopped(t.Context(), "db")
		assert.Equal(t, c.stopped, stopped, name)
		assert.Equal(t, c.err, err, name+": error")
	}
}
