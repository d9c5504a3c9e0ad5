package leader

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

func TestNothingIsDecidedBeforeTheFirstEntryOfTheTermP3(t *testing.T) {
	withLeader(t, "elected again", func(f *leaderFixture) {
		f.leases.begin(fixtureTerm+1, time.Now(), time.Time{})
		f.leases.setReady(fixtureTerm)
		time.Sleep(time.Second)
		assert.False(f.t, f.declaresB(), "dead before the entry")
		f.leases.setReady(fixtureTerm + 1)
		f.leases.setReady(fixtureTerm)
		assert.ErrorIs(f.t, f.renew(f.request("b")), protocol.ErrNotLeader, "a request of the term before")
		assert.True(f.t, f.declaresB(), "dead after the entry")
	})
}

func TestOnlyALivingNodeGoesOnUnderItsMapP3(t *testing.T) {
	for name, dead := range map[string]bool{"alive": false, "dead": true} {
		withLeader(t, name, func(f *leaderFixture) {
			if dead {
				f.history.Die("b")
			}
			f.history.Join("c", 1)
			r := f.request("b")
			r.GoesOn, r.Applied = true, f.b().Changed
			g, err := f.grant(time.Now(), fixtureTerm, r)
			assert.NoError(f.t, err, "grant")
			assert.Equal(f.t, dead, g.Bound == f.history.State.Index, "needs the newest map")
		})
	}
}

func TestTheNextLeaderWaitsForARestartLeaseP6(t *testing.T) {
	ask := func(f *leaderFixture) error {
		r := f.request("b")
		r.RestartLease = 10 * fixtureLease
		g, err := f.Grant(f.t.Context(), r)
		assert.Equal(f.t, err == nil, g.Term > 0, "granted")
		return err
	}
	for name, pause := range map[string]time.Duration{"from its election": 0, "from its own pause": time.Second} {
		withLeader(t, name, func(f *leaderFixture) {
			assert.NoError(f.t, ask(f), "grant")
			f.leases.begin(fixtureTerm+1, time.Now(), time.Time{})
			f.leases.setReady(fixtureTerm + 1)
			f.leases.delayDeaths(time.Now().Add(pause))
			f.assertDeathAfter(max(pause, fixtureWait) + 10*fixtureWait)
		})
	}
	withLeader(t, "so none is granted without a commit", func(f *leaderFixture) {
		f.raft.Lead.Self = false
		assert.ErrorIs(f.t, ask(f), cluster.ErrNotLeader, "grant")
	})
}

func TestWhichOutcomeOfADeathAllowsGrantsAgainP4(t *testing.T) {
	for name, c := range map[string]struct {
		again         bool
		outcome, want error
	}{
		"applied":                   {again: false, want: nil},
		"refused":                   {again: false, outcome: cluster.ErrMapChanged},
		"unknown":                   {again: false, outcome: cluster.ErrOutcomeUnknown, want: errDeclaredDead},
		"unknown, and then applied": {again: true},
		"unknown, and then refused": {again: true, outcome: cluster.ErrNotLeader, want: errDeclaredDead},
	} {
		withLeader(t, name, func(f *leaderFixture) {
			f.assertDeathAfter(fixtureWait)
			f.leases.endDeath(fixtureTerm, death{"b", c.again}, f.history.State.Epoch, c.outcome)
			assert.ErrorIs(f.t, f.renew(f.request("b")), c.want, "grant")
		})
	}
	withLeader(t, "the table has begun again meanwhile", func(f *leaderFixture) {
		f.leases.endDeath(fixtureTerm, death{node: "b"}, 1, cluster.ErrOutcomeUnknown)
		f.EndReplacement(fixtureTerm, "b")
		assert.NoError(f.t, f.renew(f.request("b")), "grant")
	})
}

// The end of a second command would allow grants while the first one may still be applied.
func TestOneDeathOfANodeAtATimeP4(t *testing.T) {
	withLeader(t, "a death is under way", func(f *leaderFixture) {
		f.assertDeathAfter(fixtureWait)
		f.history.Die("b")
		assert.ErrorIs(f.t, f.BeginReplacement(fixtureTerm, f.b()), errDeclaredDead, "replace")
		assert.ErrorIs(f.t, f.forgetOnce(f.t.Context(), "b"), errDeclaredDead, "forget")
		_, _, err := f.leases.declareSilent(time.Now(), f.b())
		assert.ErrorIs(f.t, err, errDeclaredDead, "claim")

		f.leases.endDeath(fixtureTerm, death{node: "b"}, f.history.State.Epoch, cluster.ErrOutcomeUnknown)
		d, expired, err := f.leases.declareSilent(time.Now(), f.b())
		assert.NoError(f.t, err, "claim after an unknown outcome")
		assert.True(f.t, d.again, "it counts as a repeat")
		assert.Equal(f.t, time.Now(), expired, "its grants expire")
	})
}

func TestTheClaimantsPeerIsGrantedNothingP4S12(t *testing.T) {
	withLeader(t, "while its death is committed", func(f *leaderFixture) {
		_, _, err := f.leases.declareSilent(time.Now(), f.b())
		assert.NoError(f.t, err, "claim")
		assert.ErrorIs(f.t, f.renew(f.request("b")), errDeclaredDead, "grant")
	})
}

func TestFinishedDeathLeavesNoStateInLeaseTableP4(t *testing.T) {
	withLeader(t, "of an unknown outcome", func(f *leaderFixture) {
		f.assertDeathAfter(fixtureWait)
		f.leases.endDeath(fixtureTerm, death{node: "b"}, f.history.State.Epoch, cluster.ErrOutcomeUnknown)
		f.leases.endDeath(fixtureTerm, death{node: "b", again: true}, f.history.State.Epoch, nil)
		assert.True(f.t, f.declaresB(), "the next death")
		assert.False(f.t, f.declaresB(), "it is repeated while under way")
	})
	withLeader(t, "of a replacement", func(f *leaderFixture) {
		f.history.Die("b")
		assert.NoError(f.t, f.BeginReplacement(fixtureTerm, f.b()), "replace")
		f.leases.endDeath(fixtureTerm, death{node: "b"}, f.history.State.Epoch, nil)
		assert.NoError(f.t, f.renew(f.request("b")), "grant")
		assert.ErrorIs(f.t, f.BeginReplacement(fixtureTerm, f.b()), protocol.ErrMayLive, "replace it beside its lease")
	})
}

func TestAClaimWaitsForARestartLeaseWithoutAnAgentS15(t *testing.T) {
	for name, c := range map[string]struct {
		silence time.Duration
		want    error
	}{
		"the agent runs":      {fixtureWait, nil},
		"the agent is gone":   {fixtureWait + 1, errRestartLeaseMayRun},
		"the lease has ended": {11 * fixtureWait, nil},
	} {
		withLeader(t, name, func(f *leaderFixture) {
			r := f.request("b")
			r.RestartLease = 10 * fixtureLease
			_, err := f.Grant(f.t.Context(), r)
			assert.NoError(f.t, err, "grant")
			_, _, err = f.leases.declareSilent(time.Now().Add(c.silence), f.b())
			assert.ErrorIs(f.t, err, c.want, "claim")
		})
	}
	withLeader(t, "without a restart lease", func(f *leaderFixture) {
		f.leases.keepAlive(time.Now().Add(time.Minute), f.b())
		_, _, err := f.leases.declareSilent(time.Now().Add(time.Minute), f.b())
		assert.NoError(f.t, err, "claim")
	})
}

func TestANodeThatMayServeKeepsItsNameP6P9(t *testing.T) {
	withLeader(t, "a former leader's lease", func(f *leaderFixture) {
		assert.ErrorIs(f.t, f.BeginReplacement(fixtureTerm, f.b()), protocol.ErrMayLive, "replace it alive")
		f.history.Die("b")
		assert.NoError(f.t, f.BeginReplacement(fixtureTerm, f.b()), "replace it dead")
		f.history.Must(cluster.Command{Join: &cluster.Join{Name: "b", ServerID: "new"}})
		assert.ErrorIs(f.t, f.renew(f.request("b")), protocol.ErrNotMember, "the old server")
		assert.NoError(f.t, f.renew(protocol.Renewal{Node: "b", ServerID: "new"}), "the new server")
		assert.ErrorIs(f.t, f.renew(protocol.Renewal{Node: "c"}), protocol.ErrNotMember, "a stranger")
	})
	withLeader(t, "a restart lease", func(f *leaderFixture) {
		f.history.Must(cluster.Command{RestartLease: &cluster.RestartLease{Node: "b", For: time.Second, Process: 1}})
		assert.ErrorIs(f.t, f.forgetOnce(f.t.Context(), "b"), cluster.ErrRestarting, "forget")
		f.history.Die("b")
		f.history.Must(cluster.Command{RestartLease: &cluster.RestartLease{Node: "b", For: time.Second, Process: 2}})
		assert.ErrorIs(f.t, f.forgetOnce(f.t.Context(), "b"), protocol.ErrMayLive, "forget it dead")
	})
}

func TestANodeWithAWrongStateGetsNoLease(t *testing.T) {
	withLeader(t, "until more nodes have that state", func(f *leaderFixture) {
		f.history.Join("c", 1)
		renew := func(node string) error {
			r := f.request(node)
			r.State = f.raft.Digest()
			r.State.Sum++
			return f.renew(r)
		}
		assert.ErrorIs(f.t, renew("b"), protocol.ErrStateDiffers, "the first")
		assert.NoError(f.t, renew("c"), "the second")
		assert.True(f.t, f.outvoted.Load(), "the leader is outvoted")
	})
}

func TestAnOrdinaryGrantEndsTheCoverOfANodeP33(t *testing.T) {
	for name, quorumEnds := range map[string]bool{"the quorum stays": false, "it ends": true} {
		withLeader(t, name, func(f *leaderFixture) {
			if quorumEnds {
				f.history.Must(cluster.Command{RestartLease: &cluster.RestartLease{Node: "a", For: time.Second}})
			}
			r := f.request("b")
			r.Covered = true
			assert.NoError(f.t, f.renew(r), "grant")
			assert.Equal(f.t, quorumEnds, f.leases.nodes["b"].covered, "covered")
		})
	}
}

func TestAForgetThatHasTimedOutCanBeRepeatedInALaterEpochP4(t *testing.T) {
	withLeader(t, "before the loop's next step", func(f *leaderFixture) {
		f.history.Die("b")
		f.raft.lost = true
		assert.ErrorIs(f.t, f.Forget(f.t.Context(), "b"), cluster.ErrOutcomeUnknown, "the first")
		f.raft.lost = false
		f.history.Join("c", 1)
		assert.NoError(f.t, f.Forget(f.t.Context(), "b"), "the second")
		assert.Equal(f.t, "", f.b().Name, "b's name")
	})
}
