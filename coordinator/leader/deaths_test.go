package leader

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

func TestNothingIsDecidedBeforeTheFirstEntryOfTheTermP3(t *testing.T) {
	inScene(t, "elected again", func(s *scene) {
		s.leases.begin(sceneTerm+1, time.Now(), time.Time{})
		s.leases.setReady(sceneTerm)
		time.Sleep(time.Second)
		assert.False(s.t, s.declaresB(), "dead before the entry")
		s.leases.setReady(sceneTerm + 1)
		s.leases.setReady(sceneTerm)
		assert.ErrorIs(s.t, s.renew(s.request("b")), protocol.ErrNotLeader, "a request of the term before")
		assert.True(s.t, s.declaresB(), "dead after the entry")
	})
}

func TestOnlyALivingNodeGoesOnUnderItsMapP3(t *testing.T) {
	for name, dead := range map[string]bool{"alive": false, "dead": true} {
		inScene(t, name, func(s *scene) {
			if dead {
				s.history.Die("b")
			}
			s.history.Join("c", 1)
			r := s.request("b")
			r.GoesOn, r.Applied = true, s.b().Changed
			g, err := s.grant(time.Now(), sceneTerm, r)
			assert.NoError(s.t, err, "grant")
			assert.Equal(s.t, dead, g.Bound == s.history.State.Index, "needs the newest map")
		})
	}
}

func TestTheNextLeaderWaitsForARestartLeaseP6(t *testing.T) {
	ask := func(s *scene) error {
		r := s.request("b")
		r.RestartLease = 10 * sceneLease
		g, err := s.Grant(s.t.Context(), r)
		assert.Equal(s.t, err == nil, g.Term > 0, "granted")
		return err
	}
	for name, pause := range map[string]time.Duration{"from its election": 0, "from its own pause": time.Second} {
		inScene(t, name, func(s *scene) {
			assert.NoError(s.t, ask(s), "grant")
			s.leases.begin(sceneTerm+1, time.Now(), time.Time{})
			s.leases.setReady(sceneTerm + 1)
			s.leases.delayDeaths(time.Now().Add(pause))
			s.wantDeathAfter(max(pause, sceneWait) + 10*sceneWait)
		})
	}
	inScene(t, "so none is granted without a commit", func(s *scene) {
		s.raft.Lead.Self = false
		assert.ErrorIs(s.t, ask(s), cluster.ErrNotLeader, "grant")
	})
}

func TestWhichOutcomeOfADeathAllowsGrantsAgainP4(t *testing.T) {
	for name, c := range map[string]struct {
		again         bool
		outcome, want error
	}{
		"applied":                   {false, nil, nil},
		"refused":                   {false, cluster.ErrMapChanged, nil},
		"unknown":                   {false, cluster.ErrOutcomeUnknown, errDeclaredDead},
		"unknown, and then applied": {true, nil, nil},
		"unknown, and then refused": {true, cluster.ErrNotLeader, errDeclaredDead},
	} {
		inScene(t, name, func(s *scene) {
			s.wantDeathAfter(sceneWait)
			s.leases.endDeath(sceneTerm, death{"b", c.again}, s.history.State.Epoch, c.outcome)
			assert.ErrorIs(s.t, s.renew(s.request("b")), c.want, "grant")
		})
	}
	inScene(t, "the table has begun again meanwhile", func(s *scene) {
		s.leases.endDeath(sceneTerm, death{node: "b"}, 1, cluster.ErrOutcomeUnknown)
		s.EndReplacement(sceneTerm, "b")
		assert.NoError(s.t, s.renew(s.request("b")), "grant")
	})
}

// The end of a second command would allow grants while the first one may still be applied.
func TestOneDeathOfANodeAtATimeP4(t *testing.T) {
	inScene(t, "a death is under way", func(s *scene) {
		s.wantDeathAfter(sceneWait)
		s.history.Die("b")
		assert.ErrorIs(s.t, s.BeginReplacement(sceneTerm, s.b()), errDeclaredDead, "replace")
		assert.ErrorIs(s.t, s.forgetOnce(s.t.Context(), "b"), errDeclaredDead, "forget")
		_, _, err := s.leases.declareSilent(time.Now(), s.b())
		assert.ErrorIs(s.t, err, errDeclaredDead, "claim")

		s.leases.endDeath(sceneTerm, death{node: "b"}, s.history.State.Epoch, cluster.ErrOutcomeUnknown)
		d, expired, err := s.leases.declareSilent(time.Now(), s.b())
		assert.NoError(s.t, err, "claim after an unknown outcome")
		assert.True(s.t, d.again, "it counts as a repeat")
		assert.Equal(s.t, time.Now(), expired, "its grants expire")
	})
}

func TestTheClaimantsPeerIsGrantedNothingP4S12(t *testing.T) {
	inScene(t, "while its death is committed", func(s *scene) {
		_, _, err := s.leases.declareSilent(time.Now(), s.b())
		assert.NoError(s.t, err, "claim")
		assert.ErrorIs(s.t, s.renew(s.request("b")), errDeclaredDead, "grant")
	})
}

func TestADeathThatHasEndedLeavesNoMarkP4(t *testing.T) {
	inScene(t, "of an unknown outcome", func(s *scene) {
		s.wantDeathAfter(sceneWait)
		s.leases.endDeath(sceneTerm, death{node: "b"}, s.history.State.Epoch, cluster.ErrOutcomeUnknown)
		s.leases.endDeath(sceneTerm, death{node: "b", again: true}, s.history.State.Epoch, nil)
		assert.True(s.t, s.declaresB(), "the next death")
		assert.False(s.t, s.declaresB(), "it is repeated while under way")
	})
	inScene(t, "of a replacement", func(s *scene) {
		s.history.Die("b")
		assert.NoError(s.t, s.BeginReplacement(sceneTerm, s.b()), "replace")
		s.leases.endDeath(sceneTerm, death{node: "b"}, s.history.State.Epoch, nil)
		assert.NoError(s.t, s.renew(s.request("b")), "grant")
		assert.ErrorIs(s.t, s.BeginReplacement(sceneTerm, s.b()), protocol.ErrMayLive, "replace it beside its lease")
	})
}

func TestAClaimWaitsForARestartLeaseWithoutAnAgentS15(t *testing.T) {
	for name, c := range map[string]struct {
		silence time.Duration
		want    error
	}{
		"the agent runs":      {sceneWait, nil},
		"the agent is gone":   {sceneWait + 1, errRestartLeaseMayRun},
		"the lease has ended": {11 * sceneWait, nil},
	} {
		inScene(t, name, func(s *scene) {
			r := s.request("b")
			r.RestartLease = 10 * sceneLease
			_, err := s.Grant(s.t.Context(), r)
			assert.NoError(s.t, err, "grant")
			_, _, err = s.leases.declareSilent(time.Now().Add(c.silence), s.b())
			assert.ErrorIs(s.t, err, c.want, "claim")
		})
	}
	inScene(t, "without a restart lease", func(s *scene) {
		s.leases.keepAlive(time.Now().Add(time.Minute), s.b())
		_, _, err := s.leases.declareSilent(time.Now().Add(time.Minute), s.b())
		assert.NoError(s.t, err, "claim")
	})
}

func TestANodeThatMayServeKeepsItsNameP6P9(t *testing.T) {
	inScene(t, "a former leader's lease", func(s *scene) {
		assert.ErrorIs(s.t, s.BeginReplacement(sceneTerm, s.b()), protocol.ErrMayLive, "replace it alive")
		s.history.Die("b")
		assert.NoError(s.t, s.BeginReplacement(sceneTerm, s.b()), "replace it dead")
		s.history.Must(cluster.Command{Join: &cluster.Join{Name: "b", ServerID: "new"}})
		assert.ErrorIs(s.t, s.renew(s.request("b")), protocol.ErrNotMember, "the old server")
		assert.NoError(s.t, s.renew(protocol.Renewal{Node: "b", ServerID: "new"}), "the new server")
		assert.ErrorIs(s.t, s.renew(protocol.Renewal{Node: "c"}), protocol.ErrNotMember, "a stranger")
	})
	inScene(t, "a restart lease", func(s *scene) {
		s.history.Must(cluster.Command{RestartLease: &cluster.RestartLease{Node: "b", For: time.Second, Process: 1}})
		assert.ErrorIs(s.t, s.forgetOnce(s.t.Context(), "b"), cluster.ErrRestarting, "forget")
		s.history.Die("b")
		s.history.Must(cluster.Command{RestartLease: &cluster.RestartLease{Node: "b", For: time.Second, Process: 2}})
		assert.ErrorIs(s.t, s.forgetOnce(s.t.Context(), "b"), protocol.ErrMayLive, "forget it dead")
	})
}

func TestANodeWithAWrongStateGetsNoLease(t *testing.T) {
	inScene(t, "until more nodes have that state", func(s *scene) {
		s.history.Join("c", 1)
		renew := func(node string) error {
			r := s.request(node)
			r.State = s.raft.Digest()
			r.State.Sum++
			return s.renew(r)
		}
		assert.ErrorIs(s.t, renew("b"), protocol.ErrStateDiffers, "the first")
		assert.NoError(s.t, renew("c"), "the second")
		assert.True(s.t, s.outvoted.Load(), "the leader is outvoted")
	})
}

func TestAnOrdinaryGrantEndsTheCoverOfANodeP33(t *testing.T) {
	for name, quorumEnds := range map[string]bool{"the quorum stays": false, "it ends": true} {
		inScene(t, name, func(s *scene) {
			if quorumEnds {
				s.history.Must(cluster.Command{RestartLease: &cluster.RestartLease{Node: "a", For: time.Second}})
			}
			r := s.request("b")
			r.Covered = true
			assert.NoError(s.t, s.renew(r), "grant")
			assert.Equal(s.t, quorumEnds, s.leases.nodes["b"].covered, "covered")
		})
	}
}

func TestAForgetThatHasTimedOutCanBeRepeatedInALaterEpochP4(t *testing.T) {
	inScene(t, "before the loop's next step", func(s *scene) {
		s.history.Die("b")
		s.raft.lost = true
		assert.ErrorIs(s.t, s.Forget(s.t.Context(), "b"), cluster.ErrOutcomeUnknown, "the first")
		s.raft.lost = false
		s.history.Join("c", 1)
		assert.NoError(s.t, s.Forget(s.t.Context(), "b"), "the second")
		assert.Equal(s.t, "", s.b().Name, "b's name")
	})
}
