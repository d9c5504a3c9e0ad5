package survivor

import (
	"testing"
	"time"
)

func TestOnlyARememberedBeaconCanBeAcknowledgedS5(t *testing.T) {
	p := newPeerMonitorPair(t)
	for range 300 {
		p.a.next(p.now, flags{})
	}
	for name, c := range map[string]struct {
		named beaconID
		known bool
	}{
		"the newest":             {beaconID{7, 300}, true},
		"the oldest in the ring": {beaconID{7, 45}, true},
		"an overwritten one":     {beaconID{7, 44}, false},
		"one that was not sent":  {beaconID{7, 301}, false},
		"another process's":      {beaconID{6, 300}, false},
	} {
		p.want(name, !p.a.sentAt(p.now, c.named).IsZero(), c.known)
	}
}

func TestANodeThatReachesNobodyIsCutOffS16(t *testing.T) {
	p := newPeerMonitorPair(t)
	p.want("while beacons leave", p.a.cutOff(p.now), false)
	p.a.noteSendFailure(p.now)
	p.advance(2 * B)
	p.want("after two beacons", p.a.cutOff(p.now), false)
	p.advance(B)
	p.want("after three", p.a.cutOff(p.now), true)
	p.a.noteSignOfLife(p.now)
	p.want("while TCP works", p.a.cutOff(p.now), false)
}

func TestProbesOutlastAGapOfTheNetworkS15(t *testing.T) {
	p := newPeerMonitorPair(t)
	for _, pause := range []time.Duration{3*B + ms, B, B} {
		p.want("silent within the gap and the clocks' drift", p.a.kernelSilent(p.now), false)
		p.a.noteProbe(p.now)
		p.advance(pause)
	}
	p.a.noteProbe(p.now)
	p.want("silent after that, while probes go on", p.a.kernelSilent(p.now), true)
}

func TestANodeThatHasSteppedDownIsNoSecondLeaderS9(t *testing.T) {
	p := newPeerMonitorPair(t)
	p.elected = p.now
	p.beaconFromA(flags{leads: true})
	p.beaconFromB(flags{leads: true})
	p.want("as a leader", p.a.mayStartServing(p.now, p.elected), false)
	p.want("as a follower", p.a.mayStartServing(p.now, time.Time{}), true)
}

func TestLateBeaconArmsOnlyWithAcknowledgementS7(t *testing.T) {
	for name, c := range map[string]struct {
		late        beacon
		wire, hears bool
	}{
		"a call overtook it":    {beacon{process: 9, number: 1, heard: beaconID{7, 1}}, true, true},
		"it is a call itself":   {beacon{process: 9, number: 1, heard: beaconID{7, 1}}, false, false},
		"it acknowledges none":  {beacon{process: 9, number: 1}, true, false},
		"of an earlier process": {beacon{process: 8, number: 1, heard: beaconID{7, 1}}, true, false},
	} {
		p := newPeerMonitorPair(t)
		p.beaconFromA(flags{})
		p.a.hear(p.now, beacon{process: 9, number: 2}, false, time.Time{})
		p.a.hear(p.now, c.late, c.wire, time.Time{})
		p.want(name, p.a.beaconsPass(p.now), c.hears)
	}
}

func TestBeaconsThatAcknowledgeNothingS5(t *testing.T) {
	p := newPeerMonitorPair(t)
	hear := func(b beacon) { p.a.hear(p.now, b, true, time.Time{}) }
	p.exchangeBeacons(2 * B)
	acknowledged := p.a.lastAcked
	hear(beacon{process: 9, number: 3, heard: beaconID{7, 1}})
	p.want("an older acknowledgement", p.a.lastAcked, acknowledged)

	p.advance(B)
	hear(beacon{process: 10, number: 1})
	p.want("silence after the peer's restart", p.a.silence(p.now), time.Duration(0))
	p.advance(2 * T)
	hear(beacon{process: 10, number: 2})
	p.want("silence after the first since long", p.a.silence(p.now), time.Duration(0))

	p.advance(T)
	hear(beacon{process: 10, number: 3})
	p.advance(B)
	p.a.read = beaconID{} // as when the node meets its peer anew
	hear(beacon{process: 10, number: 1, flags: flags{clientContact: contactNow}})
	hear(beacon{process: 11, number: 1, flags: flags{clientContact: contactNow}})
	p.want("the reach in recordings", p.a.peerClientContact(p.now), contactUnreported)
}

func TestAFormerLeadersBeaconShowsNoSecondLeaderS9(t *testing.T) {
	p := newPeerMonitorPair(t)
	p.beaconFromA(flags{})
	p.beaconFromB(flags{leads: true})
	p.want("at a follower", p.a.bothLeadAt, time.Time{})
	p.advance(B)
	p.elected = p.now
	p.beaconFromB(flags{leads: true})
	p.want("before it knows of the election", p.a.bothLeadAt, time.Time{})
}

func TestALongLeaseSlowsTheProbesOfAClaimS15(t *testing.T) {
	e := peerMonitor{lease: 6 * time.Second, interval: time.Second}
	newPeerMonitorPair(t).want("between two probes", e.probeInterval(time.Now(), true, false), time.Second)
}

func TestTheFirstAnswerOfAKernelCountsS13(t *testing.T) {
	p := newPeerMonitorPair(t)
	p.a.hearKernel(p.now)
	p.advance(B / 4)
	p.a.hearKernel(p.now)
	p.want("yields", p.a.yields(p.now, contactUnreported), true)
}

func TestUnacknowledgingBeaconCountsAfterEachRestartS5(t *testing.T) {
	p := newPeerMonitorPair(t)
	for range 2 {
		p.b.process.Increment()
		p.a.hear(p.now, beacon{process: uint64(p.b.process.Load()), flags: flags{claims: true}}, true, time.Time{})
		p.want("its first beacon counts", p.a.peerClaims(p.now), true)
		p.exchangeBeacons(time.Second)
	}
}
