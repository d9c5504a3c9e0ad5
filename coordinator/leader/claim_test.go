package leader

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

func TestAClaimIsEnteredAfterThePeersGrantsS12(t *testing.T) {
	for name, c := range map[string]struct {
		parts    fakeParts
		patience time.Duration
		want     error
	}{
		"the claim lasts":          {fakeParts{claimant: "b", silent: true}, time.Hour, nil},
		"it has ended":             {fakeParts{silent: true}, time.Hour, errClaimOver},
		"the leader's node serves": {fakeParts{claimant: "b"}, time.Hour, errClaimOver},
		"the agent ends":           {fakeParts{claimant: "b", silent: true}, fixtureLease, errClaimOver},
	} {
		withLeader(t, name, func(f *leaderFixture) {
			assert.NoError(f.t, f.renew(f.request("a")), "grant")
			granted := time.Now()
			f.parts = c.parts
			ctx, cancel := context.WithTimeout(f.t.Context(), c.patience)
			defer cancel()
			dead := cluster.NodeDead{Node: "a", Term: fixtureTerm, Epoch: f.history.State.Epoch}
			assert.ErrorIs(f.t, f.commitClaim(ctx, "b", cluster.Command{NodeDead: &dead}), c.want, "commit")
			assert.Equal(f.t, min(fixtureWait, c.patience), time.Since(granted), "wait")
			assert.Equal(f.t, c.want == nil, f.history.State.Nodes["a"].Failed, "dead")
			assert.NoError(f.t, f.renew(f.request("a")), "a grant afterwards")
		})
	}
	withLeader(t, "the leader's own claim", func(f *leaderFixture) {
		f.parts.claimant = "a"
		assert.Equal(f.t, "a", f.claimant(), "claimant")
		f.assertDeathAfter(fixtureWait)
		dead := cluster.Command{NodeDead: &cluster.NodeDead{Node: "b"}}
		assert.ErrorIs(f.t, f.commitClaim(f.t.Context(), "a", dead), errDeclaredDead, "a second death")
		before := f.history.State.Index
		assert.NoError(f.t, f.commitClaim(f.t.Context(), "a", cluster.Command{NoOp: &cluster.NoOp{}}), "another step")
		assert.Equal(f.t, before+1, f.history.State.Index, "it is committed")
	})
}

func TestAClaimantGetsNoGrantBeforeTheLogHasItsRolesS12(t *testing.T) {
	withLeader(t, "b claims", func(f *leaderFixture) {
		r := f.request("b")
		r.Claims = true
		assert.ErrorIs(f.t, f.renew(r), errClaims, "its peer lives")
		f.history.Die("a")
		for range 5 { // it follows no map meanwhile
			assert.NoError(f.t, f.renew(r), "its peer is dead")
			time.Sleep(fixtureLease / 2)
		}
		db := database()
		db.Buckets = 1
		f.history.State.Services["db"] = db
		r.Roles = map[string]protocol.Role{"db": {}}
		assert.ErrorIs(f.t, f.renew(r), errClaims, "it may still take a role")
		r.Knows = f.history.State.Index
		assert.NoError(f.t, f.renew(r), "it has taken none")
		r.Roles["db"] = protocol.Role{Claimed: true}
		assert.ErrorIs(f.t, f.renew(r), errClaims, "it has taken one")
		f.parts.claimant, f.parts.silent = "b", true
		f.enterClaim(f.t.Context())
		assert.Equal(f.t, "b", f.history.State.Services["db"].Map.At(0).Owner, "the active node")
		assert.NoError(f.t, f.renew(r), "the log has that")
	})
}

func TestAThirdNodeGetsNoGrantBesideAClaimS23(t *testing.T) {
	for name, c := range map[string]struct {
		parts fakeParts
		want  error
	}{
		"the leader serves by the map": {fakeParts{}, nil},
		"it claims":                    {fakeParts{claimant: "a"}, errPairUnsettled},
		"its peer may claim":           {fakeParts{silent: true}, errPairUnsettled},
	} {
		withLeader(t, name, func(f *leaderFixture) {
			f.history.Join("c", 1)
			f.history.State.Pair.Nodes = []string{"a", "b"}
			f.parts = c.parts
			assert.ErrorIs(f.t, f.renew(f.request("c")), c.want, "the third node")
			assert.NoError(f.t, f.renew(f.request("b")), "a node of the pair")
		})
	}
}

func TestOnlyALeaderThatYieldsMayLeaveItsGrantsUnusedP5(t *testing.T) {
	for name, c := range map[string]struct {
		node, claimant string
		want           error
	}{
		"it yields":     {node: "a", claimant: "b"},
		"nobody claims": {node: "a", want: errNoLease},
		"another node":  {node: "b", claimant: "b", want: errNoLease},
	} {
		withLeader(t, name, func(f *leaderFixture) {
			f.parts = fakeParts{claimant: c.claimant, silent: true}
			r := f.request(c.node)
			r.NoLease = true
			for range 3 {
				assert.NoError(f.t, f.renew(r), "at first")
				time.Sleep(fixtureLease / 2)
			}
			assert.ErrorIs(f.t, f.renew(r), c.want, "after a lease")
		})
	}
}

// database is a service whose primary is node a.
func database(barred ...string) cluster.Service {
	d := cluster.Definition{Name: "db", Active: cluster.ActiveOne, RoleBy: cluster.RoleByDatabase}
	return cluster.Service{Definition: d, Map: coordtest.MapOf(cluster.Slot{Owner: "a"}), Barred: barred}
}

func TestALeaderInDoubtOfItsHistoryGrantsNothingP40(t *testing.T) {
	withLeader(t, "held and released", func(f *leaderFixture) {
		f.HoldGrants(true)
		assert.ErrorIs(f.t, f.renew(f.request("a")), protocol.ErrNotReady, "in doubt")
		f.HoldGrants(false)
		assert.NoError(f.t, f.renew(f.request("a")), "afterwards")
	})
}

func TestTheLeaderKeepsTheServicesBesideItsPeersClaimS12(t *testing.T) {
	withLeader(t, "b claims web", func(f *leaderFixture) {
		f.history.Define("db", 4)
		f.history.Change("web", func(d *cluster.Definition) { d.QuorumLoss = cluster.QuorumLossSurvive })
		f.history.Replan()
		f.parts.claimant, f.parts.silent = "b", true
		f.enterClaim(f.t.Context())
		assert.Equal(f.t, 0, f.history.Counts("web")["a"], "a's buckets of web")
		assert.Equal(f.t, 2, f.history.Counts("db")["a"], "a's buckets of db")
	})
}
