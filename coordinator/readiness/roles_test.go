package readiness

import (
	"net/netip"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/health"
	"earshot/coordinator/internal/role"
	"earshot/internal/cause"
	"earshot/raftstore/cluster"
)

func TestTheFirstSinglePortStandsForAServerR7(t *testing.T) {
	d := cluster.Definition{Address: netip.MustParsePrefix("2001:db8::20/64"), Ports: []string{"esp", "tcp/10-20", "tcp/80", "tcp/443"}}
	assert.Equal(t, []health.Spec{{Kind: "socket", Target: "tcp/80"}}, listenerCheck(d), "socket")
	assert.Equal(t, []health.Spec{{Kind: "tcp", Target: "[2001:db8::20]:80"}}, connectCheck(d), "connect")
	d.Ports = []string{"udp/53"}
	assert.Nil(t, connectCheck(d), "connect by UDP")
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
			assert.Equal(t, c.watched, !s.listens("db"), "the server is missed")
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
			assert.Equal(t, c.fails, verdicts["db"].State == health.Failing, "fails")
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
			assert.Equal(t, c.want, v.State, "verdict")
			assert.Equal(t, c.guessed, guessed, "by its port")
			assert.Equal(t, c.connects, s.connects(), "it gets connections")
		})
	}
}

func TestAPassOfTheLastServerSaysNothingOfTheNextR7(t *testing.T) {
	storedCheck := func(s *scene) { s.db.Checks = []cluster.Check{{Kind: "socket", Target: s.db.Ports[0]}} }
	given{byHook, hasHook, started, portOpen, storedCheck}.then(t, "a stored check", func(t *testing.T, s *scene) {
		v, _ := s.server()
		assert.Equal(t, health.Passing, v.State, "the last server")
		s.SetStarted("db", false)
		v, guessed := s.Server("db")
		assert.Equal(t, health.Unknown, v.State, "the next one")
		assert.False(t, guessed, "by its port")
	})
}

func TestAServerWithASocketGetsNoConnectionsR7(t *testing.T) {
	given{byHook, hasHook, portClosed}.then(t, "it starts slowly", func(t *testing.T, s *scene) {
		s.server()
		assert.False(t, s.connects(), "without a verdict")
		started(s)
		awaitChecks()
		v, _ := s.server()
		assert.Equal(t, "no server listens on "+s.db.Ports[0], v.Reason, "reason")
		s.listen()
		s.server()
		assert.False(t, s.connects(), "when it listens")
	})
	given{byHook, hasHook, started, portOpen}.then(t, "it dies", func(t *testing.T, s *scene) {
		s.server()
		require.NoError(s.t, syscall.Shutdown(s.socket, syscall.SHUT_RD))
		v, _ := s.server()
		assert.Equal(t, health.Failing, v.State, "the socket decides at once")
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
			assert.Equal(t, c.listens, s.Listens("db", s.results["db"]), "listens")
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
			assert.False(t, s.Memory().Of("db").StartFailed, "failed, after earshot in")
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
		assert.False(t, s.Has("db", cause.Role), "held down")
		assert.True(t, s.LinkDown("db"), "without a link")
	})
}
