package survivor

import (
	"testing"
	"time"

	"earshot/raftstore/cluster"
)

func peerCouldServe(l *lonely) { l.monitor.lastAckedOnWire, l.monitor.peerFit = time.Now(), true }

func TestWhoStandsAsideS21O12(t *testing.T) {
	leads := func(l *lonely) { l.store.Lead.Self = true }
	peerDead := func(l *lonely) { l.history.State.Nodes["b"] = cluster.Node{Name: "b", Failed: true} }
	ofDatabase := func(l *lonely) {
		l.history.State.Services["db"] = cluster.Service{Definition: cluster.Definition{Active: cluster.ActiveOne, RoleBy: cluster.RoleByDatabase}}
	}
	for name, c := range map[string]struct {
		given given
		aside bool
	}{
		"a claimant":                 {given{isClaiming}, true},
		"with a role":                {given{isClaiming, hasRole}, true},
		"that of a primary":          {given{isClaiming, hasRole, ofDatabase}, false},
		"it can serve":               {given{isClaiming, func(l *lonely) { clear(l.ready) }}, false},
		"it has no lease":            {given{isClaiming, func(l *lonely) { l.lease.until = time.Time{} }}, false},
		"TCP works again":            {given{isClaiming, (*lonely).standAside, (*lonely).Hear}, false},
		"the peer is silent":         {given{isClaiming, func(l *lonely) { l.monitor.lastAckedOnWire = ago(longSilence) }}, false},
		"the peer cannot serve":      {given{isClaiming, func(l *lonely) { l.monitor.peerFit = false }}, false},
		"a voter with all buckets":   {given{leads, peerDead}, true},
		"one with its share":         {given{leads}, false},
		"neither voter nor claimant": {given{peerDead}, false},
	} {
		append(given{checkFails, hasLease, peerCouldServe}, c.given...).then(t, name, func(t *testing.T, l *lonely) {
			l.judgeFitness(time.Now())
			expect(t, "stands aside", l.standsAside(time.Now()), c.aside)
			began := l.stoodAside
			oneInterval(l)
			l.judgeFitness(time.Now())
			expect(t, "since", l.stoodAside, began)
		})
	}
}

func TestANodeWhoseClientsFailedOffersItselfLaterS21(t *testing.T) {
	for name, clients := range map[string]bool{"its check fails": false, "its clients fail": true} {
		given{isClaiming, checkFails, hasLease, peerCouldServe}.then(t, name, func(t *testing.T, l *lonely) {
			fit := func() bool {
				l.judgeFitness(time.Now())
				return l.fit
			}
			l.Failing = func() bool { return clients }
			expect(t, "fit with the fault", fit(), false)
			l.Failing = nil
			clear(l.ready)
			expect(t, "right after it", fit(), !clients)
			time.Sleep(time.Minute)
			expect(t, "a minute later", fit(), true)
			l.Hear()
			expect(t, "with TCP, when the leader decides", fit(), false)
		})
	}
}
