package survivor

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"earshot/internal/incarnation"
)

func TestWhenASilentPeerMayHaveTakenARoleO11(t *testing.T) {
	const ms = time.Millisecond
	leader := flags{answers: true, leads: true}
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
		"a follower":                   {peer: flags{answers: true}, heard: 900 * ms, silent: 150 * ms},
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
	synctest.Test(t, func(t *testing.T) {
		l := newLonely(t)
		var reported []time.Duration
		l.Lapsed = func(lapse time.Duration) { reported = append(reported, lapse) }
		l.monitor.leaseEnd = ago(time.Second)
		l.monitor.hear(time.Now(), beacon{process: 1, number: 1, flags: flags{claims: true}}, true, time.Time{})
		for range 6 {
			l.monitor.wake(time.Now())
			l.judgeLapse(time.Now())
			time.Sleep(interval)
		}
		if !slices.Equal(reported, []time.Duration{time.Second + interval}) {
			t.Errorf("reported %v", reported)
		}
		l.Lapsed, l.monitor.peerDecided = nil, ago(testLease)
		l.judgeLapse(time.Now())
		if l.monitor.unloggedLapse(time.Now()) > 0 {
			t.Error("without a listener, the lapse stays")
		}
	})
}

func TestWithoutACarrierThePeerCountsAsServingO11(t *testing.T) {
	noCarrier := func(l *lonely) { l.monitor.sendFailsSince = ago(testLease) }
	leaseEnds := func(l *lonely) { l.lease.until = time.Now().Add(interval / 2) }
	for name, c := range map[string]struct {
		given given
		want  time.Duration
	}{
		"no carrier":        {given{noCarrier}, time.Second + interval},
		"but still a lease": {given{noCarrier, leaseEnds}, 0},
		"a carrier":         {nil, 0},
	} {
		c.given.then(t, name, func(t *testing.T, l *lonely) {
			var lapse time.Duration
			l.Lapsed = func(d time.Duration) { lapse = d }
			l.monitor.leaseEnd = ago(time.Second)
			l.judgeLapse(time.Now())
			expect(t, "lapse", lapse, c.want)
		})
	}
}

func TestAClaimThatHasEndedWasHeardK4(t *testing.T) {
	given{}.then(t, "after a stall", func(t *testing.T, l *lonely) {
		l.monitor.hear(time.Now(), beacon{process: 1, number: 1, flags: flags{claims: true}}, true, time.Time{})
		l.monitor.hear(time.Now(), beacon{process: 2, number: 1}, true, time.Time{})
		expect(t, "at once", l.HeardClaim(), true)
		time.Sleep(longSilence)
		expect(t, "later", l.HeardClaim(), false)
	})
}
