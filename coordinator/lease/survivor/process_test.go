package survivor

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/raftstore/incarnation"
)

func TestPeerWithRolledBackNumbersIsHeardAgainV1(t *testing.T) {
	for name, fault := range map[string]func(p *peerMonitorPair){
		"a clone":       func(p *peerMonitorPair) { p.a.hear(p.now, beacon{process: 1 << 60, number: 1}, true, p.elected) },
		"an image":      func(p *peerMonitorPair) { p.b.process = incarnation.New(1) },
		"a snapshot":    func(p *peerMonitorPair) { p.b.number = 1 },
		"both are back": func(p *peerMonitorPair) { p.a.number, p.b.number = 1, 1 },
	} {
		p := newPeerMonitorPair()
		p.exchangeBeacons(time.Minute)
		recorded := p.b.next(p.now, flags{claims: true})
		fault(p)
		p.advance(2 * T)
		p.exchangeBeacons(3 * B)
		assert.True(t, p.a.beaconsPass(p.now) && p.b.beaconsPass(p.now), name+": they hear each other")
		p.a.hear(p.now, recorded, true, p.elected)
		assert.False(t, p.a.peerClaims(p.now), name+": a replayed claim")
	}
}

func TestReplayFromSameDiskImageAllowsNoLeaseV1(t *testing.T) {
	first, second := newPeerMonitorPair(), newPeerMonitorPair()
	for _, p := range []*peerMonitorPair{first, second} {
		p.a.process = incarnation.New(incarnation.First(7, p.now))
	}
	for range 5 {
		first.beaconFromA(flags{})
		second.a.next(second.now, flags{})
		second.a.hear(second.now, first.b.next(first.now, flags{}), true, time.Time{})
		assert.False(t, second.a.mayStartServing(second.now, time.Time{}))
	}
}
