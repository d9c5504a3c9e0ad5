package survivor

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/raftstore/incarnation"
)

// peerMonitorPair runs the monitors of two nodes. The test carries their beacons.
type peerMonitorPair struct {
	now     time.Time
	a, b    *peerMonitor
	elected time.Time // a leads since then
}

func newPeerMonitorPair() *peerMonitorPair {
	p := &peerMonitorPair{now: time.Unix(1000, 0)}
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

func TestBeaconIsSigned(t *testing.T) {
	key := []byte("key")
	b := beacon{process: 1 << 60, number: 7, heard: beaconID{8, 1 << 31}, serves: true, leads: true}
	message := b.encode(key, "a")
	got, err := decode(append(message, 0, 0, 0), key, "a")
	assert.NoError(t, err)
	assert.Equal(t, b, got)
	for i := range message {
		_, err = decode(message[:i], key, "a")
		assert.Error(t, err, "only the first %d bytes", i)
		bad := slices.Clone(message)
		bad[i] ^= 1
		_, err = decode(bad, key, "a")
		assert.Error(t, err, "byte %d is changed", i)
	}
	unversioned := append([]byte{0}, message[1:beaconSize]...)
	_, err = decode(append(unversioned, sign(unversioned, key, "a")...), key, "a")
	assert.Error(t, err, "no version")
	_, err = decode(message, []byte("other"), "a")
	assert.Error(t, err, "another key")
	_, err = decode(message, key, "b")
	assert.Error(t, err, "another sender")
}

// A process that was stopped reads beacons that are old by then. They name none that it has sent
// lately, so they do not show that its peer hears it.
func TestOldBeaconsProveNothingS5(t *testing.T) {
	p := newPeerMonitorPair()
	p.exchangeBeacons(time.Second)
	old := p.b.next(p.now, flags{serves: true})
	p.now = p.now.Add(2 * T) // a stalls
	p.a.wake(p.now)
	p.a.hear(p.now, old, true, p.elected)
	assert.True(t, p.a.beaconDue, "a reply is due at once")
	assert.False(t, p.a.mayStartServing(p.now, p.elected), "by an old beacon")
	p.beaconFromA(flags{})
	p.beaconFromB(flags{})
	assert.True(t, p.a.mayStartServing(p.now, p.elected), "by a new one")
}

// A recording must not keep a node silent for ever.
func TestReplayedBeaconsCountForTAtMostS5(t *testing.T) {
	p := newPeerMonitorPair()
	p.exchangeBeacons(time.Second)
	for range 40 {
		p.advance(B)
		p.b.number++ // as if a node without peerMonitor went on sending
		p.a.hear(p.now, beacon{process: 9, number: p.b.number, heard: beaconID{7, 1}}, true, p.elected)
	}
	assert.GreaterOrEqual(t, p.a.silence(p.now), T)
}

func TestLateBeaconTakesNothingBackS5(t *testing.T) {
	p := newPeerMonitorPair()
	p.exchangeBeacons(time.Second)
	late := p.b.next(p.now, flags{serves: true})
	p.beaconFromB(flags{claims: true})
	p.a.hear(p.now, late, true, p.elected)
	assert.True(t, p.a.peerClaims(p.now))
}

func TestSilenceCountsWhileTheLoopRunsS6(t *testing.T) {
	p := newPeerMonitorPair()
	p.exchangeBeacons(time.Second)
	p.now = p.now.Add(2 * T)
	assert.Zero(t, p.a.silence(p.now), "after a pause")
	p.a.wake(p.now)
	assert.Zero(t, p.a.silence(p.now), "when the loop runs again")
	p.advance(T)
	assert.Equal(t, T, p.a.silence(p.now))
	p.a.noteSignOfLife(p.now)
	assert.Zero(t, p.a.silence(p.now), "after another sign of life")
}

func TestSilenceStartsAgainAfterAStallOfOver2BS6(t *testing.T) {
	for stall, silence := range map[time.Duration]time.Duration{2 * B: 2 * B, 2*B + ms: 0} {
		p := newPeerMonitorPair()
		p.now = p.now.Add(stall)
		assert.Equal(t, silence, p.a.silence(p.now), "during the stall")
		p.a.wake(p.now)
		assert.Equal(t, silence, p.a.silence(p.now), "after the stall")
	}
}

func TestOnlyTheClientsNetworkArmsS7(t *testing.T) {
	p := newPeerMonitorPair()
	p.beaconFromA(flags{})
	p.a.hear(p.now, p.b.next(p.now, flags{}), false, p.elected)
	assert.False(t, p.a.beaconsPass(p.now), "by TCP")
	assert.True(t, p.a.mayStartServing(p.now, p.elected), "by TCP")
	p.beaconFromB(flags{})
	assert.True(t, p.a.beaconsPass(p.now))
	p.advance(T)
	assert.False(t, p.a.beaconsPass(p.now), "after a long silence")
}

// A call that was sent after a beacon may overtake it. The beacon has come by the clients' network all the same.
func TestAnOvertakenBeaconArmsS7(t *testing.T) {
	p := newPeerMonitorPair()
	p.beaconFromA(flags{})
	beacon, call := p.b.next(p.now, flags{}), p.b.next(p.now, flags{})
	p.a.hear(p.now, call, false, p.elected)
	assert.False(t, p.a.beaconsPass(p.now), "by the call alone")
	p.a.hear(p.now, beacon, true, p.elected)
	assert.True(t, p.a.beaconsPass(p.now))
}

// A node that calls its peer all the time still sends beacons on the clients' network.
func TestACallReplacesNoBeaconS4(t *testing.T) {
	p := newPeerMonitorPair()
	p.a.noteSent(p.now)
	sent := p.now
	p.advance(B)
	p.a.next(p.now, flags{})
	assert.Equal(t, sent, p.a.lastSent)
}

// When a partition heals, TCP may be faster than a beacon. It ends the fast beacons, but no split brain.
func TestSignOfLifeAfterSilenceTriggersBeaconS4(t *testing.T) {
	p := newPeerMonitorPair()
	old := p.now
	p.a.noteSignOfLife(old)
	assert.False(t, p.a.beaconDue, "for an ordinary sign of life")
	p.advance(T)
	p.a.noteSignOfLife(old)
	assert.False(t, p.a.beaconDue, "for an old sign of life")
	p.a.noteSignOfLife(p.now)
	assert.True(t, p.a.beaconDue, "for the first sign of life after T")
}

// The peer may be on guard after a gap shorter than T, while its beacons still acknowledge one of ours.
func TestTheFirstBeaconAfterAGapGetsAReplyS17(t *testing.T) {
	p := newPeerMonitorPair()
	p.exchangeBeacons(time.Second)
	p.advance(L)
	for _, first := range []bool{true, false} {
		p.a.noteSent(p.now)
		p.beaconFromB(flags{})
		assert.Equal(t, first, p.a.beaconDue, "a reply at once")
	}
	for gap, replies := range map[time.Duration]bool{3 * B: false, 3*B + ms: true} {
		p.advance(gap)
		p.a.noteSent(p.now)
		p.beaconFromA(flags{})
		p.beaconFromB(flags{})
		assert.Equal(t, replies, p.a.beaconDue, "after a gap of %v", gap)
	}
}

// A lease after a beacon that the peer heard T - L ago ends before the peer may claim, also if all is lost after that.
func TestWhenANodeMayBeginS9(t *testing.T) {
	p := newPeerMonitorPair()
	assert.False(t, p.a.mayStartServing(p.now, p.elected), "after the start")
	p.exchangeBeacons(time.Second)
	heard := p.a.lastAcked
	p.advance(T - L - p.now.Sub(heard))
	assert.True(t, p.a.mayStartServing(p.now, p.elected), "T - L after the last sign of life")
	p.advance(ms)
	assert.False(t, p.a.mayStartServing(p.now, p.elected), "later")
	p.advance(T)
	assert.True(t, p.a.mayStartServing(p.now, p.elected), "after T without a sign of life")
	p.beaconFromA(flags{})
	p.beaconFromB(flags{claims: true})
	assert.False(t, p.a.mayStartServing(p.now, p.elected), "beside a claim")
}

func TestLeaderTakesNoLeaseBesideSecondLeaderS9(t *testing.T) {
	p := newPeerMonitorPair()
	p.exchangeBeacons(time.Second)
	p.advance(ms)
	p.elected = p.now
	assert.False(t, p.a.mayStartServing(p.now, p.elected), "by a sign of life from before the election")
	p.beaconFromA(flags{leads: true})
	p.beaconFromB(flags{})
	assert.True(t, p.a.mayStartServing(p.now, p.elected))
	p.beaconFromB(flags{leads: true})
	assert.False(t, p.a.mayStartServing(p.now, p.elected), "beside another leader")
}

func TestWhoYieldsS13(t *testing.T) {
	p := newPeerMonitorPair()
	assert.False(t, p.a.yields(p.now, contactUnreported), "beside a silent peer")
	p.beaconFromA(flags{claims: true})
	p.beaconFromB(flags{claims: true})
	assert.False(t, p.a.yields(p.now, contactUnreported), "the first of two claimants")
	assert.True(t, p.b.yields(p.now, contactUnreported), "the second of two claimants")
	p.beaconFromB(flags{serves: true})
	assert.True(t, p.a.yields(p.now, contactUnreported), "beside a node with a lease")
}

// The other kernel may have a restart lease while its agent is silent.
func TestKernelSilenceNeedsEnoughProbesS15(t *testing.T) {
	p := newPeerMonitorPair()
	p.exchangeBeacons(time.Second)
	last := p.now.Add(-B)
	for !p.b.kernelSilent(p.now) {
		if every := p.b.probeInterval(p.now, false, false); every > 0 && p.now.Sub(p.b.lastProbeAt) >= every {
			p.b.noteProbe(p.now)
		}
		p.advance(B / 2)
	}
	assert.WithinRange(t, p.now, last.Add(7*B), last.Add(9*B), "when the kernel counts as silent")
	p.b.hearKernel(p.now)
	assert.False(t, p.b.kernelSilent(p.now), "after a reply")
	assert.False(t, p.b.yields(p.now, contactUnreported), "at once, when the reply may be another claimant's")
	p.advance(B / 4)
	assert.True(t, p.b.yields(p.now, contactUnreported))
	assert.Equal(t, 150*ms, p.b.probeInterval(p.now, true, true), "a leader that claims")
	assert.Zero(t, p.b.probeInterval(p.now, false, true), "a leader without a claim")
}

func TestTheFirstBeaconOfAProcessCanShowBothDirectionsS7(t *testing.T) {
	p := newPeerMonitorPair()
	p.beaconFromA(flags{})
	p.beaconFromB(flags{})
	assert.True(t, p.a.beaconsPass(p.now), "b has acknowledged a beacon")
	assert.False(t, p.b.beaconsPass(p.now), "a has acknowledged none")
}

func TestKernelReplyIsForgottenIfBeaconsDecideS13S18(t *testing.T) {
	for _, c := range []struct {
		peer      flags
		own       clientContact
		forgotten bool
	}{
		{peer: flags{}, own: contactNow, forgotten: false},
		{peer: flags{claims: true}, own: contactNow, forgotten: true},
		{peer: flags{clientContact: contactNever}, own: contactNow, forgotten: true},
		{peer: flags{clientContact: contactNow}, own: contactNever, forgotten: true},
	} {
		p := newPeerMonitorPair()
		p.exchangeBeacons(time.Second)
		p.a.hearKernel(p.now)
		p.beaconFromB(c.peer)
		p.a.explainKernelReply(p.now, c.own)
		assert.Equal(t, c.forgotten, p.a.kernelRepliedAt.IsZero(), "%+v", c)
	}
}

func TestWhenOnlyTCPPassesS13(t *testing.T) {
	p := newPeerMonitorPair()
	p.advance(T)
	assert.False(t, p.a.onlyTCPPasses(p.now), "with a silent peer")
	p.a.noteSignOfLife(p.now)
	assert.True(t, p.a.onlyTCPPasses(p.now), "with TCP")
	p.a.lastAckedOnWire = p.now
	assert.False(t, p.a.onlyTCPPasses(p.now), "with beacons, too")
}
