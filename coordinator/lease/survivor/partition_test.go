package survivor

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/internal/devtools/testenv"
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
	p := newPeerMonitorPair()
	p.exchangeBeacons(time.Second)
	p.hearsClients(true, 2*B, nil)
	p.hearsClients(false, time.Second, nil)
	assert.Equal(t, contactNever, p.a.partition.clientContact, "clients from before the fault")
	assert.True(t, p.a.mayBeCutOff(p.now))

	p.hearsClients(true, B/4, nil)
	assert.False(t, p.a.passes(p.now), "before the other node could answer")
	p.hearsClients(false, B/2, nil)
	assert.True(t, p.a.passes(p.now))
	assert.True(t, p.a.mayBeCutOff(p.now), "before two beacons are due")
	p.hearsClients(false, 2*B, nil)
	assert.Equal(t, contactNow, p.a.partition.clientContact)

	p.hearsClients(false, 100*B, nil)
	assert.Equal(t, contactEarlier, p.a.partition.clientContact, "after a long pause")
	assert.True(t, p.a.mayBeCutOff(p.now))
}

// The beacons of b come, and name none of a's: a's link only receives, or b's only sends.
func TestClientContactOverOneWayLinkS17(t *testing.T) {
	for _, c := range []struct{ peer, own clientContact }{
		{peer: contactNow, own: contactNever},
		{peer: contactNever, own: contactNow},
		{peer: contactUnreported, own: contactNow},
	} {
		p := newPeerMonitorPair()
		p.exchangeBeacons(time.Second)
		p.hearsClients(true, 2*time.Second, func() { p.beaconFromB(flags{claims: true, clientContact: c.peer}) })
		assert.Equal(t, c.own, p.a.partition.clientContact, "%+v", c)
	}
}

// With a unicast MAC, b hears clients only when it has taken over. Until then a hears them, and cannot serve them.
func TestANodeThatIsNotHeardHasReachedNoClientS17(t *testing.T) {
	p := newPeerMonitorPair()
	p.exchangeBeacons(time.Second)
	reports := func(r clientContact) func() { return func() { p.beaconFromB(flags{claims: true, clientContact: r}) } }
	p.hearsClients(true, 13*B, reports(contactNever))
	assert.Equal(t, contactNever, p.a.partition.clientContact, "before the other node could tell its own")
	p.hearsClients(true, time.Second, reports(contactNever))
	assert.Equal(t, contactNow, p.a.partition.clientContact, "beside a node that hears no client")

	p.hearsClients(true, B, reports(contactNow))
	assert.Equal(t, contactNow, p.a.partition.clientContact, "after one beacon, as when a partition heals")
	p.hearsClients(true, 3*B, reports(contactNow))
	assert.Equal(t, contactNever, p.a.partition.clientContact)
	assert.True(t, p.a.yields(p.now, contactNever))
}

// Recordings of two processes of the peer are replayed in turn.
func TestReplayedBeaconsReportNoClientContactS5(t *testing.T) {
	p := newPeerMonitorPair()
	p.exchangeBeacons(time.Second)
	p.hearsClients(true, 2*time.Second, func() {
		for _, process := range []uint64{98, 99} {
			p.a.hear(p.now, beacon{clientContact: contactNow, process: process, number: 1}, true, time.Time{})
		}
	})
	assert.Equal(t, contactNow, p.a.partition.clientContact)
}

func TestTheNodeThatReachedClientsGoesOnS18(t *testing.T) {
	for _, c := range []struct {
		own, voter clientContact
		yields     bool
	}{
		{own: contactNow, voter: contactNever, yields: false},
		{own: contactNow, voter: contactEarlier, yields: false},
		{own: contactEarlier, voter: contactNever, yields: false},
		{own: contactNever, voter: contactNow, yields: true},
		{own: contactNow, voter: contactNow, yields: true},
		{own: contactNever, voter: contactNever, yields: true},
		{own: contactNow, voter: contactUnreported, yields: true},
	} {
		p := newPeerMonitorPair()
		p.exchangeBeacons(time.Second)
		p.a.hearKernel(p.now.Add(-B))
		p.beaconFromB(flags{serves: true, leads: true, clientContact: c.voter})
		assert.Equal(t, c.yields, p.a.yields(p.now, c.own), "%+v", c)
	}
}

func TestOwnContactInBeaconsS18(t *testing.T) {
	for _, c := range []struct {
		has           clientContact
		able, guarded bool
		reports       clientContact
	}{
		{has: contactNow, able: true, reports: contactNow},
		{has: contactNow},
		{has: contactEarlier, able: true, guarded: true, reports: contactEarlier},
		{has: contactEarlier, able: true},
		{has: contactEarlier, guarded: true},
		{has: contactNever, able: true, guarded: true, reports: contactNever},
		{has: contactNever, able: true},
		{has: contactNever, guarded: true, reports: contactNever},
	} {
		s := twoNodes{couldTakeOver: c.able, guarded: c.guarded}
		s.monitor.partition.clientContact = c.has
		assert.Equal(t, c.reports, s.ownContact(), "%+v", c)
	}
}

func TestClientContactLeavesReleasedFlagBitsAlone(t *testing.T) {
	key := []byte("key")
	for r := range contactNow + 1 {
		m := beacon{claims: true, clientContact: r}.encode(key, "a")
		b, err := decode(m, key, "a")
		assert.NoError(t, err)
		assert.Equal(t, r, b.clientContact)
		testenv.Equal(t, 0b010, m[1]&0b111, "the released flags beside contact %d", r)
	}
}

// When a partition heals, the peer's first beacon names none of this node's, however long ago the last step was.
func TestOneBeaconDoesNotShowThatANodeIsUnheardS17(t *testing.T) {
	p := newPeerMonitorPair()
	p.exchangeBeacons(time.Second)
	p.hearsClients(true, time.Second, nil)
	p.advance(2 * B)
	p.beaconFromB(flags{clientContact: contactNow})
	p.a.updatePartition(p.now, true)
	assert.Equal(t, contactNow, p.a.partition.clientContact)
}
