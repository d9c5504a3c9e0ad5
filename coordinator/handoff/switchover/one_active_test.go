package switchover

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/leader/role"
	"earshot/hashmode"
	"earshot/internal/devtools/testenv"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// A roleCase is node a of two, with the service db and its follower admin. The kernel has map 5, which made
// a the owner. Steps change that, before build makes the state.
type roleCase struct {
	db          cluster.Service
	slot        cluster.Slot
	adminFormer []string
	self, peer  cluster.Node
	node        *Controller
	applier     *fakeApplier
	state       *cluster.State
	claim       bool
}

// roleSteps change a roleCase before it is built.
type roleSteps []func(*roleCase)

func (all roleSteps) build(t *testing.T) *roleCase {
	h := coordtest.NewHistory(t)
	c := &roleCase{
		db:   cluster.Service{Definition: coordtest.Definition("db", 1)},
		slot: cluster.Slot{Owner: "a", MovedAt: 5},
		self: cluster.Node{Name: "a"}, peer: cluster.Node{Name: "b"}, state: h.State,
	}
	c.db.Active, c.state.Index = cluster.ActiveOne, 9
	c.node, c.applier = newController(h)
	for _, step := range all {
		step(c)
	}
	c.db.Map = coordtest.MapOf(c.slot)
	admin := c.db
	admin.Name, admin.Follows, admin.Barred = "admin", "db", nil
	admin.Map = coordtest.MapOf(cluster.Slot{Owner: c.slot.Owner, FormerOwners: c.adminFormer})
	c.state.Services = map[string]cluster.Service{"db": c.db, "admin": admin}
	c.state.Nodes = map[string]cluster.Node{"a": c.self, "b": c.peer}
	return c
}

func (c *roleCase) input() applyInput {
	return applyInput{
		state: c.state, node: "a", installed: Installed{Index: 5},
		leased: true, fenced: c.applier.Fenced, ready: c.node.Readiness,
	}
}

func byDatabase(c *roleCase) { c.db.RoleBy = cluster.RoleByDatabase }
func byHook(c *roleCase)     { c.db.RoleBy = cluster.RoleByHook }
func barred(c *roleCase)     { c.db.Barred = []string{"a"} }
func longGrace(c *roleCase)  { c.db.Grace = time.Hour }
func remapped(c *roleCase)   { c.db.Remapped = 7 }
func peerOwns(c *roleCase)   { c.slot.Owner = "b" }
func peerDead(c *roleCase)   { c.peer.Failed = true }
func peerStops(c *roleCase)  { c.slot.FormerOwners = []string{"b"} }
func adminWaits(c *roleCase) { c.adminFormer = []string{"b"} }
func givenAway(c *roleCase) {
	c.slot = cluster.Slot{Owner: "b", FormerOwners: []string{"a"}, MovedAt: 8}
}
func movedBack(c *roleCase) { c.slot.MovedAt = 8 }
func wasDead(c *roleCase)   { c.self.Changed = 7 }
func isDead(c *roleCase)    { c.self.Changed, c.self.Failed = 7, true }
func demoted(c *roleCase)   { c.self.NotReady = map[string]string{"db": "read only"} }
func claims(c *roleCase)    { c.claim, c.db.QuorumLoss = true, cluster.QuorumLossSurvive }
func claimsWeb(c *roleCase) { c.claim = true }
func logMoves(c *roleCase)  { c.state.Index++ }
func noQuorum(c *roleCase)  { c.applier.noQuorum = true }
func resigned(c *roleCase)  { c.node.table.resigned = true }
func hasEntry(c *roleCase)  { c.node.table.get("db") }
func noLink(c *roleCase)    { c.self.NotReady = map[string]string{"db": "interface eth1 has no carrier"} }
func failsCheck(c *roleCase) {
	c.self.NotReady, c.self.FallbackReady = map[string]string{"db": "read only"}, map[string]bool{"db": false}
}
func hasTaken(c *roleCase) {
	c.node.memory().Change("db", func(r *role.Record) { r.ClaimedAt = 9 })
}
func dbFails(c *roleCase)    { c.node.Readiness.SetRoleFailed("db", true) }
func adminFails(c *roleCase) { c.node.Readiness.SetRoleFailed("admin", true) }

func TestWhenAClaimTakesARoleO4O7O8O9(t *testing.T) {
	for name, c := range map[string]struct {
		steps     roleSteps
		db, admin bool
	}{
		"a primary":                          {steps: roleSteps{byDatabase, peerOwns}, db: true, admin: true},
		"a barred primary":                   {steps: roleSteps{byDatabase, peerOwns, barred}, db: false, admin: false},
		"a replica":                          {steps: roleSteps{byDatabase, peerOwns, dbFails}, db: false, admin: false},
		"a primary whose follower fails":     {steps: roleSteps{byDatabase, peerOwns, adminFails}, db: true, admin: false},
		"a demoted owner":                    {steps: roleSteps{byDatabase, dbFails}, db: false, admin: false},
		"the hook's owner fails":             {steps: roleSteps{byHook, dbFails}, db: true, admin: true},
		"the hook's follower fails":          {steps: roleSteps{byHook, peerOwns, adminFails}, db: true, admin: true},
		"the peer's grace runs":              {steps: roleSteps{byHook, peerOwns, longGrace, hasEntry}, db: false, admin: false},
		"an owner waits for no grace":        {steps: roleSteps{byDatabase, longGrace}, db: true, admin: true},
		"the peer was dead before the claim": {steps: roleSteps{byHook, peerOwns, peerDead}, db: true, admin: true},
		"the log lacks the claim":            {steps: roleSteps{byHook, peerOwns, logMoves}, db: true, admin: true},
		"the log has the claim":              {steps: roleSteps{byHook, peerOwns, logMoves, peerDead}, db: false, admin: false},
		"but the role was taken before":      {steps: roleSteps{byHook, peerOwns, logMoves, peerDead, hasTaken}, db: true, admin: true},
		"a taken role's server fails":        {steps: roleSteps{byHook, peerOwns, hasTaken, dbFails}, db: true, admin: true},
		"a primary has taken the role":       {steps: roleSteps{byDatabase, peerOwns, hasTaken}, db: true, admin: true},
		"but there is no role_by":            {steps: roleSteps{peerOwns, logMoves, peerDead}, db: true, admin: true},
		"no role_by, and its check fails":    {steps: roleSteps{peerOwns, dbFails}, db: false, admin: false},
	} {
		built := c.steps.build(t)
		claimed := new(*built.state)
		claimed.Index = 9
		assert.Equal(t, c.db, built.node.ClaimsRole(claimed, time.Now(), "db"), name+": db")
		assert.Equal(t, c.admin, built.node.ClaimsRole(claimed, time.Now(), "admin"), name+": admin")
	}
}

func TestWhenARoleOpensAndClosesO2O10R6(t *testing.T) {
	type outcome struct {
		stage         stage
		open, address bool
	}
	serves, resets, waits := outcome{serving, true, true}, outcome{closed, false, true}, outcome{stage: idle}
	for name, c := range map[string]struct {
		was   stage
		owns  bool
		steps roleSteps
		want  outcome
	}{
		"a standby":                       {was: idle, steps: roleSteps{peerOwns}, want: waits},
		"a new owner":                     {was: idle, owns: true, want: serves},
		"another address is not free":     {was: idle, owns: true, steps: roleSteps{adminWaits}, want: waits},
		"a claim waits for nobody":        {was: idle, owns: true, steps: roleSteps{adminWaits, claims}, want: serves},
		"its agent ends":                  {was: serving, owns: true, steps: roleSteps{resigned}, want: resets},
		"its hook has failed":             {was: serving, owns: true, steps: roleSteps{dbFails}, want: resets},
		"the service was changed":         {was: serving, owns: true, steps: roleSteps{byHook, remapped}, want: resets},
		"it has no quorum":                {was: serving, owns: true, steps: roleSteps{noQuorum}, want: outcome{serving, true, false}},
		"it is dead":                      {was: serving, steps: roleSteps{withSurvive, isDead}, want: resets},
		"it is dead, and no claim has db": {was: serving, steps: roleSteps{isDead}, want: outcome{stage: serving}},
		"its primary has no link":         {was: serving, steps: roleSteps{byDatabase, noLink}, want: outcome{stage: serving}},
		"the peer takes over then":        {was: serving, steps: roleSteps{byDatabase, noLink, peerOwns}, want: resets},
		"its primary fails its check":     {was: serving, steps: roleSteps{byDatabase, failsCheck}, want: resets},
		"then it returns":                 {was: serving, owns: true, steps: roleSteps{wasDead}, want: serves},
		"but the peer may have claimed":   {was: serving, owns: true, steps: roleSteps{withSurvive, wasDead}, want: resets},
		"it claims another service":       {was: serving, steps: roleSteps{claimsWeb}, want: outcome{stage: serving}},
		"and the peer has db":             {was: serving, steps: roleSteps{claimsWeb, peerOwns}, want: resets},
		"it was dead, and claims":         {was: serving, owns: true, steps: roleSteps{wasDead, claims}, want: serves},
		"it is dead with the role":        {was: serving, steps: roleSteps{byHook, isDead}, want: outcome{stage: serving}},
		"it is dead, and its agent ends":  {was: serving, owns: true, steps: roleSteps{byHook, isDead, resigned}, want: outcome{stage: serving}},
		"it is dead, and claims":          {was: serving, owns: true, steps: roleSteps{byHook, isDead, claims}, want: serves},
		"it is dead without the role":     {was: serving, steps: roleSteps{byHook, isDead, peerOwns}, want: resets},
		"it was dead with the role":       {was: serving, owns: true, steps: roleSteps{byHook, wasDead}, want: serves},
		"the peer had the role between":   {was: serving, owns: true, steps: roleSteps{byHook, wasDead, movedBack}, want: resets},
	} {
		built := c.steps.build(t)
		table := &built.node.table
		table.get("db").kernelState = kernelState{stage: c.was, hasVIP: c.was == serving}
		db := spec.Service{Name: "db", Single: true}
		if c.owns {
			db.Own = hashmode.Range(0, 0)
		}
		web := spec.Service{Name: "web", Own: hashmode.Range(0, 3)}
		rs, done := table.over(spec.Ruleset{Claim: built.claim, Services: []spec.Service{db, web}}, built.input())
		done()
		db = rs.Services[0]
		assert.Equal(t, c.want, outcome{table.all["db"].stage, !db.Own.Empty(), !db.Absent}, name)
		assert.Equal(t, c.want == serves, db.Relay.Entry, name+": answers ARP")
		assert.Equal(t, web, rs.Services[1], name+": another service")
	}
}

func TestANewRoleResetsBeforeItOpensO2(t *testing.T) {
	returns := func(c *roleCase) { c.node.table.get("db").stage = idle }
	for name, steps := range map[string]roleSteps{"a new service": nil, "one that was removed": {returns}} {
		built := steps.build(t)
		db := spec.Service{Name: "db", Single: true, Own: hashmode.Range(0, 0)}
		rs, _ := built.node.table.over(spec.Ruleset{Services: []spec.Service{db}}, built.input())
		assert.True(t, rs.Services[0].Own.Empty(), name+" is closed")
	}
}

func TestAFormerOwnerReportsOnlyWhenAllHasStoppedR4(t *testing.T) {
	now := roleSteps{byHook, givenAway}.build(t).input()
	testenv.Equal(t, 9, now.next(kernelState{}, request{service: "db"}).formerOwnerAt, "a former owner")
	testenv.Equal(t, 0, now.next(kernelState{}, request{service: "db", wanted: true, nodeClaims: true}).formerOwnerAt, "a claimant")
	follower := now.next(kernelState{}, request{service: "admin"})
	testenv.Equal(t, 0, follower.formerOwnerAt, "no former owner")
	assert.True(t, follower.hookStartsServer && follower.follows, "it follows the hook's server")

	for name, c := range map[string]struct {
		change  func(*serviceRole)
		stopped bool
	}{
		"the hook has ended":      {change: func(*serviceRole) {}, stopped: true},
		"connections may be left": {change: func(p *serviceRole) { p.stage = released }, stopped: false},
		"it is active":            {change: func(p *serviceRole) { p.target.active, p.reached.active = true, true }, stopped: false},
		"its server runs on":      {change: func(p *serviceRole) { p.leaseLostAt = time.Now() }, stopped: false},
		"the hook is due":         {change: func(p *serviceRole) { p.target.generation++ }, stopped: false},
		"the move is forced":      {change: func(p *serviceRole) { p.target.generation, p.stopWaived = 1, true }, stopped: true},
	} {
		p := &serviceRole{stage: idle}
		c.change(p)
		assert.Equal(t, c.stopped, p.stopped(), name)
	}
}

func TestRolesCutAfterLeaseLossO11(t *testing.T) {
	for name, c := range map[string]struct {
		was   stage
		steps roleSteps
		want  stage
	}{
		"survive":          {serving, roleSteps{withSurvive}, closed},
		"fence":            {serving, nil, serving},
		"within the grace": {serving, roleSteps{withSurvive, byHook, longGrace}, serving},
		"a reset is done":  {reset, roleSteps{withSurvive}, released},
	} {
		built := c.steps.build(t)
		table := &built.node.table
		p := table.get("db")
		apply := func(was stage) stage {
			p.kernelState = kernelState{stage: was}
			db := spec.Service{Name: "db", Single: true, Own: hashmode.Range(0, 0)}
			_, done := table.over(spec.Ruleset{Services: []spec.Service{db}}, built.input())
			done()
			return p.stage
		}
		built.node.CutRoles(time.Hour)
		assert.Equal(t, c.want, apply(c.was), name)
		assert.Equal(t, serving, apply(serving), name+": it is cut only once")
	}
}

func TestOnlyTheNamedRoleIsCutO11(t *testing.T) {
	node := roleSteps{withSurvive}.build(t).node
	p := node.table.get("db")
	node.CutRole("mail")
	assert.False(t, p.outdated, "cut for another service")
	node.CutRole("db")
	assert.True(t, p.outdated, "cut")
}

func TestAClaimRemembersThatItHasServedO11(t *testing.T) {
	built := roleSteps{withSurvive}.build(t)
	table := &built.node.table
	for _, c := range []struct {
		name   string
		now    kernelState
		served bool
	}{
		{name: "open by the map", now: kernelState{stage: serving, hasVIP: true}, served: false},
		{name: "closed in a claim", now: kernelState{stage: closed, hasVIP: true, claimed: true}, served: false},
		{name: "open without the address", now: kernelState{stage: serving, claimed: true}, served: false},
		{name: "open in the claim", now: kernelState{stage: serving, hasVIP: true, claimed: true}, served: true},
		{name: "closed since", now: kernelState{stage: closed, claimed: true}, served: true},
		{name: "the claim is over", now: kernelState{stage: closed}, served: false},
	} {
		table.record(map[string]kernelState{"db": c.now}, built.input())
		assert.Equal(t, c.served, table.get("db").servedByClaim, c.name)
	}
}

func TestRolesSuspendedWhilePeerMayHaveServedO11(t *testing.T) {
	type outcome struct {
		stage   stage
		address bool
	}
	suspended, resets := outcome{stage: serving}, outcome{closed, true}
	for name, c := range map[string]struct {
		steps    roleSteps
		outdated bool
		want     outcome
	}{
		"its own by the map":     {outdated: false, want: suspended},
		"its own by a claim":     {steps: roleSteps{peerOwns, claims}, outdated: false, want: suspended},
		"the log has moved it":   {steps: roleSteps{peerOwns}, outdated: false, want: resets},
		"the peer has served it": {outdated: true, want: resets},
	} {
		built := append(roleSteps{withSurvive}, c.steps...).build(t)
		r := built.node.table.get("db")
		r.kernelState = kernelState{stage: serving, hasVIP: true}
		r.doubted, r.outdated = true, c.outdated
		db := spec.Service{Name: "db", Single: true, Own: hashmode.Range(0, 0)}
		_, done := built.node.table.over(spec.Ruleset{Claim: built.claim, Services: []spec.Service{db}}, built.input())
		done()
		assert.Equal(t, c.want, outcome{r.stage, r.hasVIP}, name)
	}
}
