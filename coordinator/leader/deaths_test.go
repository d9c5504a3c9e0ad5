package leader

import (
	"testing"
	"time"

	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

func TestNothingIsDecidedBeforeTheFirstEntryOfTheTermP3(t *testing.T) {
	inScene(t, "elected again", func(s *scene) {
		s.leases.begin(sceneTerm+1, time.Now(), time.Time{})
		s.leases.setReady(sceneTerm)
		time.Sleep(time.Second)
		s.want("dead before the entry", s.declaresB(), false)
		s.leases.setReady(sceneTerm + 1)
		s.leases.setReady(sceneTerm)
		s.wantError("a request of the term before", s.renew(s.request("b")), protocol.ErrNotLeader)
		s.want("dead after the entry", s.declaresB(), true)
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
			s.wantError("grant", err, nil)
			s.want("needs the newest map", g.Bound == s.history.State.Index, dead)
		})
	}
}

func TestTheNextLeaderWaitsForARestartLeaseP6(t *testing.T) {
	ask := func(s *scene) error {
		r := s.request("b")
		r.RestartLease = 10 * sceneLease
		g, err := s.Grant(s.t.Context(), r)
		s.want("granted", g.Term > 0, err == nil)
		return err
	}
	for name, pause := range map[string]time.Duration{"from its election": 0, "from its own pause": time.Second} {
		inScene(t, name, func(s *scene) {
			s.wantError("grant", ask(s), nil)
			s.leases.begin(sceneTerm+1, time.Now(), time.Time{})
			s.leases.setReady(sceneTerm + 1)
			s.leases.delayDeaths(time.Now().Add(pause))
			s.wantDeathAfter(max(pause, sceneWait) + 10*sceneWait)
		})
	}
	inScene(t, "so none is granted without a commit", func(s *scene) {
		s.raft.Lead.Self = false
		s.wantError("grant", ask(s), cluster.ErrNotLeader)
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
			s.wantError("grant", s.renew(s.request("b")), c.want)
		})
	}
	inScene(t, "the table has begun again meanwhile", func(s *scene) {
		s.leases.endDeath(sceneTerm, death{node: "b"}, 1, cluster.ErrOutcomeUnknown)
		s.EndReplacement(sceneTerm, "b")
		s.wantError("grant", s.renew(s.request("b")), nil)
	})
}

// The end of a second command would allow grants while the first one may still be applied.
func TestOneDeathOfANodeAtATimeP4(t *testing.T) {
	inScene(t, "a death is under way", func(s *scene) {
		s.wantDeathAfter(sceneWait)
		s.history.Die("b")
		s.wantError("replace", s.BeginReplacement(sceneTerm, s.b()), errDeclaredDead)
		s.wantError("forget", s.forgetOnce(s.t.Context(), "b"), errDeclaredDead)
		_, _, err := s.leases.declareSilent(time.Now(), s.b())
		s.wantError("claim", err, errDeclaredDead)

		s.leases.endDeath(sceneTerm, death{node: "b"}, s.history.State.Epoch, cluster.ErrOutcomeUnknown)
		d, expired, err := s.leases.declareSilent(time.Now(), s.b())
		s.wantError("claim after an unknown outcome", err, nil)
		s.want("it counts as a repeat", d.again, true)
		s.want("its grants expire", expired, time.Now())
	})
}

func TestTheClaimantsPeerIsGrantedNothingP4S12(t *testing.T) {
	inScene(t, "while its death is committed", func(s *scene) {
		_, _, err := s.leases.declareSilent(time.Now(), s.b())
		s.wantError("claim", err, nil)
		s.wantError("grant", s.renew(s.request("b")), errDeclaredDead)
	})
}

func TestADeathThatHasEndedLeavesNoMarkP4(t *testing.T) {
	inScene(t, "of an unknown outcome", func(s *scene) {
		s.wantDeathAfter(sceneWait)
		s.leases.endDeath(sceneTerm, death{node: "b"}, s.history.State.Epoch, cluster.ErrOutcomeUnknown)
		s.leases.endDeath(sceneTerm, death{node: "b", again: true}, s.history.State.Epoch, nil)
		s.want("the next death", s.declaresB(), true)
		s.want("it is repeated while under way", s.declaresB(), false)
	})
	inScene(t, "of a replacement", func(s *scene) {
		s.history.Die("b")
		s.wantError("replace", s.BeginReplacement(sceneTerm, s.b()), nil)
		s.leases.endDeath(sceneTerm, death{node: "b"}, s.history.State.Epoch, nil)
		s.wantError("grant", s.renew(s.request("b")), nil)
		s.wantError("replace it beside its lease", s.BeginReplacement(sceneTerm, s.b()), protocol.ErrMayLive)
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
			s.wantError("grant", err, nil)
			_, _, err = s.leases.declareSilent(time.Now().Add(c.silence), s.b())
			s.wantError("claim", err, c.want)
		})
	}
	inScene(t, "without a restart lease", func(s *scene) {
		s.leases.keepAlive(time.Now().Add(time.Minute), s.b())
		_, _, err := s.leases.declareSilent(time.Now().Add(time.Minute), s.b())
		s.wantError("claim", err, nil)
	})
}

func TestANodeThatMayServeKeepsItsNameP6P9(t *testing.T) {
	inScene(t, "a former leader's lease", func(s *scene) {
		s.wantError("replace it alive", s.BeginReplacement(sceneTerm, s.b()), protocol.ErrMayLive)
		s.history.Die("b")
		s.wantError("replace it dead", s.BeginReplacement(sceneTerm, s.b()), nil)
		s.history.Must(cluster.Command{Join: &cluster.Join{Name: "b", ServerID: "new"}})
		s.wantError("the old server", s.renew(s.request("b")), protocol.ErrNotMember)
		s.wantError("the new server", s.renew(protocol.Renewal{Node: "b", ServerID: "new"}), nil)
		s.wantError("a stranger", s.renew(protocol.Renewal{Node: "c"}), protocol.ErrNotMember)
	})
	inScene(t, "a restart lease", func(s *scene) {
		s.history.Must(cluster.Command{RestartLease: &cluster.RestartLease{Node: "b", For: time.Second, Process: 1}})
		s.wantError("forget", s.forgetOnce(s.t.Context(), "b"), cluster.ErrRestarting)
		s.history.Die("b")
		s.history.Must(cluster.Command{RestartLease: &cluster.RestartLease{Node: "b", For: time.Second, Process: 2}})
		s.wantError("forget it dead", s.forgetOnce(s.t.Context(), "b"), protocol.ErrMayLive)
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
		s.wantError("the first", renew("b"), protocol.ErrStateDiffers)
		s.wantError("the second", renew("c"), nil)
		s.want("the leader is outvoted", s.outvoted.Load(), true)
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
			s.wantError("grant", s.renew(r), nil)
			s.want("covered", s.leases.nodes["b"].covered, quorumEnds)
		})
	}
}

func TestAForgetThatHasTimedOutCanBeRepeatedInALaterEpochP4(t *testing.T) {
	inScene(t, "before the loop's next step", func(s *scene) {
		s.history.Die("b")
		s.raft.lost = true
		s.wantError("the first", s.Forget(s.t.Context(), "b"), cluster.ErrOutcomeUnknown)
		s.raft.lost = false
		s.history.Join("c", 1)
		s.wantError("the second", s.Forget(s.t.Context(), "b"), nil)
		s.want("b's name", s.b().Name, "")
	})
}
