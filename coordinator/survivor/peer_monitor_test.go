package survivor

import (
	"testing"
	"time"

	"earshot/internal/incarnation"
)

// peerMonitorPair has the monitors of two nodes whose beacons the test carries.
type peerMonitorPair struct {
	*testing.T
	now     time.Time
	a, b    *peerMonitor
	elected time.Time // a leads since then
}

func newPeerMonitorPair(t *testing.T) *peerMonitorPair {
	p := &peerMonitorPair{T: t, now: time.Unix(1000, 0)}
	p.a = &peerMonitor{lease: L, interval: B, process: incarnation.New(7)}
	p.b = &peerMonitor{lease: L, interval: B, process: incarnation.New(9), second: true}
	p.a.listenAnew(p.now)
	p.b.listenAnew(p.now)
	return p
}

// advance lets time pass. The loops of both nodes run meanwhile.
func (p *peerMonitorPair) advance(d time.Duration) {
	for end := p.now.Add(d); p.now.Before(end); {
		p.now = p.now.Add(min(B, end.Sub(p.now)))
		p.a.wake(p.now)
		p.b.wake(p.now)
	}
}

func (p *peerMonitorPair) beaconFromA(f flags) {
	p.b.hear(p.now, p.a.next(p.now, f), true, time.Time{})
}

func (p *peerMonitorPair) beaconFromB(f flags) { p.a.hear(p.now, p.b.next(p.now, f), true, p.elected) }

// exchangeBeacons has the nodes hear each other for a while.
func (p *peerMonitorPair) exchangeBeacons(d time.Duration) {
	for range d / B {
		p.beaconFromA(flags{serves: true})
		p.beaconFromB(flags{serves: true})
		p.advance(B)
	}
}

func (p *peerMonitorPair) want(what string, got, want any) {
	p.Helper()
	if got != want {
		p.Errorf("%s: %v, want %v", what, got, want)
	}
}

func TestBeaconIsSigned(t *testing.T) {
	key := []byte("key")
	b := beacon{process: 1 << 60, number: 7, heard: beaconID{8, 1 << 31}, flags: flags{serves: true, leads: true}}
	message := b.encode(key, "a")
	if got, err := decode(append(message, 0, 0, 0), key, "a"); got != b || err != nil {
		t.Errorf("%+v came back as %+v, %v", b, got, err)
	}
	for i := range message {
		if _, err := decode(message[:i], key, "a"); err == nil {
			t.Errorf("taken without its last %d bytes", len(message)-i)
		}
		bad := append([]byte{}, message...)
		bad[i] ^= 1
		if got, err := decode(bad, key, "a"); err == nil {
			t.Errorf("byte %d changed: taken as %+v", i, got)
		}
	}
	unversioned := append([]byte{0}, message[1:beaconSize]...)
	if _, err := decode(append(unversioned, sign(unversioned, key, "a")...), key, "a"); err == nil {
		t.Error("taken without a version")
	}
	if _, err := decode(message, []byte("other"), "a"); err == nil {
		t.Error("taken with another key")
	}
	if _, err := decode(message, key, "b"); err == nil {
		t.Error("taken for one of another node")
	}
}

// A process that was stopped reads beacons that are old by then. They name none that it has sent
// lately, so they do not show that its peer hears it.
func TestOldBeaconsProveNothingS5(t *testing.T) {
	p := newPeerMonitorPair(t)
	p.exchangeBeacons(time.Second)
	old := p.b.next(p.now, flags{serves: true})
	p.now = p.now.Add(2 * T) // a stands still
	p.a.wake(p.now)
	p.a.hear(p.now, old, true, p.elected)
	p.want("to be answered at once", p.a.beaconDue, true)
	p.want("sure by an old beacon", p.a.mayStartServing(p.now, p.elected), false)
	p.beaconFromA(flags{})
	p.beaconFromB(flags{})
	p.want("sure by a new one", p.a.mayStartServing(p.now, p.elected), true)
}

// A recording must not keep a node silent for ever.
func TestReplayedBeaconsCountForTAtMostS5(t *testing.T) {
	p := newPeerMonitorPair(t)
	p.exchangeBeacons(time.Second)
	for range 40 {
		p.advance(B)
		p.b.number++ // as if a node without peerMonitor went on sending
		p.a.hear(p.now, beacon{process: 9, number: p.b.number, heard: beaconID{7, 1}}, true, p.elected)
	}
	if got := p.a.silence(p.now); got < T {
		t.Errorf("silent for %v only", got)
	}
}

func TestLateBeaconTakesNothingBackS5(t *testing.T) {
	p := newPeerMonitorPair(t)
	p.exchangeBeacons(time.Second)
	late := p.b.next(p.now, flags{serves: true})
	p.beaconFromB(flags{claims: true})
	p.a.hear(p.now, late, true, p.elected)
	p.want("the other one claims", p.a.peerClaims(p.now), true)
}

func TestSilenceCountsWhileTheLoopRunsS6(t *testing.T) {
	p := newPeerMonitorPair(t)
	p.exchangeBeacons(time.Second)
	p.now = p.now.Add(2 * T)
	p.want("silence after a pause", p.a.silence(p.now), time.Duration(0))
	p.a.wake(p.now)
	p.want("silence when the loop runs again", p.a.silence(p.now), time.Duration(0))
	p.advance(T)
	p.want("silence", p.a.silence(p.now), T)
	p.a.noteSignOfLife(p.now)
	p.want("silence after another sign of life", p.a.silence(p.now), time.Duration(0))
}

func TestSilenceStartsAgainAfterAStallOfOver2BS6(t *testing.T) {
	for stall, silence := range map[time.Duration]time.Duration{2 * B: 2 * B, 2*B + ms: 0} {
		p := newPeerMonitorPair(t)
		p.now = p.now.Add(stall)
		p.want("silence during the stall", p.a.silence(p.now), silence)
		p.a.wake(p.now)
		p.want("silence after the stall", p.a.silence(p.now), silence)
	}
}

func TestOnlyTheClientsNetworkArmsS7(t *testing.T) {
	p := newPeerMonitorPair(t)
	p.beaconFromA(flags{})
	p.a.hear(p.now, p.b.next(p.now, flags{}), false, p.elected)
	p.want("hears by another way", p.a.beaconsPass(p.now), false)
	p.want("sure by another way", p.a.mayStartServing(p.now, p.elected), true)
	p.beaconFromB(flags{})
	p.want("hears", p.a.beaconsPass(p.now), true)
	p.advance(T)
	p.want("hears after a long silence", p.a.beaconsPass(p.now), false)
}

// A call that was sent after a beacon may overtake it. The beacon has come by the clients' network all the same.
func TestAnOvertakenBeaconArmsS7(t *testing.T) {
	p := newPeerMonitorPair(t)
	p.beaconFromA(flags{})
	beacon, call := p.b.next(p.now, flags{}), p.b.next(p.now, flags{})
	p.a.hear(p.now, call, false, p.elected)
	p.want("hears by the call alone", p.a.beaconsPass(p.now), false)
	p.a.hear(p.now, beacon, true, p.elected)
	p.want("hears", p.a.beaconsPass(p.now), true)
}

// A node that calls its peer all the time still sends beacons on the clients' network.
func TestACallReplacesNoBeaconS4(t *testing.T) {
	p := newPeerMonitorPair(t)
	p.a.noteSent(p.now)
	spoke := p.now
	p.advance(B)
	p.a.next(p.now, flags{})
	p.want("spoke", p.a.lastSent, spoke)
}

// When a partition heals, TCP may be faster than a beacon. It ends the fast beacons, but no split brain.
func TestSignOfLifeAfterSilenceTriggersBeaconS4(t *testing.T) {
	p := newPeerMonitorPair(t)
	old := p.now
	p.a.noteSignOfLife(old)
	p.want("a beacon for an ordinary word", p.a.beaconDue, false)
	p.advance(T)
	p.a.noteSignOfLife(old)
	p.want("a beacon for an old word", p.a.beaconDue, false)
	p.a.noteSignOfLife(p.now)
	p.want("a beacon for the first word after T", p.a.beaconDue, true)
}

// The peer may be on guard after a gap shorter than T, while its beacons still acknowledge one of ours.
func TestTheFirstBeaconAfterAGapGetsAReplyS17(t *testing.T) {
	p := newPeerMonitorPair(t)
	p.exchangeBeacons(time.Second)
	p.advance(L)
	for _, first := range []bool{true, false} {
		p.a.noteSent(p.now)
		p.beaconFromB(flags{})
		p.want("a reply at once", p.a.beaconDue, first)
	}
}

// A lease after a beacon that the peer heard T - L ago ends before the peer may claim, also if all is lost after that.
func TestWhenANodeMayBeginS9(t *testing.T) {
	p := newPeerMonitorPair(t)
	p.want("sure after the start", p.a.mayStartServing(p.now, p.elected), false)
	p.exchangeBeacons(time.Second)
	heard := p.a.lastAcked
	p.advance(T - L - p.now.Sub(heard))
	p.want("sure T - L after the last word", p.a.mayStartServing(p.now, p.elected), true)
	p.advance(ms)
	p.want("sure later", p.a.mayStartServing(p.now, p.elected), false)
	p.advance(T)
	p.want("sure after T without a word", p.a.mayStartServing(p.now, p.elected), true)
	p.beaconFromA(flags{})
	p.beaconFromB(flags{claims: true})
	p.want("sure beside a claim", p.a.mayStartServing(p.now, p.elected), false)
}

func TestLeaderTakesNoLeaseBesideSecondLeaderS9(t *testing.T) {
	p := newPeerMonitorPair(t)
	p.exchangeBeacons(time.Second)
	p.advance(ms)
	p.elected = p.now
	p.want("sure by a word from before the election", p.a.mayStartServing(p.now, p.elected), false)
	p.beaconFromA(flags{leads: true})
	p.beaconFromB(flags{})
	p.want("sure", p.a.mayStartServing(p.now, p.elected), true)
	p.beaconFromB(flags{leads: true})
	p.want("sure beside another leader", p.a.mayStartServing(p.now, p.elected), false)
}

func TestWhoYieldsS13(t *testing.T) {
	p := newPeerMonitorPair(t)
	p.want("first yields to nobody", p.a.yields(p.now, contactUnreported), false)
	p.beaconFromA(flags{claims: true})
	p.beaconFromB(flags{claims: true})
	p.want("the first of two claimants yields", p.a.yields(p.now, contactUnreported), false)
	p.want("the second of two claimants yields", p.b.yields(p.now, contactUnreported), true)
	p.beaconFromB(flags{serves: true})
	p.want("yields to a node with a lease", p.a.yields(p.now, contactUnreported), true)
}

// The other kernel may have a restart lease while its agent is silent.
func TestKernelSilenceNeedsEnoughProbesS15(t *testing.T) {
	p := newPeerMonitorPair(t)
	p.exchangeBeacons(time.Second)
	last := p.now.Add(-B)
	for !p.b.kernelSilent(p.now) {
		if every := p.b.probeInterval(p.now, false, false); every > 0 && p.now.Sub(p.b.lastProbeAt) >= every {
			p.b.noteProbe(p.now)
		}
		p.advance(B / 2)
	}
	if took := p.now.Sub(last); took < 7*B || took > 9*B {
		t.Errorf("the kernel counts as silent %v after the last word", took)
	}
	p.b.hearKernel(p.now)
	p.want("silent after an answer", p.b.kernelSilent(p.now), false)
	p.want("yields at once, although another claimant may have answered", p.b.yields(p.now, contactUnreported), false)
	p.advance(B / 4)
	p.want("yields", p.b.yields(p.now, contactUnreported), true)
	p.want("a leader that claims asks", p.b.probeInterval(p.now, true, true), 150*ms)
	p.want("a leader asks", p.b.probeInterval(p.now, false, true), time.Duration(0))
}

func TestTheFirstBeaconOfAProcessCanShowBothDirectionsS7(t *testing.T) {
	p := newPeerMonitorPair(t)
	p.beaconFromA(flags{})
	p.beaconFromB(flags{})
	if !p.a.beaconsPass(p.now) || p.b.beaconsPass(p.now) {
		t.Errorf("a is heard: %t, b is heard: %t", p.a.beaconsPass(p.now), p.b.beaconsPass(p.now))
	}
}

func TestKernelReplyIsForgottenIfBeaconsDecideS13S18(t *testing.T) {
	for _, c := range []struct {
		peer      flags
		own       clientContact
		forgotten bool
	}{
		{flags{}, contactNow, false}, {flags{claims: true}, contactNow, true},
		{flags{clientContact: contactNever}, contactNow, true}, {flags{clientContact: contactNow}, contactNever, true},
	} {
		p := newPeerMonitorPair(t)
		p.exchangeBeacons(time.Second)
		p.a.hearKernel(p.now)
		p.beaconFromB(c.peer)
		p.a.explainKernelReply(p.now, c.own)
		if p.a.kernelRepliedAt.IsZero() != c.forgotten {
			t.Errorf("%+v: it is not so", c)
		}
	}
}

func TestWhenOnlyTCPPassesS13(t *testing.T) {
	p := newPeerMonitorPair(t)
	p.advance(T)
	p.want("with a silent peer", p.a.onlyTCPPasses(p.now), false)
	p.a.noteSignOfLife(p.now)
	p.want("with TCP", p.a.onlyTCPPasses(p.now), true)
	p.a.lastAckedOnWire = p.now
	p.want("with beacons, too", p.a.onlyTCPPasses(p.now), false)
}
