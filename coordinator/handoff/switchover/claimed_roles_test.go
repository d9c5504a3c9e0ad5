package switchover

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/leader/role"
	"earshot/hashmode"
	"earshot/raftstore/cluster"
)

func withSurvive(c *roleCase) { c.db.QuorumLoss = cluster.QuorumLossSurvive }

func TestWhichRolesAClaimantSavesO12(t *testing.T) {
	noOwner := func(c *roleCase) { c.slot.Owner = "" }
	peerWitness := func(c *roleCase) { c.peer.Witness = true }
	for name, c := range map[string]struct {
		steps roleSteps
		want  []string
	}{
		"the peer's":            {roleSteps{claims, withSurvive, byHook, peerOwns}, []string{"db"}},
		"it only hands over":    {roleSteps{withSurvive, byHook, peerOwns}, nil},
		"its own":               {roleSteps{claims, withSurvive, byHook}, nil},
		"nobody's":              {roleSteps{claims, withSurvive, byHook, noOwner}, nil},
		"one without role_by":   {roleSteps{claims, withSurvive, peerOwns}, nil},
		"one with fence":        {roleSteps{claimsWeb, byHook, peerOwns}, nil},
		"the nodes are no pair": {roleSteps{claims, withSurvive, byHook, peerOwns, peerWitness}, nil},
	} {
		built := c.steps.build(t)
		built.state.Services["web"] = cluster.Service{QuorumLoss: cluster.QuorumLossSurvive}
		open := kernelState{stage: serving, hasVIP: true, claimed: built.claim}
		built.node.table.record(map[string]kernelState{"db": open, "admin": open}, built.input())
		assert.Equal(t, c.want, built.node.ClaimedRoles(), name)
	}
}

func TestAClaimedRoleIsKeptUntilTheLogMovesItO12(t *testing.T) {
	committed := func(c *roleCase) { c.slot = cluster.Slot{Owner: "a", MovedAt: 10} }
	for name, c := range map[string]struct {
		steps          roleSteps
		replays, keeps bool
	}{
		"the log goes on":              {steps: roleSteps{withSurvive, logMoves}, keeps: true},
		"it has the role":              {steps: roleSteps{withSurvive, logMoves, committed}},
		"the service has got fence":    {steps: roleSteps{logMoves}},
		"a new agent applies old maps": {steps: roleSteps{withSurvive}, replays: true, keeps: true},
	} {
		built := append(roleSteps{byHook, peerOwns, hasTaken}, c.steps...).build(t)
		applied := built.state
		if c.replays {
			applied = cluster.NewState()
		}
		built.node.SettleClaims(applied)
		assert.Equal(t, c.keeps, len(built.node.ClaimedRoles()) > 0, name)
	}
}

func TestYieldKeepsDatabaseRecordO12(t *testing.T) {
	built := roleSteps{byDatabase, hasTaken}.build(t)
	node := built.node
	node.memory().Change("db", func(r *role.Record) { r.ReplicaIn = 5 })
	node.YieldRoles()
	assert.Nil(t, node.ClaimedRoles(), "claimed")
	assert.Equal(t, role.Record{ReplicaIn: 5}, node.memory().Of("db"), "record")
	assert.Equal(t, 1, built.applier.wakeUps, "the applier wakes up")
	built.applier.wakeUps = 0
	node.SettleClaims(built.state)
	assert.Equal(t, 0, built.applier.wakeUps, "and wakes itself again")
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
		steps     roleSteps
		claimedAt uint64
		wanted    bool
		want      outcome
	}{
		"a claim begins":                  {steps: roleSteps{peerOwns, claims}, wanted: true, want: outcome{serving, true, 9}},
		"it expires":                      {steps: roleSteps{peerOwns, hasTaken}, claimedAt: 9, want: rests},
		"it began with the node's return": {steps: roleSteps{peerOwns, hasTaken, backAtClaim}, claimedAt: 9, want: rests},
		"a new agent applies old maps":    {steps: roleSteps{peerOwns, replays}, claimedAt: 9, want: rests},
		"the node has yielded":            {steps: roleSteps{peerOwns}, claimedAt: 9, want: resets},
		"it has been declared dead":       {steps: roleSteps{peerOwns, hasTaken, diedSince}, claimedAt: 9, want: resets},
		"no claim has opened the role":    {steps: roleSteps{peerOwns, hasTaken}, want: resets},
		"the log has the role":            {steps: roleSteps{wasDead, movedBack}, claimedAt: 7, wanted: true, want: outcome{serving, true, 0}},
	} {
		built := append(roleSteps{byHook}, c.steps...).build(t)
		p := built.input().next(kernelState{stage: serving, hasVIP: true, claimedAt: c.claimedAt}, request{service: "db", wanted: c.wanted, nodeClaims: built.claim})
		assert.Equal(t, c.want, outcome{p.stage, p.hasVIP, p.claimedAt}, name)
	}
}

func TestANewAgentGoesOnWithTheKernelsClaimO12(t *testing.T) {
	allActive := func(c *roleCase) { c.db.Active = "" }
	for name, c := range map[string]struct {
		steps roleSteps
		want  kernelState
	}{
		"with role_by":                {roleSteps{byHook}, kernelState{stage: serving, hasVIP: true, claimedAt: 9}},
		"without":                     {nil, kernelState{stage: reset}},
		"an address for the replicas": {roleSteps{byDatabase, allActive}, kernelState{stage: reset}},
	} {
		built := c.steps.build(t)
		a := built.node
		built.applier.open = map[string]hashmode.Set{"db": hashmode.Range(0, 0)}
		assert.NoError(t, a.InheritClaim(), name+": error")
		now := applyInput{inherited: a.inherited}
		assert.Equal(t, c.want, now.initialState("db"), name)
		assert.Equal(t, kernelState{stage: reset}, now.initialState("admin"), name+": a closed bucket")
		built.applier.err = errors.ErrUnsupported
		assert.Equal(t, errors.ErrUnsupported, a.InheritClaim(), name+": the kernel's error")
	}
}

// Without a leader, a new agent writes no rules. So it may hear its peer serve, and claim again, before its first map.
func TestANewAgentThatHasYieldedResetsTheKernelsClaimO12(t *testing.T) {
	built := roleSteps{byHook}.build(t)
	a := built.node
	built.applier.open = map[string]hashmode.Set{"db": hashmode.Range(0, 0)}
	a.memory().Change("db", func(r *role.Record) { r.ClaimedAt = 9 })
	require.NoError(t, a.InheritClaim())
	a.YieldRoles()
	assert.Equal(t, kernelState{stage: reset}, applyInput{inherited: a.inherited}.initialState("db"))
}

func TestAClaimantsGraceRunsWhileClientsReachItG3O9(t *testing.T) {
	for name, c := range map[string]struct {
		grace, inReach time.Duration
		takes          bool
	}{
		"they have for the grace":    {grace: time.Minute, inReach: time.Minute, takes: true},
		"it was cut off in between":  {grace: time.Minute, inReach: time.Minute - 1, takes: false},
		"no grace waits for clients": {takes: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			built := roleSteps{byHook, peerOwns, func(r *roleCase) { r.db.Grace = c.grace }}.build(t)
			a, asked := built.node, ""
			since := time.Now()
			a.CutOff = func(service string) time.Time {
				asked = service
				return time.Now().Add(-c.inReach)
			}
			time.Sleep(time.Hour)
			assert.Equal(t, c.takes, a.ClaimsRole(built.state, since, "admin"), name)
			assert.Equal(t, c.grace > 0, asked == "db", name+": it watches for the clients of db")
		})
	}
}

func TestAnOpenRoleKeepsItsConnectionsO2R6(t *testing.T) {
	backWithTheMap := func(c *roleCase) { c.self.Changed = 5 }
	for name, c := range map[string]struct {
		steps          roleSteps
		wanted, hasVIP bool
	}{
		"the kernel has the map of its return":   {steps: roleSteps{withSurvive, backWithTheMap}, wanted: true, hasVIP: true},
		"it is dead, and role_by keeps the role": {steps: roleSteps{withSurvive, byHook, isDead}, wanted: false, hasVIP: false},
		"it serves although the log has no link": {steps: roleSteps{byHook, noLink}, wanted: true, hasVIP: true},
	} {
		p := c.steps.build(t).input().next(kernelState{stage: serving, hasVIP: true}, request{service: "db", wanted: c.wanted})
		assert.Equal(t, serving, p.stage, name)
		assert.Equal(t, c.hasVIP, p.hasVIP, name+": it has the address")
	}
}
