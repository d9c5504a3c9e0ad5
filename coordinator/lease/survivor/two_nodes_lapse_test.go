package survivor

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/raftstore/incarnation"
)

func TestWhenASilentPeerMayHaveTakenARoleO11(t *testing.T) {
	leader := flags{serves: true, leads: true}
	// This node's lease ends at 200 ms.
	for name, c := range map[string]struct {
		peer                flags
		heard, silent, want time.Duration
		revoked, renewed    bool
	}{
		"the leader dies first":        {peer: leader, heard: 100 * ms, silent: 150 * ms},
		"it may outlive the lease":     {peer: leader, heard: 160 * ms, silent: 150 * ms, want: 10 * ms},
		"it outlives the lease":        {peer: leader, heard: 900 * ms, silent: 150 * ms, want: 750 * ms},
		"it outlives a revoked lease":  {peer: leader, heard: 100 * ms, silent: 150 * ms, revoked: true, want: 150 * ms},
		"only some beacons are lost":   {peer: leader, heard: 900 * ms, silent: 149 * ms},
		"it has granted another lease": {peer: leader, heard: 900 * ms, silent: 150 * ms, renewed: true},
		"a claimant":                   {peer: flags{claims: true}, heard: 900 * ms, silent: 150 * ms, want: 750 * ms},
		"a follower":                   {peer: flags{serves: true}, heard: 900 * ms, silent: 150 * ms},
		"a leader without a lease":     {peer: flags{leads: true}, heard: 900 * ms, silent: 150 * ms},
	} {
		start := time.Now()
		e := peerMonitor{lease: 300 * ms, interval: 50 * ms, process: incarnation.New(7)}
		e.noteLease(start, true, 200*ms)
		if c.revoked {
			e.noteLease(start, false, 0)
		}
		e.hear(start.Add(c.heard), beacon{process: 1, number: 1, flags: c.peer}, true, time.Time{})
		now := start.Add(c.heard + c.silent)
		e.lastStep = now
		e.noteLease(now, c.renewed, 0)
		assert.Equal(t, c.want, e.unloggedLapse(now), name)
	}
}

// An agent that starts alone has neither had a lease nor heard its peer.
func TestAPeerThatWasNeverHeardHasTakenNoRoleO11(t *testing.T) {
	now := time.Now()
	e := peerMonitor{lease: time.Second, interval: time.Second / 6, lastStep: now, process: incarnation.New(7)}
	assert.Zero(t, e.unloggedLapse(now))
}

func TestALapseIsReportedOnceWhenThePeerFallsSilentO11(t *testing.T) {
	unleased := do(asFollower, notGranted, wait(1000*ms), leaderDies, wait(400*ms))
	g := newGoldenTest(t, "lapses")
	g.run("the leader has gone on", unleased)
	g.run("Config has no Lapsed", minimalConfig, unleased)
	g.run("the leader dies first", asFollower, leaderDies, wait(1000*ms), assertClaim)
	g.run("after a restart lease", restartLease(500*ms), peerSends(leading), wait(1000*ms), leaderDies, wait(400*ms))
	g.run("this node has no link", asFollower, leaderDies, fails(sendBeacon), wait(1000*ms), works(sendBeacon), wait(400*ms))
	g.run("this node has no link, but a lease",
		asFollower, leaderDies, fails(sendBeacon), fails(revokeLease), wait(230*ms), works(sendBeacon), wait(400*ms))
}

func TestATimeWithoutALinkIsReportedUntilThePeerIsBackO11(t *testing.T) {
	unplugged := do(asFollower, leaderDies, fails(sendBeacon), wait(400*ms), works(sendBeacon))
	g := newGoldenTest(t, "time without link")
	g.run("the peer stays silent", unplugged, wait(2000*ms), assertClaim)
	g.run("the peer leads again", unplugged, wait(100*ms), peerSends(leading), tcpWorks, granted, wait(1000*ms))
	g.run("Config has no Unplugged", minimalConfig, unplugged)
	g.run("this node claims", unplugged, wait(2000*ms), peerSends(flags{leads: true}), wait(300*ms), assertClaim)
	g.run("it has a lease alone", unplugged, wait(100*ms), restartLease(200*ms), wait(200*ms))
	g.run("it only lacked a lease", asFollower, notGranted, wait(500*ms), granted, wait(300*ms))
}

func TestHeardClaimIncludesEndedClaimK4(t *testing.T) {
	g := newGoldenTest(t, "HeardClaim")
	g.run("after a stall", asVoter, stalls(200*ms), peerSends(flags{claims: true}), wait(50*ms), peerSends(following), wait(800*ms))
}

func TestPeerClaimMayBeMissedAfterStartK4(t *testing.T) {
	g := newGoldenTest(t, "MayMissClaim")
	g.run("the peer is silent", wait(400*ms), assertAt("MayMissClaim = false", L))
	g.run("it is heard", wait(100*ms), peerSends(following), wait(100*ms))
}
