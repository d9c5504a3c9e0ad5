package readiness

import (
	"net/netip"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/leader/role"
	"earshot/coordinator/readiness/health"
	"earshot/raftstore/cause"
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
		"a database":              {given: given{hasHook}, watched: true},
		"on other nodes":          {given: given{elsewhere}, watched: false},
		"a following address":     {given: given{follower}, watched: false},
		"Earshot decides":         {given: given{roleBy(cluster.RoleByEarshot)}, watched: false},
		"the hook's standby":      {given: given{byHook, hasHook}, watched: false},
		"its active node":         {given: given{byHook, hasHook, started}, watched: true},
		"a node without the hook": {given: given{byHook}, watched: true},
	} {
		append(given{portClosed}, c.given...).then(t, name, func(t *testing.T, f *roleFixture) {
			assert.Equal(t, c.watched, !f.listens("db"), "the server is missed")
		})
	}
}

func TestANodeWithoutTheHookNeedsARunningServerR7(t *testing.T) {
	for name, c := range map[string]struct {
		given given
		fails bool
	}{
		"it runs":                  {given: given{byHook, portOpen}, fails: false},
		"it does not":              {given: given{byHook, portClosed}, fails: true},
		"the file's check decides": {given: given{byHook, portClosed, passes}, fails: false},
		"the service has a check":  {given: given{byHook, portClosed, localCheck}, fails: false},
		"the node has the hook":    {given: given{byHook, portClosed, hasHook, started}, fails: false},
		"a database":               {given: given{portClosed}, fails: false},
	} {
		c.given.then(t, name, func(t *testing.T, f *roleFixture) {
			_, verdicts, _, _ := f.verdicts()
			assert.Equal(t, c.fails, verdicts["db"].State == health.Failing, "fails")
		})
	}
}

// server is the verdict when the checks have run that the question starts.
func (f *roleFixture) server() (v health.Verdict, guessed bool) {
	f.Server("db")
	awaitChecks()
	return f.Server("db")
}

func (f *roleFixture) connects() bool { return len(f.stored.connects.Verdicts()) > 0 }

func TestTheVerdictOnAServerOfTheHookR7(t *testing.T) {
	for name, c := range map[string]struct {
		given             given
		want              health.State
		guessed, connects bool
	}{
		"its check decides":           {given: given{byHook, refused, portOpen}, want: health.Failing},
		"it listens":                  {given: given{byHook, portOpen}, want: health.Passing, guessed: true},
		"it does not":                 {given: given{byHook, portClosed}, want: health.Failing, guessed: true, connects: true},
		"it is in a container":        {given: given{byHook, inContainer}, want: health.Passing, guessed: true, connects: true},
		"it has no single port":       {given: given{byHook}, want: health.Passing},
		"the hook has not started it": {given: given{refused, portClosed}, want: health.Passing},
	} {
		append(given{hasHook, started}, c.given...).then(t, name, func(t *testing.T, f *roleFixture) {
			v, guessed := f.server()
			assert.Equal(t, c.want, v.State, "verdict")
			assert.Equal(t, c.guessed, guessed, "by its port")
			assert.Equal(t, c.connects, f.connects(), "it gets connections")
		})
	}
}

func TestPassedCheckDoesNotCountForNextServerR7(t *testing.T) {
	storedCheck := func(f *roleFixture) { f.db.Checks = []cluster.Check{{Kind: "socket", Target: f.db.Ports[0]}} }
	given{byHook, hasHook, started, portOpen, storedCheck}.then(t, "a stored check", func(t *testing.T, f *roleFixture) {
		v, _ := f.server()
		assert.Equal(t, health.Passing, v.State, "the last server")
		f.SetStarted("db", false)
		v, guessed := f.Server("db")
		assert.Equal(t, health.Unknown, v.State, "the next one")
		assert.False(t, guessed, "by its port")
	})
}

func TestAServerWithASocketGetsNoConnectionsR7(t *testing.T) {
	given{byHook, hasHook, portClosed}.then(t, "it starts slowly", func(t *testing.T, f *roleFixture) {
		f.server()
		assert.False(t, f.connects(), "without a verdict")
		started(f)
		awaitChecks()
		v, _ := f.server()
		assert.Equal(t, "no server listens on "+f.db.Ports[0], v.Reason, "reason")
		f.listen()
		f.server()
		assert.False(t, f.connects(), "when it listens")
	})
	given{byHook, hasHook, started, portOpen}.then(t, "it dies", func(t *testing.T, f *roleFixture) {
		f.server()
		require.NoError(f.t, syscall.Shutdown(f.socket, syscall.SHUT_RD))
		v, _ := f.server()
		assert.Equal(t, health.Failing, v.State, "the socket decides at once")
	})
}

func TestWhetherAFailingServerAcceptsConnectionsR7(t *testing.T) {
	for name, c := range map[string]struct {
		given   given
		listens bool
	}{
		"the check has a wrong port":    {given: given{refused, portOpen}, listens: true},
		"another program answers it":    {given: given{answers503, portClosed}, listens: false},
		"no single port, but an answer": {given: given{answers503}, listens: true},
		"and none":                      {given: given{refused}, listens: false},
		"it does not fail":              {given: given{passes, portOpen}, listens: false},
	} {
		append(given{byHook, hasHook, started}, c.given...).then(t, name, func(t *testing.T, f *roleFixture) {
			assert.Equal(t, c.listens, f.Listens("db", f.results["db"]), "listens")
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
		"a witness":                     {given{byHook, func(f *roleFixture) { f.cfg.Witness = true }}, ""},
		"a following address":           {given{byHook, follower}, ""},
		"the service is on other nodes": {given{byHook, elsewhere}, ""},
	} {
		c.given.then(t, name, func(_ *testing.T, f *roleFixture) { f.assertWarning(c.code, "no hook on_role") })
	}
}

func TestAFailedStartWarnsUntilEarshotInR5(t *testing.T) {
	for who, code := range map[string]string{cluster.RoleByHook: "failover_at_risk", "": ""} {
		given{roleBy(who), hasHook}.then(t, "role_by="+who, func(t *testing.T, f *roleFixture) {
			wait := f.HoldDown("db", cause.Role, cause.RoleText, false)
			f.SetStartFailed("db", true)
			f.assertWarning("", "") // the node is not ready, which has its own warning
			time.Sleep(wait)
			f.assertWarning(code, cause.RoleText+". After a repair: earshot in a")
			f.EndHoldDowns()
			assert.False(t, f.Memory().Of("db").StartFailed, "failed, after earshot in")
			f.assertWarning("", "")
		})
	}
}

func TestAFailedStartOutlastsItsAgentR5(t *testing.T) {
	recalled := func(f *roleFixture) { f.Memory().Change("db", func(r *role.Record) { r.StartFailed = true }) }
	given{byHook, hasHook, recalled}.then(t, "until earshot in", func(_ *testing.T, f *roleFixture) {
		f.assertWarning("failover_at_risk", "its server did not come up")
		f.EndHoldDowns()
		f.assertWarning("", "")
	})
}

func TestEarshotInEndsOnlyHoldDownsR5(t *testing.T) {
	given{byHook, hasHook}.then(t, "the link is down", func(t *testing.T, f *roleFixture) {
		f.HoldDown("db", cause.Role, cause.RoleText, false)
		f.SetUnreachable(map[string]string{"db": "eth1 is down"})
		f.EndHoldDowns()
		assert.False(t, f.Has("db", cause.Role), "held down")
		assert.True(t, f.LinkDown("db"), "without a link")
	})
}

func TestOnlyAnActiveNodeThatListensRanksAsAliveBeforeItsVerdictO7(t *testing.T) {
	listens := func(f *roleFixture) { f.results["db"] = health.Verdict{Listens: true} }
	for name, c := range map[string]struct {
		given
		want bool
	}{
		"the active node":     {given{roleBy(cluster.RoleByEarshot), ownedBy("a"), listens}, true},
		"its port is closed":  {given{roleBy(cluster.RoleByEarshot), ownedBy("a"), unchecked}, false},
		"a standby":           {given{roleBy(cluster.RoleByEarshot), listens}, false},
		"a database's server": {given{ownedBy("a"), listens}, false},
	} {
		c.then(t, name, func(t *testing.T, f *roleFixture) {
			f.SetAnswering(false)
			faults, fallback := f.Faults()
			assert.Equal(t, cause.Unchecked, faults.Cause("db"))
			assert.Equal(t, c.want, fallback["db"])
		})
	}
}
