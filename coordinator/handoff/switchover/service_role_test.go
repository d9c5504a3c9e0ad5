package switchover

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/hashmode"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

func TestARoleBeginsWithWhatTheKernelHasO2(t *testing.T) {
	bucket := hashmode.Range(0, 0)
	now := applyInput{installed: Installed{Open: map[string]hashmode.Set{"open": bucket}}}
	now.installed.Ruleset.Services = []spec.Service{{Name: "draining", Draining: bucket}, {Name: "standby"}}
	assert.Equal(t, kernelState{stage: serving, hasVIP: true}, now.initialState("open"), "open")
	assert.Equal(t, kernelState{stage: closed, hasVIP: true}, now.initialState("draining"), "draining")
	assert.Equal(t, kernelState{stage: reset}, now.initialState("standby"), "standby")
}

// entering returns the role of db after the kernel has taken a new state.
func entering(p serviceRole, now kernelState, leased bool) *serviceRole {
	table := roleTable{all: map[string]*serviceRole{"db": &p}}
	table.record(map[string]kernelState{"db": now}, applyInput{leased: leased, state: cluster.NewState()})
	return &p
}

func TestTheRoleFollowsTheKernelR3R6(t *testing.T) {
	unknown, isActive, standby := hookRole{}, hookRole{true, 1}, hookRole{false, 1}
	stops := hookRole{false, 2}
	open := kernelState{stage: serving, hasVIP: true, stopDelay: time.Second}
	silent := kernelState{stage: serving, stopDelay: time.Second}
	opening := kernelState{stage: reset, wanted: true, stopDelay: time.Second}
	shut := kernelState{stage: closed, hasVIP: true, stopDelay: time.Second}
	for name, c := range map[string]struct {
		was, want         hookRole
		now               kernelState
		leased, leaseLost bool
	}{
		"it opens":                    {was: standby, now: open, leased: true, want: hookRole{true, 2}},
		"it stays open":               {was: isActive, now: open, leased: true, want: isActive},
		"it closes":                   {was: isActive, now: shut, leased: true, want: stops},
		"it closes without a lease":   {was: isActive, now: shut, want: stops},
		"its lease ends":              {was: isActive, now: silent, want: isActive, leaseLost: true},
		"and there is no role_by":     {was: isActive, now: kernelState{stage: serving}, want: stops},
		"it would open with a lease":  {was: standby, now: silent, want: standby},
		"its agent starts as standby": {was: unknown, now: shut, leased: true, want: standby},
		"it starts without a lease":   {was: unknown, now: shut, want: unknown, leaseLost: true},
		"it starts, and is to open":   {was: unknown, now: opening, leased: true, want: unknown, leaseLost: true},
		"it is cut, and is to open":   {was: isActive, now: opening, leased: true, want: stops},
	} {
		p := entering(serviceRole{target: c.was}, c.now, c.leased)
		assert.Equal(t, c.want, p.target, name)
		assert.Equal(t, c.leaseLost, !p.leaseLostAt.IsZero(), name+": its server runs on for a while")
	}
}

func TestLeaseLossCountsFromItsBeginningR6(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := serviceRole{stopDelay: time.Minute}
		p.loseLease()
		time.Sleep(time.Second)
		p.loseLease()
		assert.Equal(t, time.Second, time.Since(p.leaseLostAt), "the time without a lease")
	})
}

func TestWhatARoleRemembersO2O11(t *testing.T) {
	open, shut := kernelState{stage: serving, hasVIP: true}, kernelState{stage: closed}
	fresh := serviceRole{stage: reset, removed: true}
	assert.Equal(t, reset, entering(serviceRole{stage: reset}, shut, true).stage, "resets that end during the write")
	assert.Equal(t, closed, entering(fresh, shut, true).stage, "a new role has reset nothing")
	assert.True(t, entering(serviceRole{outdated: true}, open, true).outdated, "a cut that comes during the write")

	inherited := entering(fresh, open, true)
	assert.True(t, inherited.alreadyRuns, "the last process has started the server")
	assert.False(t, entering(*inherited, shut, true).alreadyRuns, "until it is stopped")
	assert.False(t, entering(serviceRole{stage: idle}, open, true).alreadyRuns, "a standby has started no server")
	assert.False(t, entering(fresh, kernelState{stage: closed, stopDelay: time.Second}, false).alreadyRuns, "nor a closed role")
}

func TestAServerStopsWithItsRoleUnlessAllNodesServe(t *testing.T) {
	allActive := func(c *roleCase) { c.db.Active = "" }
	for name, c := range map[string]struct {
		service string
		steps   roleSteps
		want    hookRole
	}{
		"the service is removed": {"removed", nil, hookRole{false, 2}},
		"the ruleset lacks it":   {"db", nil, hookRole{false, 2}},
		"all nodes are active":   {"db", roleSteps{allActive}, hookRole{}},
	} {
		p := &serviceRole{target: hookRole{true, 1}}
		table := roleTable{all: map[string]*serviceRole{c.service: p}}
		table.record(map[string]kernelState{}, c.steps.build(t).input())
		assert.Equal(t, c.want, p.target, name)
	}
}

func TestOnlyANodeWithALeaseHasTheAddressO1R2(t *testing.T) {
	for _, left := range []time.Duration{0, time.Hour} {
		built := roleSteps{}.build(t)
		a := built.node
		built.applier.leaseLeft = left
		a.table.get("db").kernelState = kernelState{stage: idle}
		db := spec.Service{Name: "db", Single: true, Own: hashmode.Range(0, 0)}
		rs, _ := a.Over(built.state, spec.Ruleset{Services: []spec.Service{db}}, Installed{})
		assert.Equal(t, left == 0, rs.Services[0].Absent, "the address is absent")
	}
}
