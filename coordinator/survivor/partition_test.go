package survivor

import (
	"testing"
	"time"
)

// hearsClients lets time pass for a, which hears clients or none. beacon is called once in each interval.
func (p *peerMonitorPair) hearsClients(clients bool, d time.Duration, beacon func()) {
	for step := range d / (B / 10) {
		p.advance(B / 10)
		if beacon != nil && step%10 == 0 {
			beacon()
		}
		p.a.updatePartition(p.now, clients)
	}
}

func TestWhenANodeHasReachedClientsS17(t *testing.T) {
	p := newPeerMonitorPair(t)
	p.exchangeBeacons(time.Second)
	p.hearsClients(true, 2*B, nil)
	p.hearsClients(false, time.Second, nil)
	p.want("clients from before the fault count", p.a.partition.clientContact, contactNever)
	p.want("doubts", p.a.mayBeCutOff(p.now), true)

	p.hearsClients(true, B/4, nil)
	p.want("lets flows pass before the other node could answer", p.a.passes(p.now), false)
	p.hearsClients(false, B/2, nil)
	p.want("lets flows pass", p.a.passes(p.now), true)
	p.want("doubts before two beacons are due", p.a.mayBeCutOff(p.now), true)
	p.hearsClients(false, 2*B, nil)
	p.want("reach", p.a.partition.clientContact, contactNow)

	p.hearsClients(false, 100*B, nil)
	p.want("reach after a long pause", p.a.partition.clientContact, contactEarlier)
	p.want("doubts again", p.a.mayBeCutOff(p.now), true)
}

// The beacons of b come, and name none of a's: a's link only receives, or b's only sends.
func TestClientContactOverOneWayLinkS17(t *testing.T) {
	for other, want := range map[clientContact]clientContact{contactNow: contactNever, contactNever: contactNow, contactUnreported: contactNow} {
		p := newPeerMonitorPair(t)
		p.exchangeBeacons(time.Second)
		p.hearsClients(true, 2*time.Second, func() { p.beaconFromB(flags{claims: true, clientContact: other}) })
		p.want("reach", p.a.partition.clientContact, want)
	}
}

// With a unicast MAC, b hears clients only when it has taken over. Until then a hears them, and cannot serve them.
func TestANodeThatIsNotHeardHasReachedNoClientS17(t *testing.T) {
	p := newPeerMonitorPair(t)
	p.exchangeBeacons(time.Second)
	tells := func(r clientContact) func() { return func() { p.beaconFromB(flags{claims: true, clientContact: r}) } }
	p.hearsClients(true, 13*B, tells(contactNever))
	p.want("reach before the other node could tell its own", p.a.partition.clientContact, contactNever)
	p.hearsClients(true, time.Second, tells(contactNever))
	p.want("reach beside a node that hears no client", p.a.partition.clientContact, contactNow)

	p.hearsClients(true, B, tells(contactNow))
	p.want("reach after one beacon, as when a partition heals", p.a.partition.clientContact, contactNow)
	p.hearsClients(true, 3*B, tells(contactNow))
	p.want("reach", p.a.partition.clientContact, contactNever)
	p.want("yields", p.a.yields(p.now, contactNever), true)
}

// Recordings of two processes of the peer are replayed in turn.
func TestReplayedBeaconsReportNoClientContactS5(t *testing.T) {
	p := newPeerMonitorPair(t)
	p.exchangeBeacons(time.Second)
	p.hearsClients(true, 2*time.Second, func() {
		for _, process := range []uint64{98, 99} {
			p.a.hear(p.now, beacon{flags: flags{clientContact: contactNow}, process: process, number: 1}, true, time.Time{})
		}
	})
	p.want("reach", p.a.partition.clientContact, contactNow)
}

func TestTheNodeThatReachedClientsGoesOnS18(t *testing.T) {
	for _, c := range []struct {
		own, voter clientContact
		yields     bool
	}{
		{contactNow, contactNever, false}, {contactNow, contactEarlier, false}, {contactEarlier, contactNever, false},
		{contactNever, contactNow, true}, {contactNow, contactNow, true}, {contactNever, contactNever, true},
		{contactNow, contactUnreported, true}, // a voter of release 0.3.0 never gives way
	} {
		p := newPeerMonitorPair(t)
		p.exchangeBeacons(time.Second)
		p.a.hearKernel(p.now.Add(-B))
		p.beaconFromB(flags{serves: true, leads: true, clientContact: c.voter})
		if got := p.a.yields(p.now, c.own); got != c.yields {
			t.Errorf("%+v: yields is %v", c, got)
		}
	}
}

func TestOwnContactInBeaconsS18(t *testing.T) {
	for _, c := range []struct {
		has           clientContact
		able, guarded bool
		tells         clientContact
	}{
		{has: contactNow, able: true, tells: contactNow},
		{has: contactNow},
		{has: contactEarlier, able: true, guarded: true, tells: contactEarlier},
		{has: contactEarlier, able: true},
		{has: contactEarlier, guarded: true},
		{has: contactNever, able: true, guarded: true, tells: contactNever},
		{has: contactNever, able: true},
		{has: contactNever, guarded: true, tells: contactNever},
	} {
		s := twoNodes{couldTakeOver: c.able, guarded: c.guarded}
		s.monitor.partition.clientContact = c.has
		if got := s.ownContact(); got != c.tells {
			t.Errorf("%+v: tells %d", c, got)
		}
	}
}

// Release 0.3.0 reads the three flags below the contact with clients, and reports no such contact itself.
func TestClientContactLeavesReleasedFlagBitsAlone(t *testing.T) {
	key := []byte("key")
	for r := range contactNow + 1 {
		m := beacon{flags: flags{claims: true, clientContact: r}}.encode(key, "a")
		if b, err := decode(m, key, "a"); err != nil || b.clientContact != r || m[1]&7 != 2 {
			t.Errorf("reach %d: flags %08b, %+v, %v", r, m[1], b, err)
		}
	}
}

// When a partition heals, the peer's first beacon names none of this node's, however long ago the last step was.
func TestOneBeaconDoesNotShowThatANodeIsUnheardS17(t *testing.T) {
	p := newPeerMonitorPair(t)
	p.exchangeBeacons(time.Second)
	p.hearsClients(true, time.Second, nil)
	p.advance(2 * B)
	p.beaconFromB(flags{clientContact: contactNow})
	p.a.updatePartition(p.now, true)
	p.want("reach", p.a.partition.clientContact, contactNow)
}
