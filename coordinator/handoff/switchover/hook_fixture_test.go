package switchover

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/protocol"
	"earshot/coordinator/readiness"
	"earshot/coordinator/readiness/health"
	"earshot/raftstore/cause"
	"earshot/raftstore/cluster"
)

const (
	startLimit    = time.Minute
	hookStopDelay = 4 * time.Second
)

// hookFixture is the service db of a roleCase with role_by: hook. The test plays the applier, the hook and the checks.
type hookFixture struct {
	*hookRunner
	t         *testing.T
	node      *Controller
	applier   *fakeApplier
	verdicts  fixedVerdicts
	runs      []string
	hookFails bool
	renewals  int
}

// fixedVerdicts are health checks whose verdicts the test sets.
type fixedVerdicts map[string]health.Verdict

func (fixedVerdicts) Run(context.Context, func()) error     { return nil }
func (fixedVerdicts) Measure() map[string]health.Measured   { return nil }
func (v fixedVerdicts) Verdicts() map[string]health.Verdict { return v }

// setHook gives a controller another hook.
func setHook(c *Controller, hook Hook, newest func() *cluster.State) {
	c.Hook, c.Newest = hook, newest
	c.Readiness.SetHook(hook.HasRole())
}

// withHook runs a subtest with a fake clock.
func withHook(t *testing.T, name string, more roleSteps, test func(*hookFixture)) {
	allPorts := func(c *roleCase) { c.db.Ports = nil } // so only the check tells whether the server listens
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			c := append(roleSteps{byHook, allPorts}, more...).build(t)
			f := &hookFixture{t: t, node: c.node, verdicts: fixedVerdicts{"db": serverPasses}}
			f.hookRunner = &hookRunner{Controller: c.node, service: "db", role: c.node.table.get("db")}
			f.role.kernelState = kernelState{hasVIP: true, allowed: true, hookStartsServer: true, claimed: c.claim, stopDelay: hookStopDelay}
			f.Readiness = newReadiness(c.applier.store, readiness.Config{Health: f.verdicts})
			f.applier = c.applier
			f.applier.leaseLeft = time.Second
			f.Lease = countingLease{&f.renewals}
			setHook(c.node, hookFunc(f.onRole), f.Store.State)
			test(f)
		})
	})
}

func (f *hookFixture) onRole(active bool) bool {
	f.runs = append(f.runs, map[bool]string{true: "active", false: "standby"}[active])
	return !f.hookFails
}

// settle makes more steps than any change needs, and reports whether the runner goes on polling.
func (f *hookFixture) settle() (polls bool) {
	for range 3 {
		polls = f.step(f.t.Context())
	}
	return polls
}

func (f *hookFixture) become(active bool) {
	f.role.setActive(active)
	f.settle()
}

func (f *hookFixture) setVerdict(service string, v health.Verdict) {
	f.verdicts[service] = v
	f.settle()
}

func (f *hookFixture) pass(d time.Duration) {
	time.Sleep(d)
	f.settle()
}

func (f *hookFixture) gaveUp() bool { return f.Readiness.Has("db", cause.Role) }

func (f *hookFixture) report() protocol.Role { return f.node.Roles()["db"] }

// assertRuns checks what the hook was told since the last call.
func (f *hookFixture) assertRuns(when, want string) {
	f.t.Helper()
	assert.Equal(f.t, want, strings.Join(f.runs, " "), when+": the hook is told")
	f.runs = nil
}
