package survivor

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"earshot/raftstore/cause"
	"earshot/raftstore/cluster"
)

var peerCouldServe = peerSends(flags{fit: true})

func TestWhoStandsAsideS21O12(t *testing.T) {
	fault := do(checkFails("web"), peerCouldServe, wait(400*ms))
	replica := func(a *fakeAgent) { a.notReady["db"] = cause.ReplicaText }
	stopped := func(a *fakeAgent) { a.notReady["web"] = cause.StopText }
	g := newGoldenTest(t, "claim")
	g.run("a claimant", asClaimant, fault, assertRevoked)
	g.run("a minimal Config", minimalConfig, asClaimant, fault, assertRevoked)
	g.run("its clients fail", asClaimant, clientsFail, peerCouldServe, wait(400*ms), assertRevoked)
	g.run("it is out", asClaimant, nodeIs("a", out), peerCouldServe, wait(400*ms), assertRevoked)
	g.run("with a role", hasService("db", oneActive), asClaimant, hasRole, fault, assertRevoked)
	g.run("with the role of a primary", hasService("db", database), asClaimant, hasRole, fault)
	g.run("it can serve", asClaimant, peerCouldServe, wait(400*ms))
	g.run("its absence is planned", asClaimant, stopped, peerCouldServe, wait(400*ms))
	g.run("TCP works", asClaimant, peerSendsRequest, tcpWorks, fault)
	g.run("the peer hears nothing", asClaimant, checkFails("web"), peerCouldServe, peerIsDeaf, wait(400*ms))
	g.run("the peer cannot serve", asClaimant, checkFails("web"), peerSends(flags{}), wait(400*ms))
	g.run("a voter with all buckets", asLoneVoter, fault, assertRevoked)
	g.run("a voter with only its share", asVoter, tcpStops, fault)
	g.run("neither voter nor claimant", asLoneVoter, follows, fault)

	g.run("only it can serve another service", hasService("db"), asLoneVoter, fault)
	g.run("it cannot serve the other service either", hasService("db"), asLoneVoter, checkFails("db"), fault, assertRevoked)
	g.run("its claim does not include the other service", hasService("db"), asClaimant, fault, assertRevoked)
	g.run("it is a primary", hasService("db", surviving, database), asLoneVoter, fault)
	g.run("it is a replica", hasService("db", surviving, database), asLoneVoter, replica, fault, assertRevoked)
	g.run("a replica is no fault", hasService("db", surviving, database), asLoneVoter, replica, peerCouldServe, wait(400*ms))
	g.run("it has only databases", hasService("db"), serviceIs("web", database), checkFails("db"), asLoneVoter, fault, assertRevoked)
}

func TestANodeStandsAsideUntilItsPeerHasTakenOverS21(t *testing.T) {
	aside := do(clientsFail, peerCouldServe, wait(50*ms))
	g := newGoldenTest(t, "beacons", "calls", "MayBegin")
	g.run("the peer does not claim", asLoneVoter, aside, wait(1550*ms), assertAt(mayBegin, B+3*T))
	g.run("the peer claims", asLoneVoter, aside, peerSends(flags{claims: true}), wait(1200*ms), assertAnswer(mayNotBegin))
	g.run("the lease cannot be revoked", asLoneVoter, fails(revokeLease), aside, wait(100*ms), peerSends(flags{claims: true}), wait(1200*ms),
		assertAnswer(mayNotBegin))
	g.run("TCP works again", asLoneVoter, aside, wait(200*ms), tcpWorks, wait(200*ms))
	g.run("a claimant still sends beacons", asClaimant, aside, wait(200*ms))
	g.run("it has had no lease", asLoneVoter, notGranted, wait(300*ms), restartClock, aside, wait(200*ms))
}

func TestBeaconOffersTakeoverOnlyIfFitS21(t *testing.T) {
	blocked := do(peerSends(leading), wait(100*ms), restartClock)
	stoodAside := func(fault action) action {
		return do(asClaimant, fault, peerCouldServe, wait(100*ms), recovers, restartClock, wait(31000*ms))
	}
	g := newGoldenTest(t, "beacon contents")
	g.run("TCP stops and works", asFollower, tcpStops, wait(400*ms), tcpWorks, wait(200*ms),
		assertAt("beacon says: serving, could take over", L))
	g.run("it is not armed", blocked, unarmed, wait(100*ms))
	g.run("it is out", blocked, nodeIs("a", out), wait(100*ms))
	g.run("one service fails",
		hasService("db", surviving), blocked, checkFails("db"), wait(100*ms), recovers, checkFails("web"), wait(500*ms))
	g.run("its check has failed", stoodAside(checkFails("web")))
	g.run("its clients had failed", stoodAside(clientsFail), assertAt("beacon says: could take over", firstHoldDown))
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
				v := cluster.Service{Name: name}
				c.kind(&v)
				st.Services[name] = v
				if (name == odd) != c.allFail {
					notReady[name] = "its check fails"
				}
			}
			st.Services["web"] = cluster.Service{QuorumLoss: cluster.QuorumLossSurvive}
			if c.allFail {
				notReady["web"] = "its check fails"
			}
			fit, unfit, _ := fitnessBy(st, faultsOf(notReady), false)
			assert.Equal(t, c.fit, fit, "fit, with the faults %v", notReady)
			assert.Equal(t, c.unfit, unfit, "unfit, with the faults %v", notReady)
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
