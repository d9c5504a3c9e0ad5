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
		parts    sceneParts
		patience time.Duration
		want     error
	}{
		"the claim lasts":          {sceneParts{claimant: "b", silent: true}, time.Hour, nil},
		"it has ended":             {sceneParts{silent: true}, time.Hour, errClaimOver},
		"the leader's node serves": {sceneParts{claimant: "b"}, time.Hour, errClaimOver},
		"the agent ends":           {sceneParts{claimant: "b", silent: true}, sceneLease, errClaimOver},
	} {
		inScene(t, name, func(s *scene) {
			assert.NoError(s.t, s.renew(s.request("a")), "grant")
			granted := time.Now()
			s.parts = c.parts
			ctx, cancel := context.WithTimeout(s.t.Context(), c.patience)
			defer cancel()
			dead := cluster.NodeDead{Node: "a", Term: sceneTerm, Epoch: s.history.State.Epoch}
			assert.ErrorIs(s.t, s.commitClaim(ctx, "b", cluster.Command{NodeDead: &dead}), c.want, "commit")
			assert.Equal(s.t, min(sceneWait, c.patience), time.Since(granted), "wait")
			assert.Equal(s.t, c.want == nil, s.history.State.Nodes["a"].Failed, "dead")
			assert.NoError(s.t, s.renew(s.request("a")), "a grant afterwards")
		})
	}
	inScene(t, "the leader's own claim", func(s *scene) {
		s.parts.claimant = "a"
		assert.Equal(s.t, "a", s.claimant(), "claimant")
		s.wantDeathAfter(sceneWait)
		dead := cluster.Command{NodeDead: &cluster.NodeDead{Node: "b"}}
		assert.ErrorIs(s.t, s.commitClaim(s.t.Context(), "a", dead), errDeclaredDead, "a second death")
		before := s.history.State.Index
		assert.NoError(s.t, s.commitClaim(s.t.Context(), "a", cluster.Command{NoOp: &cluster.NoOp{}}), "another step")
		assert.Equal(s.t, before+1, s.history.State.Index, "it is committed")
	})
}

func TestAClaimantGetsNoGrantBeforeTheLogHasItsRolesS12(t *testing.T) {
	inScene(t, "b claims", func(s *scene) {
		r := s.request("b")
		r.Claims = true
		assert.ErrorIs(s.t, s.renew(r), errClaims, "its peer lives")
		s.history.Die("a")
		for range 5 { // it follows no map meanwhile
			assert.NoError(s.t, s.renew(r), "its peer is dead")
			time.Sleep(sceneLease / 2)
		}
		db := database()
		db.Buckets = 1
		s.history.State.Services["db"] = db
		r.Roles = map[string]protocol.Role{"db": {}}
		assert.ErrorIs(s.t, s.renew(r), errClaims, "it may still take a role")
		r.Knows = s.history.State.Index
		assert.NoError(s.t, s.renew(r), "it has taken none")
		r.Roles["db"] = protocol.Role{Claimed: true}
		assert.ErrorIs(s.t, s.renew(r), errClaims, "it has taken one")
		s.parts.claimant, s.parts.silent = "b", true
		s.enterClaim(s.t.Context())
		assert.Equal(s.t, "b", s.history.State.Services["db"].Map.At(0).Owner, "the active node")
		assert.NoError(s.t, s.renew(r), "the log has that")
	})
}

func TestAThirdNodeGetsNoGrantBesideAClaimS23(t *testing.T) {
	for name, c := range map[string]struct {
		parts sceneParts
		want  error
	}{
		"the leader serves by the map": {sceneParts{}, nil},
		"it claims":                    {sceneParts{claimant: "a"}, errPairUnsettled},
		"its peer may claim":           {sceneParts{silent: true}, errPairUnsettled},
	} {
		inScene(t, name, func(s *scene) {
			s.history.Join("c", 1)
			s.history.State.Pair.Nodes = []string{"a", "b"}
			s.parts = c.parts
			assert.ErrorIs(s.t, s.renew(s.request("c")), c.want, "the third node")
			assert.NoError(s.t, s.renew(s.request("b")), "a node of the pair")
		})
	}
}

func TestOnlyALeaderThatYieldsMayLeaveItsGrantsUnusedP5(t *testing.T) {
	for name, c := range map[string]struct {
		node, claimant string
		want           error
	}{
		"it yields":     {"a", "b", nil},
		"nobody claims": {"a", "", errNoLease},
		"another node":  {"b", "b", errNoLease},
	} {
		inScene(t, name, func(s *scene) {
			s.parts = sceneParts{claimant: c.claimant, silent: true}
			r := s.request(c.node)
			r.NoLease = true
			for range 3 {
				assert.NoError(s.t, s.renew(r), "at first")
				time.Sleep(sceneLease / 2)
			}
			assert.ErrorIs(s.t, s.renew(r), c.want, "after a lease")
		})
	}
}

// database is a service whose primary is node a.
func database(barred ...string) cluster.Service {
	d := cluster.Definition{Name: "db", Active: cluster.ActiveOne, RoleBy: cluster.RoleByDatabase}
	return cluster.Service{Definition: d, Map: coordtest.MapOf(cluster.Slot{Owner: "a"}), Barred: barred}
}

func TestALeaderInDoubtOfItsHistoryGrantsNothingP40(t *testing.T) {
	inScene(t, "held and released", func(s *scene) {
		s.HoldGrants(true)
		assert.ErrorIs(s.t, s.renew(s.request("a")), protocol.ErrNotReady, "in doubt")
		s.HoldGrants(false)
		assert.NoError(s.t, s.renew(s.request("a")), "afterwards")
	})
}

func TestTheLeaderKeepsTheServicesBesideItsPeersClaimS12(t *testing.T) {
	inScene(t, "b claims web", func(s *scene) {
		s.history.Define("db", 4)
		s.history.Change("web", func(d *cluster.Definition) { d.QuorumLoss = cluster.QuorumLossSurvive })
		s.history.Replan()
		s.parts.claimant, s.parts.silent = "b", true
		s.enterClaim(s.t.Context())
		assert.Equal(s.t, 0, s.history.Counts("web")["a"], "a's buckets of web")
		assert.Equal(s.t, 2, s.history.Counts("db")["a"], "a's buckets of db")
	})
}
