package nft

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// Without a program that reads the queue, packets are dropped, those in the queue too. The next
// program starts with an empty queue.
func TestQueueProgramDead(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		f := newPlaneFixture(t)
		f.Serve()
		p := f.plane()
		k := f.Keep(p)
		leasedQueue(t, p, nfttest.InState(v6, "take", 5))
		o := f.Observer()
		client := nfttest.ClientOf(v6, ownAll().Hash, 5, 0)
		_, held := k.Send(o, nfttest.UDPTo(client, 80))
		require.NoError(t, k.Stop())
		k.Decide(spec.Pass, held...)
		for _, packet := range []nfttest.Packet{nfttest.UDPTo(client, 80), nfttest.TCPTo80(client, nfttest.SYN)} {
			assert.Zero(t, o.Passed(packet), "a packet passed without a program")
		}
		if shared, _ := o.Counters(); shared != 0 {
			t.Error("what waited has passed")
		}
		k = f.Keep(p)
		if last, _ := p.Queued(); last == 0 {
			t.Fatal("not bound again")
		}
		before := held // of the earlier program; the kernel numbers them anew
		_, held = k.Send(o, nfttest.UDPTo(client, 80))
		k.Decide(spec.Pass, before...)
		if shared, _ := o.Counters(); shared != 0 {
			t.Error("a verdict on another packet let one in")
		}
		if len(held) != 1 || o.Passed(nfttest.UDPTo(nfttest.ClientOf(v6, ownAll().Hash, 5, 1), 80)) != 0 {
			t.Fatal("not held again")
		}
		k.Decide(spec.Pass, held...)
		if shared, _ := o.Counters(); shared != 1 {
			t.Errorf("%d packets passed, want 1", shared)
		}
	})
}

// Queued tells which packets are still to be read. With a new program it starts anew.
func TestQueued(t *testing.T) {
	t.Parallel()
	f := newPlaneFixture(t)
	f.Serve()
	p := f.plane()
	if last, taken := p.Queued(); last != 0 || taken != 0 {
		t.Fatalf("%x, %x without a program", last, taken)
	}
	leasedQueue(t, p, nfttest.InState(false, "take", 5))
	pause := make(chan struct{})
	k := f.KeepWith(p, pause)
	o := f.Observer()
	begin, taken := p.Queued()
	if begin != taken {
		t.Fatalf("%x, %x before anything came", begin, taken)
	}
	o.Passed(nfttest.UDPTo(nfttest.ClientOf(false, ownAll().Hash, 5, 0), 80))
	nfttest.Eventually(t, "a packet queued", func() bool {
		last, taken := p.Queued()
		return last == begin+1 && taken == begin
	})
	close(pause)
	held := k.Wait(1)
	if held[0].ID != begin+1 {
		t.Errorf("taken was %x, want %x", held[0].ID, begin+1)
	}
	nfttest.Eventually(t, "it read", func() bool {
		last, taken := p.Queued()
		return last == begin+1 && taken == last
	})
	require.NoError(t, k.Stop())
	f.Keep(p)
	if last, taken := p.Queued(); last != taken || last <= begin+1 {
		t.Errorf("%x, %x with a new program", last, taken)
	}
}
