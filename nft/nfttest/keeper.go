package nfttest

import (
	"context"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/hashmode"
	"earshot/nft/spec"
)

// A QueueReader gives out queued packets, as nft.Plane does.
type QueueReader interface {
	ReadQueue(ctx context.Context, ready func(), take func([]spec.QueuedPacket)) error
	Decide([]spec.Decision) error
	Queued() (last, taken spec.PacketID)
}

// A Keeper reads the queue and keeps the packets.
type Keeper struct {
	Stop func() error // ends the reading

	t      testing.TB
	reader QueueReader
	pause  chan struct{} // if set, nothing is taken before it is closed
	mu     sync.Mutex
	queued []spec.QueuedPacket
}

// Keep reads the queue for the length of the test.
func (w *Testbed) Keep(r QueueReader) *Keeper {
	w.T.Helper()
	return w.KeepWith(r, nil)
}

// KeepWith takes nothing before pause is closed.
func (w *Testbed) KeepWith(r QueueReader, pause chan struct{}) *Keeper {
	w.T.Helper()
	k := &Keeper{t: w.T, reader: r, pause: pause}
	ctx, cancel := context.WithCancel(context.Background())
	ready, ended := make(chan struct{}), make(chan error, 1)
	go func() { ended <- r.ReadQueue(ctx, func() { close(ready) }, k.take) }()
	k.Stop = sync.OnceValue(func() error { cancel(); return <-ended })
	select {
	case <-ready:
	case err := <-ended:
		w.T.Fatal(err)
	}
	w.T.Cleanup(func() { require.NoError(w.T, k.Stop()) })
	return k
}

func (k *Keeper) take(packets []spec.QueuedPacket) {
	if k.pause != nil {
		<-k.pause
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.queued = append(k.queued, packets...)
}

// Wait returns the first n packets that are queued, and forgets them.
func (k *Keeper) Wait(n int) []spec.QueuedPacket {
	k.t.Helper()
	var got []spec.QueuedPacket
	Eventually(k.t, "queued packets", func() bool {
		k.mu.Lock()
		defer k.mu.Unlock()
		if len(k.queued) < n {
			return false
		}
		got, k.queued = k.queued[:n:n], k.queued[n:]
		return true
	})
	return got
}

// Decide gives a verdict on packets.
func (k *Keeper) Decide(v spec.Verdict, packets ...spec.QueuedPacket) {
	k.t.Helper()
	var decisions []spec.Decision
	for _, p := range packets {
		decisions = append(decisions, spec.Decision{ID: p.ID, Verdict: v})
	}
	require.NoError(k.t, k.reader.Decide(decisions))
}

// Send sends a packet and says whether the kernel lets it pass, drops it or holds it for a verdict.
func (k *Keeper) Send(o *Observer, p Packet) (outcome string, queued []spec.QueuedPacket) {
	k.t.Helper()
	before := k.last()
	if n := o.Passed(p); n == 1 {
		return "pass", nil
	} else if n != 0 {
		k.t.Fatalf("one packet passed %d times", n)
	}
	// A packet that is queued went there before the marker of Passed was counted.
	if k.last() == before {
		return "drop", nil
	}
	return "hold", k.Wait(1)
}

// last returns the last packet that was queued, once all have been taken.
func (k *Keeper) last() (last spec.PacketID) {
	k.t.Helper()
	Eventually(k.t, "the queue read", func() bool {
		var taken spec.PacketID
		last, taken = k.reader.Queued()
		if last == 0 {
			k.t.Fatal("nobody reads the queue")
		}
		return last == taken
	})
	return last
}

// WithQueue is a ruleset of services whose rules queue packets.
func WithQueue(index uint64, services ...spec.Service) spec.Ruleset {
	return spec.Ruleset{Index: index, QueuePackets: true, Services: services}
}

// InState is Web with one bucket in a state: own, inherit, drain, take, or none of these.
func InState(v6 bool, state string, b hashmode.Bucket) spec.Service {
	one, none := hashmode.NewSet(b), hashmode.Set{}
	s := Web(v6, none, none, none)
	switch state {
	case "own":
		s.Own = one
	case "inherit":
		s.TakenOver = one
	case "drain":
		s.Draining = one
	case "take":
		s.TakingOver = one
	}
	return s
}
