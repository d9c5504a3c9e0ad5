package survivor

import (
	"testing"
	"time"

	"earshot/internal/incarnation"
)

func TestWhenASilentPeerMayHaveTakenARoleO11(t *testing.T) {
	const ms = time.Millisecond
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
		if got := e.unloggedLapse(now); got != c.want {
			t.Errorf("%s: a lapse of %v, want %v", name, got, c.want)
		}
	}
}

// An agent that starts alone has neither had a lease nor heard its peer.
func TestAPeerThatWasNeverHeardHasTakenNoRoleO11(t *testing.T) {
	now := time.Now()
	e := peerMonitor{lease: time.Second, interval: time.Second / 6, lastStep: now, process: incarnation.New(7)}
	if got := e.unloggedLapse(now); got != 0 {
		t.Errorf("a lapse of %v", got)
	}
}

func TestALapseIsReportedOnceWhenThePeerFallsSilentO11(t *testing.T) {
	unleased := do(asFollower, notGranted, wait(1000), leaderDies, wait(400))
	stories{
		"the leader has gone on":   {unleased, `1150 lapse 780`},
		"nobody listens":           {do(minimalConfig, unleased), ``},
		"it dies first":            {do(asFollower, leaderDies, wait(1000)), ``},
		"after a restart lease":    {do(restartLease(500), peerSends(leading), wait(1000), leaderDies, wait(400)), `1150 lapse 600`},
		"this node has no link":    {do(asFollower, leaderDies, fails("beacon"), wait(1000), works("beacon"), wait(400)), ``},
		"but it still has a lease": {do(asFollower, leaderDies, fails("beacon"), fails("revoke"), wait(230), works("beacon"), wait(400)), ``},
	}.check(t, "lapse")
}

func TestATimeWithoutALinkIsReportedUntilThePeerIsBackO11(t *testing.T) {
	const whileUnplugged = `287.5 unplugged 67.5; 300 unplugged 80; 350 unplugged 130; 400 unplugged 180; 450 unplugged 230`
	unplugged := do(asFollower, leaderDies, fails("beacon"), wait(400), works("beacon"))
	stories{
		"the peer stays silent":  {do(unplugged, wait(2000)), whileUnplugged},
		"it leads again":         {do(unplugged, wait(100), peerSends(leading), tcpWorks, granted, wait(1000)), whileUnplugged + `; 600 unplugged 0`},
		"nobody listens":         {do(minimalConfig, unplugged), ``},
		"this node claims":       {do(unplugged, wait(2000), peerSends(flags{leads: true}), wait(300)), whileUnplugged},
		"it has a lease alone":   {do(unplugged, wait(100), restartLease(200), wait(200)), whileUnplugged},
		"it only lacked a lease": {do(asFollower, notGranted, wait(500), granted, wait(300)), ``},
	}.check(t, "unplugged")
}

func TestHeardClaimIncludesEndedClaimK4(t *testing.T) {
	stories{
		"after a stall": {
			do(asVoter, stalls(200), peerSends(flags{claims: true}), wait(50), peerSends(following), wait(800)),
			`200 HeardClaim true; 700 HeardClaim false`,
		},
	}.check(t, "HeardClaim")
}

func TestPeerClaimMayBeMissedAfterStartK4(t *testing.T) {
	stories{
		"the peer is silent": {wait(400), `10 MayMissClaim true; 300 MayMissClaim false`},
		"it is heard":        {do(wait(100), peerSends(following), wait(100)), `10 MayMissClaim true; 150 MayMissClaim false`},
	}.check(t, "MayMissClaim")
}
