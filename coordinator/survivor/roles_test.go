package survivor

import (
	"testing"
	"testing/synctest"
	"time"

	"earshot/coordinator/coordtest"
	"earshot/raftstore/cluster"
)

type claimedRoles []string

func (r *claimedRoles) ClaimedRoles() []string { return *r }
func (r *claimedRoles) YieldRoles()            { *r = nil }

// given are the things that happen to a lonely node.
type given []func(*lonely)

// then runs a subtest with a fake clock.
func (all given) then(t *testing.T, name string, test func(*testing.T, *lonely)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			l := newLonely(t)
			for _, happen := range all {
				happen(l)
			}
			test(t, l)
		})
	})
}

func expect[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: %+v, want %+v", what, got, want)
	}
}

func hasRole(l *lonely)    { l.Roles = &claimedRoles{"db"} }
func hasNoRole(l *lonely)  { l.Roles = &claimedRoles{} }
func isClaiming(l *lonely) { l.setClaiming(true) }
func hasServed(l *lonely)  { l.served = l.history.State }
func hasLease(l *lonely)   { l.lease.until = time.Now().Add(testLease) }
func checkFails(l *lonely) { l.ready["web"] = "its check fails" }
func peerServes(l *lonely) { l.monitor.peerServesAt = time.Now() }
func peerClaims(l *lonely) { l.monitor.peerClaimsAt = time.Now() }
func noViewYet(l *lonely)  { l.seen.Store(&view{state: cluster.NewState()}) }

func TestAClaimedRoleIsAnnouncedAsAClaimO12(t *testing.T) {
	givesWay := func(l *lonely) { l.monitor.alone.commits = true }
	for name, c := range map[string]struct {
		given    given
		beacon   flags
		claimant string
	}{
		"nothing":               {given{hasNoRole}, flags{}, ""},
		"a lease":               {given{hasLease}, flags{answers: true}, ""},
		"a claim":               {given{isClaiming, hasLease}, flags{claims: true}, "a"},
		"a role":                {given{hasRole}, flags{claims: true}, "a"},
		"the peer claims, too":  {given{hasRole, peerClaims}, flags{claims: true}, "b"},
		"the node gives way":    {given{givesWay}, flags{}, "b"},
		"its agent starts":      {given{noViewYet}, flags{}, ""},
		"it starts with a role": {given{noViewYet, hasRole}, flags{claims: true}, ""},
	} {
		c.given.then(t, name, func(t *testing.T, l *lonely) {
			b, err := decode(l.beacon(), l.Key, "a")
			expect(t, "error", err, nil)
			expect(t, "beacon", b.flags, c.beacon)
			expect(t, "the renewal claims", l.BeforeRenewal(), c.beacon.claims)
			expect(t, "claimant", l.Claimant(), c.claimant)
		})
	}
}

func TestABeaconGoesBeforeARenewalS4(t *testing.T) {
	for name, c := range map[string]struct {
		given given
		last  time.Duration
		sent  uint32
	}{
		"one of two":           {nil, interval, 1},
		"it has just sent one": {nil, interval / 4, 0},
		"it watches no peer":   {given{noViewYet}, interval, 0},
	} {
		c.given.then(t, name, func(t *testing.T, l *lonely) {
			l.monitor.lastSent = ago(c.last)
			l.BeforeRenewal()
			expect(t, "beacons", l.monitor.number, c.sent)
		})
	}
}

func TestOnlyAYieldEndsAClaimedRoleO12S13(t *testing.T) {
	for name, c := range map[string]struct {
		given given
		keeps bool
	}{
		"the claim expires":                  {given{hasServed}, true},
		"the peer is heard before it begins": {given{(*lonely).hearPeer}, true},
		"the peer serves":                    {given{hasServed, hasLease, peerServes}, false},
		"the pair has ended":                 {given{hasServed, hasLease, (*lonely).endPair}, false},
	} {
		append(given{hasRole, isClaiming}, c.given...).then(t, name, func(t *testing.T, l *lonely) {
			l.judgeRoles(time.Now())
			expect(t, "held while the kernel has the claim", l.holdsRoles(), true)
			l.goOn(t.Context(), time.Now())
			expect(t, "claims", l.claims(), false)
			expect(t, "held after that", l.holdsRoles(), c.keeps)
		})
	}
	given{hasRole}.then(t, "without a claim", func(t *testing.T, l *lonely) {
		l.judgeRoles(time.Now())
		expect(t, "held while the peer is silent", l.holdsRoles(), true)
		peerServes(l)
		l.judgeRoles(time.Now())
		expect(t, "held when it serves", l.holdsRoles(), false)
	})
	given{peerServes}.then(t, "without a role", func(t *testing.T, l *lonely) {
		l.judgeRoles(time.Now())
		expect(t, "held", l.holdsRoles(), false)
	})
}

// peerSays has the peer answer each beacon for a while.
func peerSays(f flags, d time.Duration) func(*lonely) {
	return func(l *lonely) {
		for range d / interval {
			own := l.monitor.next(time.Now(), flags{})
			answer := beacon{process: 1, number: own.number, heard: mark{own.process, own.number}, flags: f}
			l.monitor.hear(time.Now(), answer, true, time.Time{})
			oneInterval(l)
		}
	}
}

func oneInterval(l *lonely) {
	time.Sleep(interval)
	l.monitor.wake(time.Now())
}

func TestAClaimBeginsAgainIfThePeerOnlyWaitsO12(t *testing.T) {
	waits, waitsBriefly := peerSays(flags{}, longSilence), peerSays(flags{}, longSilence-interval)
	stalls := func(l *lonely) { l.monitor.begin(time.Now()) }
	peerRestarts := func(l *lonely) { l.monitor.hear(time.Now(), beacon{process: 2, number: 1}, true, time.Time{}) }
	for name, c := range map[string]struct {
		given  given
		claims bool
	}{
		"it has waited for T":             {given{waits}, true},
		"and this node's check fails":     {given{waits, checkFails}, true},
		"this node has no role":           {given{waits, hasNoRole}, false},
		"for less than T":                 {given{waitsBriefly}, false},
		"it serves":                       {given{waits, peerSays(flags{answers: true}, interval)}, false},
		"it has served until lately":      {given{peerSays(flags{answers: true}, longSilence), waitsBriefly}, false},
		"and has waited since":            {given{peerSays(flags{answers: true}, interval), waits}, true},
		"it claims":                       {given{waits, peerSays(flags{claims: true}, interval)}, false},
		"its new agent has heard nothing": {given{waits, peerRestarts}, false},
		"beacons are lost":                {given{waits, oneInterval, oneInterval}, false},
		"they were lost in between":       {given{waits, oneInterval, oneInterval, waitsBriefly}, false},
		"this node has stood still":       {given{waits, stalls}, false},
	} {
		append(given{hasRole}, c.given...).then(t, name, func(t *testing.T, l *lonely) {
			expect(t, "may claim", l.mayClaim(time.Now()), c.claims)
		})
	}
}

func TestAnExpiredClaimIsNoNewsOfThePeerO12(t *testing.T) {
	expires := func(l *lonely) { l.noteExpiry(time.Now()) }
	for name, c := range map[string]struct {
		given    given
		reclaims bool
	}{
		"it has never claimed": {nil, false},
		"its claim expires":    {given{expires}, true},
		"it serves again":      {given{expires, hasServed}, false},
		"the peer is back":     {given{expires, oneInterval, (*lonely).Hear}, false},
	} {
		c.given.then(t, name, func(t *testing.T, l *lonely) { expect(t, "reclaims", l.Reclaims(), c.reclaims) })
	}
}

func TestAVoterAwaitsAPeerThatMayHaveItsRoleO12(t *testing.T) {
	const grace = 3 * time.Second
	service := func(change func(*cluster.Service)) func(*lonely) {
		return func(l *lonely) {
			v := l.history.State.Services["web"]
			change(&v)
			l.history.State.Services["web"] = v
		}
	}
	ownedBy := func(node string) func(*lonely) {
		return service(func(v *cluster.Service) { v.Map = coordtest.MapOf(cluster.Slot{Owner: node}) })
	}
	oneActive := service(func(v *cluster.Service) { v.Active, v.Grace = cluster.ActiveOne, grace })
	longGrace := service(func(v *cluster.Service) { v.Grace = time.Hour })
	allActive := service(func(v *cluster.Service) { v.Active = "" })
	fenced := service(func(v *cluster.Service) { v.QuorumLoss = cluster.QuorumLossFence })
	starts := func(l *lonely) { l.monitor.begun, l.monitor.listeningSince = time.Now(), time.Now() }
	heard := func(f flags) func(*lonely) {
		return func(l *lonely) {
			l.monitor.hear(time.Now(), beacon{process: 1, number: 1, flags: f}, true, time.Time{})
		}
	}
	peerDead := func(l *lonely) { l.history.State.Nodes["b"] = cluster.Node{Name: "b", Failed: true} }
	for name, c := range map[string]struct {
		given given
		added time.Duration
	}{
		"it has never heard the peer":   {nil, grace},
		"last with a claim":             {given{oneInterval, heard(flags{claims: true})}, grace},
		"last without one":              {given{heard(flags{})}, 0},
		"the log has the peer dead":     {given{peerDead}, 0},
		"a long grace":                  {given{longGrace}, 10 * time.Second},
		"the peer has the role":         {given{ownedBy("b")}, 0},
		"all nodes are active":          {given{allActive}, 0},
		"only another service survives": {given{fenced}, 0},
	} {
		append(given{anotherSurvives, oneActive, ownedBy("a"), starts}, c.given...).then(t, name, func(t *testing.T, l *lonely) {
			began := time.Now()
			for !l.MayBegin() && time.Since(began) < time.Minute {
				oneInterval(l)
			}
			expect(t, "the wait beyond T", time.Since(began)-longSilence, c.added)
		})
	}
}

func anotherSurvives(l *lonely) {
	l.history.State.Services["mail"] = cluster.Service{Definition: cluster.Definition{QuorumLoss: cluster.QuorumLossSurvive}}
}
