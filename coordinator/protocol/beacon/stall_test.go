package beacon

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/nft/spec"
)

func TestAStallCountsOnlyWhileThisNodeSendsG3(t *testing.T) {
	pace, now := PaceOf(0), time.Now()
	c := contact{stalls: map[string]stall{}}
	sendFor := func(d time.Duration) {
		c.noteSent(now, pace)
		for range d / pace.Interval {
			now = now.Add(pace.Interval)
			c.noteSent(now, pace)
		}
	}
	assertStalls := func(when string, own, peers time.Duration) {
		t.Helper()
		gotOwn, gotPeers := c.ownStall(now, pace), c.stallOf(now, "b", pace)
		if gotOwn != own || gotPeers != peers {
			t.Errorf("%s: its own lasts %v and the peer's %v, want %v and %v", when, gotOwn, gotPeers, own, peers)
		}
	}
	sendFor(3 * time.Second)
	assertStalls("nobody is heard", 3*time.Second, 0)
	c.hear(now, Beacon{Process: uint64(now.UnixNano()), Server: "b", stalled: time.Second})
	assertStalls("the peer is deaf", 0, time.Second)
	c.hear(now, Beacon{Process: uint64(now.UnixNano()), Number: 1, Server: "b", stalled: time.Minute})
	assertStalls("it had nothing to hear", 0, 3*time.Second)
	sendFor(2 * time.Second)
	assertStalls("its word is old", 2*time.Second, 0)
	now = now.Add(time.Minute)
	c.hear(now, Beacon{Process: uint64(now.UnixNano()), Server: "b", stalled: time.Minute})
	assertStalls("this agent stood still", 0, 0)
	sendFor(pace.Interval)
	assertStalls("it goes on", 0, pace.Interval)
	c.hear(now, Beacon{Process: uint64(now.UnixNano()), Server: "b"})
	assertStalls("the peer hears again", 0, 0)
}

func TestStallFieldIsEncodedAfterReleasedBytesG3(t *testing.T) {
	key := []byte("key")
	for _, promises := range []string{"", "some"} {
		b := Beacon{Process: 1, Server: "a", promises: promises}
		older := b.encode(key, nil)
		b.stalled = 7 * time.Second
		message := b.encode(key, nil)
		assert.Equal(t, string(older), string(message[:len(older)]), "%x does not begin with %x", message, older)
		got, _ := decode(append(message, 0, 0), key)
		assert.Equal(t, b.stalled, got.stalled, "%+v", b)
		assert.Equal(t, promises, got.promises, "%+v", b)
		message[len(message)-signatureSize-1] ^= 1
		for length := len(older); length <= len(message); length++ {
			got, ok := decode(message[:length], key)
			assert.True(t, ok, "%d bytes of a changed beacon", length)
			assert.Zero(t, got.stalled, "%d bytes of a changed beacon", length)
		}
	}
}

// closedNetwork has no interface to send on.
type closedNetwork struct{ Network }

func (closedNetwork) SendBeacon([]spec.Address, []byte) error { return spec.NoInterface("eth1") }

func TestTheTimeWithoutASocketIsNoStallG3(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := busOf("a", 1)
		m.cfg.Network = closedNetwork{}
		for range 10 {
			_ = m.SendTest(spec.Address{})
			time.Sleep(m.pace.Interval)
		}
		if b := m.next(netip.Addr{}, Path{}); b.stalled > 0 {
			t.Errorf("the first beacon tells of %v", b.stalled)
		}
	})
}
