package survivor

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func (s *armedStore) SetArmed(armed bool) error {
	s.armed = armed
	return nil
}

func (s *claimSteps) Call(context.Context, string, string, any, any) error {
	s.asked = append(s.asked, "call")
	return errors.ErrUnsupported
}

func TestWhatANodeWithoutAClaimDoesS7S9S16S18S21(t *testing.T) {
	type facts []func(*lonely)
	aside, unsure := (*lonely).standAside, (*lonely).hearPeer
	givesWay := func(l *lonely) { l.monitor.alone.commits = true }
	cutOff := func(l *lonely) { l.monitor.sendFailsSince = ago(testLease) }
	leads := func(l *lonely) { l.store.Lead.Self, l.store.Lead.Since = true, ago(time.Hour) }
	second := func(l *lonely) { l.monitor.second = true }
	peerLeads := func(l *lonely) { l.monitor.bothLeadAt, l.monitor.peerServesAt = time.Now(), time.Now() }
	withoutLease := func(l *lonely) { l.monitor.peerServesAt = time.Time{} }
	peerServes := func(l *lonely) { l.monitor.peerServesAt = time.Now() }
	peerLives := func(l *lonely) { l.monitor.lastSignOfLife = time.Now() }
	firstBeacon := func(l *lonely) { l.store.armed, l.monitor.lastAckedOnWire = false, time.Now() }
	for name, c := range map[string]struct {
		facts  facts
		leased bool
		does   string
		armed  bool
	}{
		"its leader may be dead":    {nil, true, "", true},
		"it stands aside":           {facts{aside}, true, "revoke", true},
		"it gives way":              {facts{givesWay}, true, "revoke", true},
		"it is cut off":             {facts{cutOff}, true, "revoke", true},
		"the second of two leaders": {facts{leads, second, peerLeads}, true, "revoke", true},
		"its rival has no lease":    {facts{leads, second, peerLeads, withoutLease}, true, "", false},
		"the first of two leaders":  {facts{leads, peerLeads}, true, "", false},
		"the only leader":           {facts{leads, second}, true, "", false},
		"its follower serves":       {facts{leads, second, peerServes}, true, "", false},
		"it has stepped down":       {facts{second, peerLeads}, true, "", true},
		"only beacons are lost":     {facts{peerLives}, true, "", false},
		"beacons come through":      {facts{firstBeacon}, true, "", true},
		"it has no lease to end":    {facts{givesWay, cutOff, leads, second, peerLeads}, false, "", true},
		"it must be heard first":    {facts{unsure}, false, "call", true},
		"but it stands aside":       {facts{unsure, aside}, false, "", true},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := newLonely(t)
			parts := &claimSteps{}
			l.Lease, l.Peers = parts, parts
			if c.leased {
				parts.until = time.Now().Add(testLease)
			}
			for _, fact := range c.facts {
				fact(l)
			}
			l.follows(t.Context(), time.Now())
			synctest.Wait()
			does := strings.Join(parts.asked, " ")
			if does != c.does || l.store.armed != c.armed {
				t.Errorf("%s: does %q and is armed: %v, want %q and %v", name, does, l.store.armed, c.does, c.armed)
			}
		})
	}
}

// Renewals may overtake the first beacon that tells the peer's reach.
func TestTheVoterGivesWayToAPeerThatIsBackInTheLogS18(t *testing.T) {
	for _, declaredDead := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			l := newLonely(t)
			l.store.Lead.Self = true
			l.monitor.alone.lost = ago(testLease)
			whole := l.history.State
			if declaredDead {
				l.history.Die("b")
			}
			l.meeting(time.Now(), &view{state: l.history.State, whole: whole})
			l.seen.Store(&view{state: whole, whole: whole, active: true})
			l.peerReachesClients()
			if gives := l.givesWay(time.Now()); gives != declaredDead {
				t.Errorf("the peer was declared dead: %t, the voter gives way: %t", declaredDead, gives)
			}
		})
	}
}
