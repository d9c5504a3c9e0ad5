package readiness

import (
	"testing"
	"time"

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
			expect(t, "reported within the grace", reported(), !c.waits)
			expect(t, "a warning instead", len(s.Warnings()) > 0, c.waits)
			time.Sleep(time.Millisecond)
			expect(t, "reported after it", reported(), true)
			s.wantWarning("", "")
		})
	}
}
