package readiness

import (
	"net/netip"
	"syscall"
	"testing"
	"time"

	"earshot/coordinator/health"
	"earshot/coordinator/internal/role"
	"earshot/internal/cause"
	"earshot/raftstore/cluster"
)

func TestTheFirstSinglePortStandsForAServerR7(t *testing.T) {
	d := cluster.Definition{Address: netip.MustParsePrefix("2001:db8::20/64"), Ports: []string{"esp", "tcp/10-20", "tcp/80", "tcp/443"}}
	expect(t, "socket", listenerCheck(d), []health.Spec{{Kind: "socket", Target: "tcp/80"}})
	expect(t, "connect", connectCheck(d), []health.Spec{{Kind: "tcp", Target: "[2001:db8::20]:80"}})
	d.Ports = []string{"udp/53"}
	expect(t, "connect by UDP", connectCheck(d), nil)
}

func TestAPortIsWatchedOnlyWhereAServerShouldRunR7(t *testing.T) {
	for name, c := range map[string]struct {
		given   given
		watched bool
	}{
		"a database":              {given{hasHook}, true},
		"on other nodes":          {given{elsewhere}, false},
		"a following address":     {given{follower}, false},
		"Earshot decides":         {given{roleBy(cluster.RoleByEarshot)}, false},
		"the hook's standby":      {given{byHook, hasHook}, false},
		"its active node":         {given{byHook, hasHook, started}, true},
		"a node without the hook": {given{byHook}, true},
	} {
		append(given{portClosed}, c.given...).then(t, name, func(t *testing.T, s *scene) {
			expect(t, "the server is missed", !s.listens("db"), c.watched)
		})
	}
}

func TestANodeWithoutTheHookNeedsARunningServerR7(t *testing.T) {
	for name, c := range map[string]struct {
		given given
		fails bool
	}{
		"it runs":                  {given{byHook, portOpen}, false},
		"it does not":              {given{byHook, portClosed}, true},
		"the file's check decides": {given{byHook, portClosed, passes}, false},
		"the service has a check":  {given{byHook, portClosed, localCheck}, false},
		"the node has the hook":    {given{byHook, portClosed, hasHook, started}, false},
		"a database":               {given{portClosed}, false},
	} {
		c.given.then(t, name, func(t *testing.T, s *scene) {
			_, verdicts, _, _ := s.verdicts()
			expect(t, "fails", verdicts["db"].State == health.Failing, c.fails)
		})
	}
}

// server is the verdict when the checks have run that the question starts.
func (s *scene) server() (v health.Verdict, guessed bool) {
	s.Server("db")
	awaitChecks()
	return s.Server("db")
}

func (s *scene) connects() bool { return len(s.stored.connects.Verdicts()) > 0 }

func TestTheVerdictOnAServerOfTheHookR7(t *testing.T) {
	for name, c := range map[string]struct {
		given             given
		want              health.State
		guessed, connects bool
	}{
		"its check decides":           {given{byHook, refused, portOpen}, health.Failing, false, false},
		"it listens":                  {given{byHook, portOpen}, health.Passing, true, false},
		"it does not":                 {given{byHook, portClosed}, health.Failing, true, true},
		"it is in a container":        {given{byHook, inContainer}, health.Passing, true, true},
		"it has no single port":       {given{byHook}, health.Passing, false, false},
		"the hook has not started it": {given{refused, portClosed}, health.Passing, false, false},
	} {
		append(given{hasHook, started}, c.given...).then(t, name, func(t *testing.T, s *scene) {
			v, guessed := s.server()
			expect(t, "verdict", v.State, c.want)
			expect(t, "by its port", guessed, c.guessed)
			expect(t, "it gets connections", s.connects(), c.connects)
		})
	}
}

func TestAPassOfTheLastServerSaysNothingOfTheNextR7(t *testing.T) {
	storedCheck := func(s *scene) { s.db.Checks = []cluster.Check{{Kind: "socket", Target: s.db.Ports[0]}} }
	given{byHook, hasHook, started, portOpen, storedCheck}.then(t, "a stored check", func(t *testing.T, s *scene) {
		v, _ := s.server()
		expect(t, "the last server", v.State, health.Passing)
		s.SetStarted("db", false)
		v, guessed := s.Server("db")
		expect(t, "the next one", v.State, health.Unknown)
		expect(t, "by its port", guessed, false)
	})
}

func TestAServerWithASocketGetsNoConnectionsR7(t *testing.T) {
	given{byHook, hasHook, portClosed}.then(t, "it starts slowly", func(t *testing.T, s *scene) {
		s.server()
		expect(t, "without a verdict", s.connects(), false)
		started(s)
		awaitChecks()
		v, _ := s.server()
		expect(t, "reason", v.Reason, "no server listens on "+s.db.Ports[0])
		s.listen()
		s.server()
		expect(t, "when it listens", s.connects(), false)
	})
	given{byHook, hasHook, started, portOpen}.then(t, "it dies", func(t *testing.T, s *scene) {
		s.server()
		s.must(syscall.Shutdown(s.socket, syscall.SHUT_RD))
		v, _ := s.server()
		expect(t, "the socket decides at once", v.State, health.Failing)
	})
}

func TestWhetherAFailingServerAcceptsConnectionsR7(t *testing.T) {
	for name, c := range map[string]struct {
		given   given
		listens bool
	}{
		"the check has a wrong port":    {given{refused, portOpen}, true},
		"another program answers it":    {given{answers503, portClosed}, false},
		"no single port, but an answer": {given{answers503}, true},
		"and none":                      {given{refused}, false},
		"it does not fail":              {given{passes, portOpen}, false},
	} {
		append(given{byHook, hasHook, started}, c.given...).then(t, name, func(t *testing.T, s *scene) {
			expect(t, "listens", s.Listens("db", s.results["db"]), c.listens)
		})
	}
}

func TestWhoWarnsOfAMissingHookR7(t *testing.T) {
	for name, c := range map[string]struct {
		given given
		code  string
	}{
		"a standby":                     {given{byHook}, "failover_at_risk"},
		"it has the hook":               {given{byHook, hasHook}, ""},
		"a witness":                     {given{byHook, func(s *scene) { s.cfg.Witness = true }}, ""},
		"a following address":           {given{byHook, follower}, ""},
		"the service is on other nodes": {given{byHook, elsewhere}, ""},
	} {
		c.given.then(t, name, func(_ *testing.T, s *scene) { s.wantWarning(c.code, "no hook on_role") })
	}
}

func TestAFailedStartWarnsUntilEarshotInR5(t *testing.T) {
	for who, code := range map[string]string{cluster.RoleByHook: "failover_at_risk", "": ""} {
		given{roleBy(who), hasHook}.then(t, "role_by="+who, func(t *testing.T, s *scene) {
			wait := s.HoldDown("db", cause.Role, cause.RoleText, false)
			s.SetStartFailed("db", true)
			s.wantWarning("", "") // the node is not ready, which has its own warning
			time.Sleep(wait)
			s.wantWarning(code, cause.RoleText+". After a repair: earshot in a")
			s.EndHoldDowns()
			expect(t, "failed, after earshot in", s.Memory().Of("db").StartFailed, false)
			s.wantWarning("", "")
		})
	}
}

func TestAFailedStartOutlastsItsAgentR5(t *testing.T) {
	recalled := func(s *scene) { s.Memory().Change("db", func(r *role.Record) { r.StartFailed = true }) }
	given{byHook, hasHook, recalled}.then(t, "until earshot in", func(_ *testing.T, s *scene) {
		s.wantWarning("failover_at_risk", "its server did not come up")
		s.EndHoldDowns()
		s.wantWarning("", "")
	})
}

func TestEarshotInEndsOnlyHoldDownsR5(t *testing.T) {
	given{byHook, hasHook}.then(t, "the link is down", func(t *testing.T, s *scene) {
		s.HoldDown("db", cause.Role, cause.RoleText, false)
		s.SetUnreachable(map[string]string{"db": "eth1 is down"})
		s.EndHoldDowns()
		expect(t, "held down", s.Has("db", cause.Role), false)
		expect(t, "without a link", s.LinkDown("db"), true)
	})
}
