package switchover

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"earshot/coordinator/internal/role"
	"earshot/hashmode"
	"earshot/raftstore/cluster"
)

func withSurvive(c *roleCase) { c.db.QuorumLoss = cluster.QuorumLossSurvive }

func TestWhichRolesAClaimantSavesO12(t *testing.T) {
	noOwner := func(c *roleCase) { c.slot.Owner = "" }
	peerWitness := func(c *roleCase) { c.peer.Witness = true }
	for name, c := range map[string]struct {
		steps steps
		want  []string
	}{
		"the peer's":            {steps{claims, withSurvive, byHook, peerOwns}, []string{"db"}},
		"it only hands over":    {steps{withSurvive, byHook, peerOwns}, nil},
		"its own":               {steps{claims, withSurvive, byHook}, nil},
		"nobody's":              {steps{claims, withSurvive, byHook, noOwner}, nil},
		"one without role_by":   {steps{claims, withSurvive, peerOwns}, nil},
		"one with fence":        {steps{claimsWeb, byHook, peerOwns}, nil},
		"the nodes are no pair": {steps{claims, withSurvive, byHook, peerOwns, peerWitness}, nil},
	} {
		built := c.steps.build(t)
		built.state.Services["web"] = cluster.Service{Definition: cluster.Definition{QuorumLoss: cluster.QuorumLossSurvive}}
		open := kernelState{stage: serving, hasVIP: true, claimed: built.claim}
		built.node.table.record(map[string]kernelState{"db": open, "admin": open}, built.input())
		expect(t, name, built.node.ClaimedRoles(), c.want)
	}
}

func TestAClaimedRoleIsKeptUntilTheLogMovesItO12(t *testing.T) {
	committed := func(c *roleCase) { c.slot = cluster.Slot{Owner: "a", MovedAt: 10} }
	for name, c := range map[string]struct {
		steps          steps
		replays, keeps bool
	}{
		"the log goes on":              {steps: steps{withSurvive, logMoves}, keeps: true},
		"it has the role":              {steps: steps{withSurvive, logMoves, committed}},
		"the service has got fence":    {steps: steps{logMoves}},
		"a new agent applies old maps": {steps: steps{withSurvive}, replays: true, keeps: true},
	} {
		built := append(steps{byHook, peerOwns, hasTaken}, c.steps...).build(t)
		applied := built.state
		if c.replays {
			applied = cluster.NewState()
		}
		built.node.SettleClaims(applied)
		expect(t, name, len(built.node.ClaimedRoles()) > 0, c.keeps)
	}
}

func TestAYieldKeepsTheDatabasesPastO12(t *testing.T) {
	built := steps{byDatabase, hasTaken}.build(t)
	node := built.node
	node.memory().Change("db", func(r *role.Record) { r.ReplicaIn = 5 })
	node.YieldRoles()
	expect(t, "claimed", node.ClaimedRoles(), nil)
	expect(t, "record", node.memory().Of("db"), role.Record{ReplicaIn: 5})
	expect(t, "the applier wakes up", built.applier.wakeUps, 1)
	built.applier.wakeUps = 0
	node.SettleClaims(built.state)
	expect(t, "and wakes itself again", built.applier.wakeUps, 0)
}

func TestAClaimedRoleOutlastsItsClaimO12(t *testing.T) {
	type outcome struct {
		stage     stage
		address   bool
		claimedAt uint64
	}
	rests, resets := outcome{serving, false, 9}, outcome{closed, true, 0}
	replays := func(c *roleCase) { c.state.Index-- }
	backAtClaim := func(c *roleCase) { c.self.Changed = 9 }
	diedSince := func(c *roleCase) { c.self.Changed = 10 }
	for name, c := range map[string]struct {
		steps     steps
		claimedAt uint64
		wanted    bool
		want      outcome
	}{
		"a claim begins":                  {steps{peerOwns, claims}, 0, true, outcome{serving, true, 9}},
		"it expires":                      {steps{peerOwns, hasTaken}, 9, false, rests},
		"it began with the node's return": {steps{peerOwns, hasTaken, backAtClaim}, 9, false, rests},
		"a new agent applies old maps":    {steps{peerOwns, replays}, 9, false, rests},
		"the node has yielded":            {steps{peerOwns}, 9, false, resets},
		"it has been declared dead":       {steps{peerOwns, hasTaken, diedSince}, 9, false, resets},
		"no claim has opened the role":    {steps{peerOwns, hasTaken}, 0, false, resets},
		"the log has the role":            {steps{wasDead, movedBack}, 7, true, outcome{serving, true, 0}},
	} {
		built := append(steps{byHook}, c.steps...).build(t)
		p := built.input().next(kernelState{stage: serving, hasVIP: true, claimedAt: c.claimedAt}, request{service: "db", wanted: c.wanted, nodeClaims: built.claim})
		expect(t, name, outcome{p.stage, p.hasVIP, p.claimedAt}, c.want)
	}
}

func TestANewAgentGoesOnWithTheKernelsClaimO12(t *testing.T) {
	allActive := func(c *roleCase) { c.db.Active = "" }
	for name, c := range map[string]struct {
		steps steps
		want  kernelState
	}{
		"with role_by":                {steps{byHook}, kernelState{stage: serving, hasVIP: true, claimedAt: 9}},
		"without":                     {nil, kernelState{stage: reset}},
		"an address for the replicas": {steps{byDatabase, allActive}, kernelState{stage: reset}},
	} {
		built := c.steps.build(t)
		a := built.node
		built.applier.open = map[string]hashmode.Set{"db": hashmode.Range(0, 0)}
		expect(t, name+": error", a.InheritClaim(), nil)
		now := applyInput{inherited: a.inherited}
		expect(t, name, now.initialState("db"), c.want)
		expect(t, name+": a closed bucket", now.initialState("admin"), kernelState{stage: reset})
		built.applier.err = errors.ErrUnsupported
		expect(t, name+": the kernel's error", a.InheritClaim(), errors.ErrUnsupported)
	}
}

func TestAClaimantsGraceRunsWhileClientsReachItG3O9(t *testing.T) {
	for name, c := range map[string]struct {
		grace, inReach time.Duration
		takes          bool
	}{
		"they have for the grace":    {time.Minute, time.Minute, true},
		"it was cut off in between":  {time.Minute, time.Minute - 1, false},
		"no grace waits for clients": {0, 0, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			built := steps{byHook, peerOwns, func(r *roleCase) { r.db.Grace = c.grace }}.build(t)
			a, asked := built.node, ""
			since := time.Now()
			a.CutOff = func(service string) time.Time {
				asked = service
				return time.Now().Add(-c.inReach)
			}
			time.Sleep(time.Hour)
			expect(t, name, a.ClaimsRole(built.state, since, "admin"), c.takes)
			expect(t, name+": it watches for the clients of db", asked == "db", c.grace > 0)
		})
	}
}

func TestAnOpenRoleKeepsItsConnectionsO2R6(t *testing.T) {
	backWithTheMap := func(c *roleCase) { c.self.Changed = 5 }
	for name, c := range map[string]struct {
		steps           steps
		wanted, address bool
	}{
		"the kernel has the map of its return":   {steps{withSurvive, backWithTheMap}, true, true},
		"it is dead, and role_by keeps the role": {steps{withSurvive, byHook, isDead}, false, false},
		"it serves although the log has no link": {steps{byHook, noLink}, true, true},
	} {
		p := c.steps.build(t).input().next(kernelState{stage: serving, hasVIP: true}, request{service: "db", wanted: c.wanted})
		expect(t, name, p.stage, serving)
		expect(t, name+": it has the address", p.hasVIP, c.address)
	}
}
