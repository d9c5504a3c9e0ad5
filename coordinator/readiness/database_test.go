package readiness

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/leader/role"
	"earshot/coordinator/protocol"
	"earshot/coordinator/readiness/health"
	"earshot/internal/devtools/testenv"
	"earshot/raftstore/cluster"
)

func wasReplica(f *roleFixture) {
	f.Memory().Change("db", func(r *role.Record) { r.ReplicaIn, r.Trusted, r.WasReplica = tenure, true, true })
}

func replicaByFile(f *roleFixture) {
	f.results["db"] = health.Verdict{State: health.Failing, Alive: true, Replica: true, FromFile: true}
}

func noFlagFile(f *roleFixture) {
	f.results["db"] = health.Verdict{State: health.Failing, Alive: true, Replica: true, FromFile: true, Implied: true}
}

func noLease(f *roleFixture) { f.cfg.Leased = func() bool { return false } }

func TestWhatANodeReportsOfItsDatabaseO8(t *testing.T) {
	trusted := protocol.Role{Replica: true, ReplicaIn: tenure, Trusted: true}
	rejoins := protocol.Role{Replica: true, ReplicaIn: tenure}
	unknown := protocol.Role{NeverReplica: true}
	for name, c := range map[string]struct {
		given given
		want  protocol.Role
	}{
		"a primary":                   {given{passes}, protocol.Role{Passes: passesSeen, NeverReplica: true}},
		"there is no check":           {nil, protocol.Role{Passes: 1}},
		"this node lacks the check":   {given{localCheck}, unknown},
		"a replica":                   {given{replica}, trusted},
		"a bare 503":                  {given{answers503}, unknown},
		"a promoted replica":          {given{wasReplica, passes}, protocol.Role{Passes: passesSeen, ReplicaIn: tenure}},
		"a replica that is down":      {given{wasReplica, refused}, protocol.Role{ReplicaIn: tenure, Trusted: true}},
		"a former primary":            {given{barred, replica}, rejoins},
		"its flag file may yet come":  {given{barred, noFlagFile}, unknown},
		"a replica that was away":     {given{barred, wasReplica, noFlagFile}, rejoins},
		"no flag file and no bar":     {given{noFlagFile}, trusted},
		"its state may be old":        {given{replica, noLease}, unknown},
		"its lease is not known":      {given{replica, func(f *roleFixture) { f.cfg.Leased = nil }}, unknown},
		"a file says replica":         {given{replicaByFile, portOpen}, trusted},
		"its server is slow":          {given{replicaByFile, overloaded}, trusted},
		"it has outlasted its server": {given{replicaByFile, portClosed}, unknown},
		"a replica in a container":    {given{replica, localCheck, inContainer}, trusted},
		"Earshot decides":             {given{passes, roleBy(cluster.RoleByEarshot)}, protocol.Role{}},
	} {
		c.given.then(t, name, func(t *testing.T, f *roleFixture) {
			assert.Equal(t, c.want, f.WithDatabases(map[string]protocol.Role{"db": {}})["db"], "report")
			assert.Nil(t, f.WithDatabases(map[string]protocol.Role{}), "without roles")
			assert.False(t, f.Memory().Of("db").Barred, "a bar of its own")
		})
	}
}

func TestAReplicaThatComesUpAsAPrimaryIsNoSwitchoverO8(t *testing.T) {
	getsBarred := func(f *roleFixture) {
		barred(f)
		f.state.Services["db"] = f.db
	}
	for name, c := range map[string]struct {
		given, answers given
		promoted       bool
	}{
		"it was overloaded":         {answers: given{replica, answers503, getsBarred, passes}, promoted: true},
		"it was down":               {answers: given{replica, refused, getsBarred, passes}, promoted: false},
		"only its manager answered": {given: given{portClosed}, answers: given{replica, answers503, getsBarred, passes}, promoted: false},
		"too briefly for a bar":     {answers: given{replica, refused, passes}, promoted: true},
		"its node was off":          {given: given{barred}, answers: given{passes}, promoted: false},
	} {
		append(given{wasReplica}, c.given...).then(t, name, func(t *testing.T, f *roleFixture) {
			for _, answer := range c.answers {
				answer(f)
				f.WithDatabases(map[string]protocol.Role{"db": {}})
			}
			assert.Equal(t, c.promoted, f.Memory().Of("db").ReplicaIn == tenure, "promoted")
		})
	}
}

func TestWhichFailedCheckIsNoWarningO4O7(t *testing.T) {
	noneServes := func(f *roleFixture) {
		f.db.Fallback = cluster.FallbackRefuse
		logged("a", "status 503")(f)
		logged("b", "status 503")(f)
	}
	linkDown := func(f *roleFixture) { f.SetUnreachable(map[string]string{"db": "eth1 is down"}) }
	boots := func(f *roleFixture) { f.SetAnswering(false) }
	for name, c := range map[string]struct {
		given   given
		excused bool
	}{
		"a replica":                {given: given{replica, portOpen}, excused: true},
		"no result yet":            {given: given{unchecked, boots}, excused: true},
		"a dead database":          {given: given{refused}, excused: false},
		"only its manager answers": {given: given{answers503, portClosed}, excused: false},
		"a replica without a link": {given: given{replica, linkDown}, excused: false},
		"there is no primary":      {given: given{replica, noneServes}, excused: false},
		"Earshot decides":          {given: given{answers503, roleBy(cluster.RoleByEarshot)}, excused: false},
		"no role_by":               {given: given{refused, roleBy("")}, excused: true},
		"and no link":              {given: given{refused, roleBy(""), linkDown}, excused: false},
		"and no node passes":       {given: given{refused, roleBy(""), noneServes}, excused: false},
		"equal peers":              {given: given{refused, roleBy(""), allActive}, excused: false},
	} {
		c.given.then(t, name, func(t *testing.T, f *roleFixture) {
			_, byCheck := f.NotReady()
			assert.Equal(t, c.excused, f.Excused(f.state, "db", byCheck), "excused")
		})
	}
}

func TestABarredNodeNamesTheNewerDataO8(t *testing.T) {
	survives := func(f *roleFixture) { f.db.QuorumLoss = cluster.QuorumLossSurvive }
	later := func(entries uint64) func(*roleFixture) {
		return func(f *roleFixture) { f.state.Index = tenure + entries }
	}
	webSurvives := func(f *roleFixture) {
		f.state.Services["web"] = cluster.Service{QuorumLoss: cluster.QuorumLossSurvive}
	}
	for name, c := range map[string]struct {
		given       given
		code, words string
	}{
		"no bar":                     {given{passes}, "", ""},
		"a former primary":           {given{barred, passes}, "second_primary", "gets no clients: b has the newer data"},
		"it rejoins":                 {given{barred, replica}, "barred", "a replica beside the primary: b has the newer data"},
		"its role is unknown":        {given{barred, refused}, "barred", "shows a replica: b has the newer data"},
		"the incumbent is forgotten": {given{barred, passes, ownedBy("")}, "second_primary", "no clients: the node with the newer data has left"},
		"the log may lack a claim":   {given{barred, passes, survives}, "second_primary", "either copy may have writes"},
		"a recovery since":           {given{barred, passes, later(cluster.RecoveryGap)}, "second_primary", "after `earshot recover` either copy"},
		"a long tenure":              {given{barred, passes, later(cluster.RecoveryGap - 1)}, "second_primary", "b has the newer data"},
		"only of another service":    {given{barred, passes, webSurvives}, "second_primary", "b has the newer data"},
	} {
		c.given.then(t, name, func(_ *testing.T, f *roleFixture) { f.assertWarning(c.code, c.words) })
	}
}

func TestRoleRecordIsKeptOnlyForDatabaseO8O12(t *testing.T) {
	whole := role.Record{ReplicaIn: tenure, Trusted: true, WasReplica: true, StartFailed: true, ClaimedAt: tenure}
	for name, c := range map[string]struct {
		given given
		want  role.Record
	}{
		"a database":               {nil, whole},
		"role_by has changed":      {given{byHook}, role.Record{StartFailed: true, ClaimedAt: tenure}},
		"all nodes are active":     {given{allActive}, role.Record{ClaimedAt: tenure}},
		"but the state may be old": {given{byHook, noLease}, whole},
	} {
		c.given.then(t, name, func(t *testing.T, f *roleFixture) {
			f.Memory().Change("db", func(r *role.Record) { *r = whole })
			f.WithDatabases(nil)
			assert.Equal(t, c.want, f.Memory().Of("db"), "record")
		})
	}
}

func TestClearedDatabaseRecordIsNoFailedStartR5(t *testing.T) {
	given{wasReplica, byHook}.then(t, "role_by has changed", func(t *testing.T, f *roleFixture) {
		f.WithDatabases(nil)
		assert.Equal(t, role.Record{}, f.Memory().Of("db"), "record")
	})
}

func TestABarOfALostHistoryHoldsP41O8(t *testing.T) {
	wasBarred := func(f *roleFixture) { f.Memory().Change("db", func(r *role.Record) { r.Barred = true }) }
	for name, c := range map[string]struct {
		given       given
		fails, kept bool
	}{
		"a primary":           {given: given{passes}, fails: true, kept: true},
		"it is down":          {given: given{refused}, fails: false, kept: true},
		"a replica":           {given: given{replica}, fails: false, kept: false},
		"the log has the bar": {given: given{passes, barred}, fails: true, kept: false},
		"Earshot decides":     {given: given{passes, roleBy(cluster.RoleByEarshot)}, fails: false, kept: false},
	} {
		append(c.given, wasBarred).then(t, name, func(t *testing.T, f *roleFixture) {
			_, verdicts, _, _ := f.verdicts()
			assert.Equal(t, c.fails, verdicts["db"].Reason == barredBefore, "fails by the bar")
			testenv.Equal(t, 0, f.WithDatabases(map[string]protocol.Role{"db": {}})["db"].Passes, "passes")
			assert.Equal(t, c.kept, f.Memory().Of("db").Barred, "kept")
			f.EndHoldDowns()
			assert.False(t, f.Memory().Of("db").Barred, "kept after `earshot in`")
		})
	}
}
