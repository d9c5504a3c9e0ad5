package survivor

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestOnlyARememberedBeaconCanBeAcknowledgedS5(t *testing.T) {
	p := newPeerMonitorPair()
	for range 300 {
		p.a.next(p.now, flags{})
	}
	for name, c := range map[string]struct {
		acknowledged beaconID
		known        bool
	}{
		"the newest":             {acknowledged: beaconID{7, 300}, known: true},
		"the oldest in the ring": {acknowledged: beaconID{7, 45}, known: true},
		"an overwritten one":     {acknowledged: beaconID{7, 44}, known: false},
		"one that was not sent":  {acknowledged: beaconID{7, 301}, known: false},
		"another process's":      {acknowledged: beaconID{6, 300}, known: false},
	} {
		assert.Equal(t, c.known, !p.a.sentAt(p.now, c.acknowledged).IsZero(), name)
	}
	assert.NotZero(t, p.a.sentAt(p.now.Add(T), beaconID{7, 300}), "after T")
	assert.Zero(t, p.a.sentAt(p.now.Add(T+ms), beaconID{7, 300}), "later")
}

func TestANodeThatReachesNobodyIsCutOffS16(t *testing.T) {
	p := newPeerMonitorPair()
	assert.False(t, p.a.cutOff(p.now), "while beacons leave")
	p.a.noteSendFailure(p.now)
	p.advance(2 * B)
	assert.False(t, p.a.cutOff(p.now), "after two beacons")
	p.advance(B)
	assert.True(t, p.a.cutOff(p.now), "after three")
	p.a.noteSignOfLife(p.now)
	assert.False(t, p.a.cutOff(p.now), "while TCP works")
	p.advance(3*B - ms)
	assert.False(t, p.a.cutOff(p.now), "within 3 B of a sign of life")
	p.advance(ms)
	assert.True(t, p.a.cutOff(p.now), "3 B after a sign of life")
}

func TestProbesOutlastAGapOfTheNetworkS15(t *testing.T) {
	p := newPeerMonitorPair()
	for _, pause := range []time.Duration{3*B + ms, B, B} {
		assert.False(t, p.a.kernelSilent(p.now), "within the gap and the clocks' drift")
		p.a.noteProbe(p.now)
		p.advance(pause)
	}
	p.a.noteProbe(p.now)
	assert.True(t, p.a.kernelSilent(p.now), "after that, while probes go on")
}

func TestANodeThatHasSteppedDownIsNoSecondLeaderS9(t *testing.T) {
	p := newPeerMonitorPair()
	p.elected = p.now
	p.beaconFromA(flags{leads: true})
	p.beaconFromB(flags{leads: true})
	assert.False(t, p.a.mayStartServing(p.now, p.elected), "as a leader")
	assert.True(t, p.a.mayStartServing(p.now, time.Time{}), "as a follower")
}

func TestLateBeaconArmsOnlyWithAcknowledgementS7(t *testing.T) {
	for name, c := range map[string]struct {
		late        beacon
		byTCP, arms bool
	}{
		"a call overtook it":    {late: beacon{process: 9, number: 1, heard: beaconID{7, 1}}, arms: true},
		"it is a call itself":   {late: beacon{process: 9, number: 1, heard: beaconID{7, 1}}, byTCP: true, arms: false},
		"it acknowledges none":  {late: beacon{process: 9, number: 1}, arms: false},
		"of an earlier process": {late: beacon{process: 8, number: 1, heard: beaconID{7, 1}}, arms: false},
	} {
		p := newPeerMonitorPair()
		p.beaconFromA(flags{})
		p.a.hear(p.now, beacon{process: 9, number: 2}, false, time.Time{})
		p.a.hear(p.now, c.late, !c.byTCP, time.Time{})
		assert.Equal(t, c.arms, p.a.beaconsPass(p.now), name)
	}
}

func TestBeaconsThatAcknowledgeNothingS5(t *testing.T) {
	p := newPeerMonitorPair()
	hear := func(b beacon) { p.a.hear(p.now, b, true, time.Time{}) }
	p.exchangeBeacons(2 * B)
	acknowledged := p.a.lastAcked
	hear(beacon{process: 9, number: 3, heard: beaconID{7, 1}})
	assert.Equal(t, acknowledged, p.a.lastAcked, "an older acknowledgement")

	p.advance(B)
	hear(beacon{process: 10, number: 1})
	assert.Zero(t, p.a.silence(p.now), "after the peer's restart")
	p.advance(2 * T)
	hear(beacon{process: 10, number: 2})
	assert.Zero(t, p.a.silence(p.now), "after the first beacon for 2 T")

	p.advance(T)
	hear(beacon{process: 10, number: 3})
	p.advance(B)
	p.a.read = beaconID{} // as when the node meets its peer anew
	hear(beacon{process: 10, number: 1, clientContact: contactNow})
	hear(beacon{process: 11, number: 1, clientContact: contactNow})
	assert.Equal(t, contactUnreported, p.a.peerClientContact(p.now), "in recordings")
}

func TestAFormerLeadersBeaconShowsNoSecondLeaderS9(t *testing.T) {
	p := newPeerMonitorPair()
	p.beaconFromA(flags{})
	p.beaconFromB(flags{leads: true})
	assert.Zero(t, p.a.bothLeadAt, "at a follower")
	p.advance(B)
	p.elected = p.now
	p.beaconFromB(flags{leads: true})
	assert.Zero(t, p.a.bothLeadAt, "before it knows of the election")
}

func TestALongLeaseSlowsTheProbesOfAClaimS15(t *testing.T) {
	e := peerMonitor{lease: 6 * time.Second, interval: time.Second}
	assert.Equal(t, time.Second, e.probeInterval(time.Now(), true, false), "between two probes")
}

func TestTheFirstAnswerOfAKernelCountsS13(t *testing.T) {
	p := newPeerMonitorPair()
	p.a.hearKernel(p.now)
	p.advance(B / 4)
	p.a.hearKernel(p.now)
	assert.True(t, p.a.yields(p.now, contactUnreported))
}

func TestUnacknowledgingBeaconCountsAfterEachRestartS5(t *testing.T) {
	p := newPeerMonitorPair()
	for range 2 {
		p.b.process.Increment()
		p.a.hear(p.now, beacon{process: uint64(p.b.process.Load()), claims: true}, true, time.Time{})
		assert.True(t, p.a.peerClaims(p.now), "its first beacon counts")
		p.exchangeBeacons(time.Second)
	}
}
