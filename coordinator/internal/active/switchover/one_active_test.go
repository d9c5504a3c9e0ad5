package switchover

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/internal/role"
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
		"a primary":                          {roleSteps{byDatabase, peerOwns}, true, true},
		"a barred primary":                   {roleSteps{byDatabase, peerOwns, barred}, false, false},
		"a replica":                          {roleSteps{byDatabase, peerOwns, dbFails}, false, false},
		"a primary whose follower fails":     {roleSteps{byDatabase, peerOwns, adminFails}, true, false},
		"a demoted owner":                    {roleSteps{byDatabase, dbFails}, false, false},
		"the hook's owner fails":             {roleSteps{byHook, dbFails}, true, true},
		"the hook's follower fails":          {roleSteps{byHook, peerOwns, adminFails}, true, true},
		"the peer's grace runs":              {roleSteps{byHook, peerOwns, longGrace, hasEntry}, false, false},
		"an owner waits for no grace":        {roleSteps{byDatabase, longGrace}, true, true},
		"the peer was dead before the claim": {roleSteps{byHook, peerOwns, peerDead}, true, true},
		"the log lacks the claim":            {roleSteps{byHook, peerOwns, logMoves}, true, true},
		"the log has the claim":              {roleSteps{byHook, peerOwns, logMoves, peerDead}, false, false},
		"but the role was taken before":      {roleSteps{byHook, peerOwns, logMoves, peerDead, hasTaken}, true, true},
		"a taken role's server fails":        {roleSteps{byHook, peerOwns, hasTaken, dbFails}, true, true},
		"a primary has taken the role":       {roleSteps{byDatabase, peerOwns, hasTaken}, true, true},
		"but there is no role_by":            {roleSteps{peerOwns, logMoves, peerDead}, true, true},
		"no role_by, and its check fails":    {roleSteps{peerOwns, dbFails}, false, false},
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
		"a standby":                       {idle, false, roleSteps{peerOwns}, waits},
		"a new owner":                     {idle, true, nil, serves},
		"another address is not free":     {idle, true, roleSteps{adminWaits}, waits},
		"a claim waits for nobody":        {idle, true, roleSteps{adminWaits, claims}, serves},
		"its agent ends":                  {serving, true, roleSteps{resigned}, resets},
		"its hook has failed":             {serving, true, roleSteps{dbFails}, resets},
		"the service was changed":         {serving, true, roleSteps{byHook, remapped}, resets},
		"it has no quorum":                {serving, true, roleSteps{noQuorum}, outcome{serving, true, false}},
		"it is dead":                      {serving, false, roleSteps{withSurvive, isDead}, resets},
		"it is dead, and no claim has db": {serving, false, roleSteps{isDead}, outcome{stage: serving}},
		"its primary has no link":         {serving, false, roleSteps{byDatabase, noLink}, outcome{stage: serving}},
		"the peer takes over then":        {serving, false, roleSteps{byDatabase, noLink, peerOwns}, resets},
		"its primary fails its check":     {serving, false, roleSteps{byDatabase, failsCheck}, resets},
		"then it returns":                 {serving, true, roleSteps{wasDead}, serves},
		"but the peer may have claimed":   {serving, true, roleSteps{withSurvive, wasDead}, resets},
		"it claims another service":       {serving, false, roleSteps{claimsWeb}, outcome{stage: serving}},
		"and the peer has db":             {serving, false, roleSteps{claimsWeb, peerOwns}, resets},
		"it was dead, and claims":         {serving, true, roleSteps{wasDead, claims}, serves},
		"it is dead with the role":        {serving, false, roleSteps{byHook, isDead}, outcome{stage: serving}},
		"it is dead, and its agent ends":  {serving, true, roleSteps{byHook, isDead, resigned}, outcome{stage: serving}},
		"it is dead, and claims":          {serving, true, roleSteps{byHook, isDead, claims}, serves},
		"it is dead without the role":     {serving, false, roleSteps{byHook, isDead, peerOwns}, resets},
		"it was dead with the role":       {serving, true, roleSteps{byHook, wasDead}, serves},
		"the peer had the role between":   {serving, true, roleSteps{byHook, wasDead, movedBack}, resets},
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
		"the hook has ended":      {func(*serviceRole) {}, true},
		"connections may be left": {func(p *serviceRole) { p.stage = released }, false},
		"it is active":            {func(p *serviceRole) { p.target.active, p.reached.active = true, true }, false},
		"its server runs on":      {func(p *serviceRole) { p.leaseLostAt = time.Now() }, false},
		"the hook is due":         {func(p *serviceRole) { p.target.generation++ }, false},
		"the move is forced":      {func(p *serviceRole) { p.target.generation, p.stopWaived = 1, true }, true},
	} {
		p := &serviceRole{kernelState: kernelState{stage: idle}}
		c.change(p)
		assert.Equal(t, c.stopped, p.stopped(), name)
	}
}

func TestWhichRolesALapseCutsO11(t *testing.T) {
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
		{"open by the map", kernelState{stage: serving, hasVIP: true}, false},
		{"closed in a claim", kernelState{stage: closed, hasVIP: true, claimed: true}, false},
		{"open without the address", kernelState{stage: serving, claimed: true}, false},
		{"open in the claim", kernelState{stage: serving, hasVIP: true, claimed: true}, true},
		{"closed since", kernelState{stage: closed, claimed: true}, true},
		{"the claim is over", kernelState{stage: closed}, false},
	} {
		table.record(map[string]kernelState{"db": c.now}, built.input())
		assert.Equal(t, c.served, table.get("db").servedByClaim, c.name)
	}
}

func TestWhichRolesADoubtSuspendsO11(t *testing.T) {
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
		"its own by the map":     {nil, false, suspended},
		"its own by a claim":     {roleSteps{peerOwns, claims}, false, suspended},
		"the log has moved it":   {roleSteps{peerOwns}, false, resets},
		"the peer has served it": {nil, true, resets},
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
