package switchover

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/health"
	"earshot/coordinator/protocol"
	"earshot/coordinator/readiness"
	"earshot/internal/cause"
)

const (
	startLimit     = time.Minute
	sceneStopDelay = 4 * time.Second
)

// A hookScene is the service db of a roleCase with role_by: hook. The test plays the applier, the hook and the checks.
type hookScene struct {
	*hookRunner
	t         *testing.T
	node      *Controller
	verdicts  fixedVerdicts
	runs      []string
	hookFails bool
	renewals  int
}

type fixedVerdicts map[string]health.Verdict

func (fixedVerdicts) Run(context.Context, func()) error     { return nil }
func (fixedVerdicts) Measure() map[string]health.Measured   { return nil }
func (v fixedVerdicts) Verdicts() map[string]health.Verdict { return v }

// withHook runs a subtest with a fake clock.
func withHook(t *testing.T, name string, more steps, test func(*hookScene)) {
	allPorts := func(c *roleCase) { c.db.Ports = nil } // so only the check tells whether the server listens
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			c := append(steps{byHook, allPorts}, more...).build(t)
			s := &hookScene{t: t, node: c.node, verdicts: fixedVerdicts{"db": serverPasses}}
			s.hookRunner = &hookRunner{Controller: c.node, service: "db", role: c.node.table.get("db")}
			s.role.kernelState = kernelState{hasVIP: true, allowed: true, hookStartsServer: true, claimed: c.claim, stopDelay: sceneStopDelay}
			s.Readiness = newReadiness(c.applier.store, readiness.Config{Health: s.verdicts})
			s.Lease = countedLease{&s.renewals}
			c.node.OnRole(hookFunc(s.onRole), s.Store.State)
			test(s)
		})
	})
}

func (s *hookScene) onRole(active bool) bool {
	s.runs = append(s.runs, map[bool]string{true: "active", false: "standby"}[active])
	return !s.hookFails
}

// settle makes more steps than any change needs, and reports whether the runner goes on polling.
func (s *hookScene) settle() (polls bool) {
	for range 3 {
		polls = s.step(s.t.Context())
	}
	return polls
}

func (s *hookScene) become(active bool) {
	s.role.setActive(active)
	s.settle()
}

func (s *hookScene) check(service string, v health.Verdict) {
	s.verdicts[service] = v
	s.settle()
}

func (s *hookScene) pass(d time.Duration) {
	time.Sleep(d)
	s.settle()
}

func (s *hookScene) gaveUp() bool { return s.Readiness.Has("db", cause.Role) }

func (s *hookScene) report() protocol.Role { return s.node.Roles()["db"] }

// wantRuns checks what the hook was told since the last call.
func (s *hookScene) wantRuns(when, want string) {
	s.t.Helper()
	assert.Equal(s.t, want, strings.Join(s.runs, " "), when+": the hook is told")
	s.runs = nil
}
