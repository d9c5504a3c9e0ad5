package handoff

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"earshot/coordinator/coordtest"
	"earshot/hashmode"
	"earshot/nft/spec"
)

// Bucket 0 comes from a, which is unreachable, and bucket 1 from c, which answers at once.
func TestANodeThatDoesNotAnswerDelaysOnlyItsOwnPackets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := coordtest.NewHistory(t)
		for _, n := range []string{"a", "b", "c"} {
			h.Join(n, 1)
		}
		h.Define("web", 2)
		h.Pin("0", "a")
		h.Pin("1", "c")
		h.Pin("0-1", "b")
		q := newQueueFixtureFrom(t, h)
		q.deps.hasFlows = func(node string, flows []spec.Flow) ([]bool, error) {
			if node == "a" {
				time.Sleep(queueLimit / 4)
				return nil, errors.New("nobody there")
			}
			return make([]bool, len(flows)), nil
		}
		q.Board.Learn(coordtest.Released("a", 1000, "c", 1000))
		held := func(id spec.PacketID, b hashmode.Bucket) {
			q.take([]spec.QueuedPacket{{ID: id, Service: "web", Bucket: b, Flow: flowOf(spec.UDP, "192.0.2.1:1")}})
		}
		for i := range spec.PacketID(50) {
			held(2*i+1, 0)
			held(2*i+2, 1)
			if v := q.after(time.Millisecond, 2*i+2); v != spec.Pass {
				t.Fatalf("packet %d, of nobody: verdict %d", 2*i+2, v)
			}
			if v := q.after(4*time.Millisecond, 2*i+1); v != -1 {
				t.Fatalf("packet %d, perhaps of a: verdict %d", 2*i+1, v)
			}
		}
		v := q.after(2*queueLimit, 99)
		q.packetQueue.mu.Lock()
		defer q.packetQueue.mu.Unlock()
		if v != spec.Drop || len(q.inFlight) > 0 {
			t.Errorf("at last: verdict %d, %d kinds of inquiries open", v, len(q.inFlight))
		}
	})
}

// However many packets come, few requests are open at a time, and no packet waits longer than two
// answers take.
func TestPacketsThatComeMeanwhileAreAskedAboutTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const answer, every, limit = 10 * time.Millisecond, time.Millisecond, 22
		q := newQueueFixture(t)
		var open, most, calls atomic.Int64
		q.deps.hasFlows = func(_ string, flows []spec.Flow) ([]bool, error) {
			calls.Add(1)
			most.Store(max(most.Load(), open.Add(1)))
			defer open.Add(-1)
			time.Sleep(answer)
			return make([]bool, len(flows)), nil
		}
		q.Board.Learn(coordtest.Released("a", 1000))
		for i := spec.PacketID(1); i <= 500; i++ {
			q.take([]spec.QueuedPacket{{ID: i, Service: "web", Flow: flowOf(spec.UDP, fmt.Sprintf("192.0.2.1:%d", i))}})
			if v := q.after(every, max(i, limit)-limit+1); i > limit && v != spec.Pass {
				t.Fatalf("packet %d has waited for %v: verdict %d", i-limit+1, limit*every, v)
			}
		}
		time.Sleep(limit * every)
		if most.Load() > askInParallel || calls.Load() > 150 {
			t.Errorf("%d questions were asked about 500 packets, %d at a time", calls.Load(), most.Load())
		}
	})
}
