package survivor

import (
	"testing"

	"earshot/internal/cause"
	"earshot/raftstore/cluster"
)

var peerCouldServe = peerSends(flags{fit: true})

func TestWhoStandsAsideS21O12(t *testing.T) {
	fault := do(checkFails("web"), peerCouldServe, wait(400))
	replica := func(a *fakeAgent) { a.notReady["db"] = cause.ReplicaText }
	stopped := func(a *fakeAgent) { a.notReady["web"] = cause.StopText }
	aside, stays := `50 revoke, close, end`, ``
	stories{
		"a claimant":                 {do(asClaimant, fault), aside},
		"with the fewest parts":      {do(minimalConfig, asClaimant, fault), aside},
		"its clients fail":           {do(asClaimant, clientsFail, peerCouldServe, wait(400)), aside},
		"it is out":                  {do(asClaimant, nodeIs("a", out), peerCouldServe, wait(400)), aside},
		"with a role":                {do(hasService("db", oneActive), asClaimant, hasRole, fault), `50 revoke, close, yield roles, end`},
		"that of a primary":          {do(hasService("db", database), asClaimant, hasRole, fault), stays},
		"it can serve":               {do(asClaimant, peerCouldServe, wait(400)), stays},
		"its absence is planned":     {do(asClaimant, stopped, peerCouldServe, wait(400)), stays},
		"TCP works":                  {do(asClaimant, peerSendsRequest, tcpWorks, fault), stays},
		"the peer hears nothing":     {do(asClaimant, checkFails("web"), peerCouldServe, peerIsDeaf, wait(400)), stays},
		"the peer cannot serve":      {do(asClaimant, checkFails("web"), peerSends(flags{}), wait(400)), stays},
		"a voter with all buckets":   {do(asLoneVoter, fault), `50 revoke`},
		"one with its share":         {do(asVoter, tcpStops, fault), stays},
		"neither voter nor claimant": {do(asLoneVoter, follows, fault), stays},

		"only it can serve another service": {do(hasService("db"), asLoneVoter, fault), stays},
		"it cannot serve that either":       {do(hasService("db"), asLoneVoter, checkFails("db"), fault), `50 revoke`},
		"a claim does not include that":     {do(hasService("db"), asClaimant, fault), aside},
		"it is a primary":                   {do(hasService("db", surviving, database), asLoneVoter, fault), stays},
		"it is a replica":                   {do(hasService("db", surviving, database), asLoneVoter, replica, fault), `50 revoke`},
		"a replica is no fault":             {do(hasService("db", surviving, database), asLoneVoter, replica, peerCouldServe, wait(400)), stays},
		"it has only databases":             {do(hasService("db"), serviceIs("web", database), checkFails("db"), asLoneVoter, fault), `50 revoke`},
	}.check(t, "claim")
}

func TestANodeStandsAsideUntilItsPeerHasTakenOverS21(t *testing.T) {
	aside := do(clientsFail, peerCouldServe, wait(50))
	stories{
		"the peer does not claim": {
			do(asLoneVoter, aside, wait(1550)),
			`5..45/5 beacon; 50 beacon, MayBegin false; 1550 beacon, MayBegin true; 1550.1 call; 1600 MayBegin false`,
		},
		"it claims": {
			do(asLoneVoter, aside, peerSends(flags{claims: true}), wait(1200)),
			`5..45/5 beacon; 50 beacon, MayBegin false; 1100..1250/50 beacon`,
		},
		"its lease stays": {
			do(asLoneVoter, fails("revoke"), aside, wait(100), peerSends(flags{claims: true}), wait(1200)),
			`5..45/5 beacon; 50 beacon, MayBegin false; 1100..1350/50 beacon`,
		},
		"TCP works again": {
			do(asLoneVoter, aside, wait(200), tcpWorks, wait(200)),
			`5..45/5 beacon; 50 beacon, MayBegin false; 300.1 call; 310 MayBegin true; 350..450/50 beacon`,
		},
		"a follower still speaks": {do(asClaimant, aside, wait(200)), `5..45/5 beacon; 50 beacon, beacon; 100..250/50 beacon`},
		"it has had no lease": {
			do(asLoneVoter, notGranted, wait(300), restartClock, aside, wait(200)),
			`5..45/5 beacon; 50 beacon, beacon; 100..250/50 beacon`,
		},
	}.check(t, "beacon", "call", "MayBegin")
}

func TestBeaconOffersTakeoverOnlyIfFitS21(t *testing.T) {
	blocked := do(peerSends(leading), wait(100), restartClock)
	stoodAside := func(fault action) action {
		return do(asClaimant, fault, peerCouldServe, wait(100), recovers, restartClock, wait(31000))
	}
	stories{
		"TCP stops and works": {do(asFollower, tcpStops, wait(400), tcpWorks, wait(200)), `300 tells answers fit; 500 tells answers`},
		"it is not armed":     {do(blocked, unarmed, wait(100)), `50 tells nothing`},
		"it is out":           {do(blocked, nodeIs("a", out), wait(100)), `50 tells nothing`},
		"one service fails": {
			do(hasService("db", surviving), blocked, checkFails("db"), wait(100), recovers, checkFails("web"), wait(500)),
			`50 tells nothing`,
		},
		"its check has failed":   {stoodAside(checkFails("web")), `50 tells fit`},
		"its clients had failed": {stoodAside(clientsFail), `30000 tells fit`},
	}.check(t, "tells")
}

// The services come in any order, so each of many has the deciding one.
func TestOneServiceDecidesTheFitnessS21(t *testing.T) {
	names := []string{"1", "2", "3", "4", "5", "6", "7", "8"}
	for _, c := range []struct {
		kind       func(*cluster.Service)
		allFail    bool // but for one, which does the opposite
		fit, unfit bool
	}{
		{kind: surviving, unfit: true},
		{kind: fenced, allFail: true},
		{kind: func(v *cluster.Service) { surviving(v); database(v) }, allFail: true},
	} {
		for _, odd := range names {
			st, notReady := cluster.NewState(), map[string]string{}
			for _, name := range names {
				v := cluster.Service{Definition: cluster.Definition{Name: name}}
				c.kind(&v)
				st.Services[name] = v
				if (name == odd) != c.allFail {
					notReady[name] = "its check fails"
				}
			}
			st.Services["web"] = cluster.Service{Definition: cluster.Definition{QuorumLoss: cluster.QuorumLossSurvive}}
			if c.allFail {
				notReady["web"] = "its check fails"
			}
			fit, unfit := fitnessBy(st, faultsOf(notReady), false)
			if fit != c.fit || unfit != c.unfit {
				t.Errorf("not ready for %v: fit %v, unfit %v", notReady, fit, unfit)
			}
		}
	}
}

// faultsOf gives each sentence the cause that it has in the log.
func faultsOf(notReady map[string]string) cause.Faults {
	faults := cause.Faults{}
	for service, text := range notReady {
		faults[service] = cause.Fault{Cause: cause.Of(text, false), Text: text}
	}
	return faults
}

func (a *fakeAgent) Faults() (cause.Faults, map[string]bool) {
	notReady, fallback := a.NotReady()
	return faultsOf(notReady), fallback
}
