package leader

import (
	"context"
	"testing"
	"time"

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
			s.wantError("grant", s.renew(s.request("a")), nil)
			granted := time.Now()
			s.parts = c.parts
			ctx, cancel := context.WithTimeout(s.t.Context(), c.patience)
			defer cancel()
			dead := cluster.NodeDead{Node: "a", Term: sceneTerm, Epoch: s.history.State.Epoch}
			s.wantError("commit", s.commitClaim(ctx, "b", cluster.Command{NodeDead: &dead}), c.want)
			s.want("wait", time.Since(granted), min(sceneWait, c.patience))
			s.want("dead", s.history.State.Nodes["a"].Failed, c.want == nil)
			s.wantError("a grant afterwards", s.renew(s.request("a")), nil)
		})
	}
	inScene(t, "the leader's own claim", func(s *scene) {
		s.parts.claimant = "a"
		s.want("claimant", s.claimant(), "a")
		s.wantDeathAfter(sceneWait)
		dead := cluster.Command{NodeDead: &cluster.NodeDead{Node: "b"}}
		s.wantError("a second death", s.commitClaim(s.t.Context(), "a", dead), errDeclaredDead)
		before := s.history.State.Index
		s.wantError("another step", s.commitClaim(s.t.Context(), "a", cluster.Command{NoOp: &cluster.NoOp{}}), nil)
		s.want("it is committed", s.history.State.Index, before+1)
	})
}

func TestAClaimantGetsNoGrantBeforeTheLogHasItsRolesS12(t *testing.T) {
	inScene(t, "b claims", func(s *scene) {
		r := s.request("b")
		r.Claims = true
		s.wantError("its peer lives", s.renew(r), errClaims)
		s.history.Die("a")
		for range 5 { // it follows no map meanwhile
			s.wantError("its peer is dead", s.renew(r), nil)
			time.Sleep(sceneLease / 2)
		}
		db := database()
		db.Buckets = 1
		s.history.State.Services["db"] = db
		r.Roles = map[string]protocol.Role{"db": {}}
		s.wantError("it may still take a role", s.renew(r), errClaims)
		r.Knows = s.history.State.Index
		s.wantError("it has taken none", s.renew(r), nil)
		r.Roles["db"] = protocol.Role{Claimed: true}
		s.wantError("it has taken one", s.renew(r), errClaims)
		s.parts.claimant, s.parts.silent = "b", true
		s.enterClaim(s.t.Context())
		s.want("the active node", s.history.State.Services["db"].Map.At(0).Owner, "b")
		s.wantError("the log has that", s.renew(r), nil)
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
			s.wantError("the third node", s.renew(s.request("c")), c.want)
			s.wantError("a node of the pair", s.renew(s.request("b")), nil)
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
				s.wantError("at first", s.renew(r), nil)
				time.Sleep(sceneLease / 2)
			}
			s.wantError("after a lease", s.renew(r), c.want)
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
		s.wantError("in doubt", s.renew(s.request("a")), protocol.ErrNotReady)
		s.HoldGrants(false)
		s.wantError("afterwards", s.renew(s.request("a")), nil)
	})
}

func TestTheLeaderKeepsTheServicesBesideItsPeersClaimS12(t *testing.T) {
	inScene(t, "b claims web", func(s *scene) {
		s.history.Define("db", 4)
		s.history.Change("web", func(d *cluster.Definition) { d.QuorumLoss = cluster.QuorumLossSurvive })
		s.history.Replan()
		s.parts.claimant, s.parts.silent = "b", true
		s.enterClaim(s.t.Context())
		s.want("a's buckets of web", s.history.Counts("web")["a"], 0)
		s.want("a's buckets of db", s.history.Counts("db")["a"], 2)
	})
}
