package readiness

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/internal/role"
	"earshot/internal/cause"
)

func TestTheActiveNodeReportsAnAbsenceAfterTheGraceO9(t *testing.T) {
	const grace = 5 * time.Second
	fault := map[string]string{"db": "eth1 is broken"}
	link := func(s *scene) { s.SetUnreachable(fault) }
	active := ownedBy("a")
	withGrace := func(s *scene) { s.db.Grace = grace }
	claimed := func(s *scene) { s.Memory().Change("db", func(r *role.Record) { r.ClaimedAt = tenure }) }
	for name, c := range map[string]struct {
		given given
		fault func(*scene)
		waits bool
	}{
		"its link":                       {given{active}, link, true},
		"its switch port":                {given{active}, func(s *scene) { s.SetSegment(fault, nil) }, true},
		"its route":                      {given{active}, func(s *scene) { s.SetSegment(nil, fault) }, true},
		"its firewall":                   {given{active}, func(s *scene) { s.SetFirewall(fault) }, true},
		"a claimant's link":              {given{claimed}, link, true},
		"its server":                     {given{active}, func(s *scene) { s.SetRoleFailed("db", true) }, false},
		"a standby's link":               {nil, link, false},
		"that of an equal peer":          {given{active, allActive}, link, false},
		"the last agent has reported it": {given{active, logged("a", cause.RouteText)}, link, false},
	} {
		append(given{withGrace}, c.given...).then(t, name, func(t *testing.T, s *scene) {
			reported := func() bool {
				reasons, _ := s.NotReady()
				return reasons["db"] != ""
			}
			c.fault(s)
			time.Sleep(grace - time.Millisecond)
			assert.Equal(t, !c.waits, reported(), "reported within the grace")
			assert.Equal(t, c.waits, len(s.Warnings()) > 0, "a warning instead")
			time.Sleep(time.Millisecond)
			assert.True(t, reported(), "reported after it")
			s.wantWarning("", "")
		})
	}
}
