package handoff

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/protocol"
	"earshot/hashmode"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

func flowOf(protocol spec.Protocol, client string) spec.Flow {
	return spec.Flow{Protocol: protocol, Client: netip.MustParseAddrPort(client), Server: netip.MustParseAddrPort("192.0.2.20:80")}
}

func TestStepsOfAQueuedPacket(t *testing.T) {
	udp, tcp := flowOf(spec.UDP, "192.0.2.1:1"), flowOf(spec.TCP, "192.0.2.1:1")
	here := openBuckets{open: map[string]hashmode.Set{"web": hashmode.NewSet(0)}}
	fromA := cluster.Slot{Owner: "b", MovedAt: 5, FormerOwners: []string{"a"}}
	fromAC := cluster.Slot{Owner: "b", MovedAt: 5, FormerOwners: []string{"a", "c"}}
	movedOn := cluster.Slot{Owner: "c", MovedAt: 9, FormerOwners: []string{"a", "b"}}
	datagram := spec.QueuedPacket{Flow: udp}
	syn := spec.QueuedPacket{Flow: tcp, Opens: true}
	for name, tc := range map[string]struct {
		slot     cluster.Slot
		progress protocol.ProgressOfAll
		opened   openBuckets
		packet   spec.QueuedPacket
		want     step
		asks     []string
	}{
		"released":                               {slot: fromA, progress: coordtest.Released("a", 5), packet: datagram, want: stepAsk, asks: []string{"a"}},
		"not released":                           {slot: fromA, progress: coordtest.Released("a", 4), packet: datagram, want: stepWait},
		"one of two released":                    {slot: fromAC, progress: coordtest.Released("a", 6), packet: datagram, want: stepWait},
		"two released":                           {slot: fromAC, progress: coordtest.Released("a", 6, "c", 5), packet: datagram, want: stepAsk, asks: []string{"a", "c"}},
		"a SYN":                                  {slot: fromA, progress: coordtest.Released("a", 5), packet: syn, want: stepAsk, asks: []string{"a"}},
		"a segment in the middle":                {slot: fromA, progress: coordtest.Released("a", 5), packet: spec.QueuedPacket{Flow: tcp}, want: stepDrop},
		"the former owner is dead":               {slot: cluster.Slot{Owner: "b", MovedAt: 5}, packet: datagram, want: stepPass},
		"a SYN, and nobody to ask any more":      {slot: cluster.Slot{Owner: "b", MovedAt: 5}, packet: syn, want: stepDrop},
		"moved on":                               {slot: movedOn, progress: coordtest.Released("a", 9), packet: datagram, want: stepKnown},
		"moved on, and the new owner is to come": {slot: movedOn, opened: here, packet: datagram, want: stepAsk, asks: []string{"a", "c"}},
		"of no service":                          {slot: cluster.Slot{Owner: "b"}, packet: spec.QueuedPacket{Service: "mail", Flow: udp}, want: stepDrop},
		"of no bucket":                           {slot: cluster.Slot{Owner: "b"}, packet: spec.QueuedPacket{Bucket: 1, Flow: udp}, want: stepDrop},
	} {
		st := cluster.NewState()
		st.Services["web"] = cluster.Service{Map: coordtest.MapOf(tc.slot)}
		if tc.packet.Service == "" {
			tc.packet.Service = "web"
		}
		got, whom := stepFor(st, "b", tc.progress, tc.opened, tc.packet)
		if got != tc.want || !slices.Equal(whom, tc.asks) {
			t.Errorf("%s: %d, asking %q; want %d, %q", name, got, whom, tc.want, tc.asks)
		}
	}
}

// While a service gets another hash, the buckets that were open under the old one say nothing about those
// of the same number.
func TestAPacketWaitsWhileTheHashChanges(t *testing.T) {
	p := spec.QueuedPacket{Service: "web", Flow: flowOf(spec.TCP, "192.0.2.1:1"), Opens: true}
	opened := openBuckets{index: 7, open: bucketSets{"web": hashmode.NewSet(0)}}
	for _, owner := range []string{"b", "c"} {
		st := cluster.NewState()
		slot := cluster.Slot{Owner: owner, MovedAt: 8, FormerOwners: []string{"a", "b", "c"}}
		for remapped, want := range map[uint64]step{7: stepAsk, 8: stepWait} {
			st.Services["web"] = cluster.Service{Map: coordtest.MapOf(slot), Remapped: remapped}
			if got, _ := stepFor(st, "b", nil, opened, p); got != want {
				t.Errorf("bucket of %s, other hash since %d: step %d, want %d", owner, remapped, got, want)
			}
		}
	}
}

// queueFixture is the packet queue of node b, whose bucket 0 of web comes from a.
type queueFixture struct {
	*packetQueue
	*coordtest.History
	applier *applier
	kernel  *coordtest.ModelKernel
	store   *coordtest.Store
	deps    *fakeDeps

	mu     sync.Mutex
	theirs map[spec.Flow]bool
	err    error
	asking func() // called with each question
	asked  int
}

func newQueueFixture(t *testing.T) *queueFixture {
	h := coordtest.NewHistory(t)
	h.Join("a", 1)
	h.Join("b", 1)
	h.Define("web", 1)
	h.Pin("0", "a")
	h.Pin("0", "b")
	return newQueueFixtureFrom(t, h)
}

// newQueueFixtureFrom returns the packet queue of node b.
func newQueueFixtureFrom(t *testing.T, h *coordtest.History) *queueFixture {
	q := &queueFixture{History: h, kernel: &coordtest.ModelKernel{}, deps: &fakeDeps{}, theirs: map[spec.Flow]bool{}}
	q.deps.hasFlows = func(_ string, flows []spec.Flow) ([]bool, error) {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.asked++
		if q.asking != nil {
			q.asking()
		}
		var mine []bool
		for _, f := range flows {
			mine = append(mine, q.theirs[f])
		}
		return mine, q.err
	}
	n := newNode("b", protocol.Timing{}, h, q.kernel, q.deps)
	q.packetQueue, q.store = n.queue, n.shared.Store.(*coordtest.Store)
	q.applier = n.applier
	q.published.Store(&openBuckets{index: h.State.Index})
	ctx, cancel := context.WithCancel(t.Context())
	t.Cleanup(cancel)
	go func() { _ = q.run(ctx) }()
	synctest.Wait()
	return q
}

// The news of a release ends the wait of a packet. It does not wait for the next look.
func TestAReleaseWakesTheQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueueFixture(t)
		go func() { _ = q.applier.run(t.Context(), func() {}) }()
		synctest.Wait()
		q.take([]spec.QueuedPacket{{ID: 1, Service: "web", Flow: flowOf(spec.TCP, "192.0.2.1:1"), Opens: true}})
		if got := q.after(queueRetry/4, 1); got != -1 {
			t.Fatalf("verdict %d before the release", got)
		}
		q.Board.Learn(coordtest.Released("a", int(q.State.Index)))
		if got := q.after(time.Millisecond, 1); got != spec.Pass {
			t.Errorf("verdict %d after the release", got)
		}
	})
}

// seen has something happen to the state, and the queue look at it.
func (q *queueFixture) seen(happens func()) {
	q.store.Change(happens)
	synctest.Wait()
}

// after returns the verdict about a packet d later; -1 for none.
func (q *queueFixture) after(d time.Duration, id spec.PacketID) spec.Verdict {
	time.Sleep(d)
	q.kernel.Mu.Lock()
	defer q.kernel.Mu.Unlock()
	if v, ok := q.kernel.Verdicts[id]; ok {
		return v
	}
	return -1
}

func (q *queueFixture) packet(id spec.PacketID, client string) {
	q.take([]spec.QueuedPacket{{ID: id, Service: "web", Flow: flowOf(spec.UDP, client)}})
}

func TestAHeldPacketWaitsForTheReleaseAndTheAnswerP24(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueueFixture(t)
		q.theirs[flowOf(spec.UDP, "192.0.2.1:1")] = true
		q.packet(1, "192.0.2.1:1")
		q.packet(2, "192.0.2.2:1")
		if v := q.after(100*time.Millisecond, 1); v != -1 || q.asked > 0 {
			t.Fatalf("verdict %d and %d questions before the release", v, q.asked)
		}
		q.Board.Learn(coordtest.Released("a", 1000))
		if v := q.after(2*queueRetry, 1); v != spec.PeerOwns {
			t.Errorf("verdict %d about the former owner's flow", v)
		}
		if v := q.after(0, 2); v != spec.Pass {
			t.Errorf("verdict %d about a flow of nobody", v)
		}
	})
}

// An agent that has restarted replays its log, while the kernel queues by a newer map. In the old state, the bucket has
// no former owner that could have the flow.
func TestAPacketWaitsUntilTheLogHasTheKernelsMapP11(t *testing.T) {
	for name, kernel := range map[string]*openBuckets{"before the first map": nil, "a state from before the map": {index: 1000}} {
		synctest.Test(t, func(t *testing.T) {
			h := coordtest.NewHistory(t)
			h.Join("a", 1)
			h.Join("b", 1)
			h.Define("web", 1)
			h.Pin("0", "b")
			h.Must(cluster.Command{EndDrain: &cluster.EndDrain{Node: "a", Service: "web", Buckets: "0", Seen: 1000}})
			q := newQueueFixtureFrom(t, h)
			q.published.Store(kernel)
			q.theirs[flowOf(spec.UDP, "192.0.2.1:1")] = true
			q.packet(1, "192.0.2.1:1")
			if v := q.after(queueRetry, 1); v != -1 {
				t.Fatalf("%s: verdict %d by an old state", name, v)
			}
			q.seen(func() {
				q.Pin("0", "a")
				q.Pin("0", "b")
			})
			q.Board.Learn(coordtest.Released("a", 1000))
			q.published.Store(&openBuckets{index: q.State.Index})
			if v := q.after(2*queueRetry, 1); v != spec.PeerOwns {
				t.Errorf("%s: verdict %d about the former owner's flow", name, v)
			}
		})
	}
}

func TestUnansweredFlowQueryDropsOnlyItsPacket(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueueFixture(t)
		q.Board.Learn(coordtest.Released("a", 1000))
		q.err = errors.New("nobody there")
		q.packet(1, "192.0.2.1:1")
		v := q.after(queueLimit/2, 1)
		q.mu.Lock()
		asked := q.asked
		q.mu.Unlock()
		if v != -1 || asked < 5 {
			t.Fatalf("verdict %d after %d questions without an answer", v, asked)
		}
		if v := q.after(queueLimit, 1); v != spec.Drop {
			t.Fatalf("verdict %d at last", v)
		}
		q.mu.Lock()
		q.err = nil
		q.mu.Unlock()
		q.packet(2, "192.0.2.1:1")
		if v := q.after(queueRetry, 2); v != spec.Pass {
			t.Fatalf("verdict %d when answers come again", v)
		}
	})
}

// A server's packet stays in the buffer of its socket while it is queued. So it waits for an
// answer, but for no release, and for no node that does not answer.
func TestAPacketOfAServerDoesNotWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueueFixture(t)
		send := func(id spec.PacketID) spec.Verdict {
			q.take([]spec.QueuedPacket{{ID: id, Service: "web", Flow: flowOf(spec.UDP, "192.0.2.1:1"), Leaves: true}})
			synctest.Wait()
			return q.after(0, id)
		}
		if v := send(1); v != spec.Drop {
			t.Errorf("verdict %d before the release", v)
		}
		q.Board.Learn(coordtest.Released("a", 1000))
		if v := send(2); v != spec.Pass {
			t.Errorf("verdict %d about a flow of nobody", v)
		}
		q.err = errors.New("nobody there")
		if v := send(3); v != spec.Drop {
			t.Errorf("verdict %d without an answer", v)
		}
	})
}

// During the question, the bucket moves away and comes back. Another node may have the flow now.
func TestAnAnswerFromBeforeAMoveDoesNotCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueueFixture(t)
		q.Join("c", 1)
		q.Board.Learn(coordtest.Released("a", 1000))
		q.asking = func() {
			q.asking = nil
			q.store.Change(func() {
				q.Pin("0", "c")
				q.Pin("0", "b")
			})
		}
		q.packet(1, "192.0.2.1:1")
		if v := q.after(100*time.Millisecond, 1); v != -1 {
			t.Fatalf("verdict %d though c has not released", v)
		}
		q.Board.Learn(coordtest.Released("c", 1000))
		if v := q.after(2*queueRetry, 1); v != spec.Pass {
			t.Fatalf("verdict %d after c's answer", v)
		}
	})
}

func TestADeadNodesFlowsAreAskedAboutAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueueFixture(t)
		q.seen(func() {})
		require.Zero(t, q.kernel.PeerFlowsForgotten, "asked again though all live")
		q.seen(func() { q.Die("a") })
		q.seen(func() {})
		require.Equal(t, 1, q.kernel.PeerFlowsForgotten, "how often it has asked again")
	})
}

// A datagram that still waits when the drain ends is lost only if the former owner may have answered it.
func TestAPacketThatOutlastsTheDrainIsAskedAboutLate(t *testing.T) {
	for uncut, want := range map[bool]spec.Verdict{true: spec.Pass, false: spec.Drop} {
		synctest.Test(t, func(t *testing.T) {
			q := newQueueFixture(t)
			q.deps.uncut = uncut
			q.packet(1, "192.0.2.1:1")
			if v := q.after(queueRetry, 1); v != -1 {
				t.Fatalf("verdict %d before the release", v)
			}
			q.seen(func() {
				q.Must(cluster.Command{EndDrain: &cluster.EndDrain{Node: "a", Service: "web", Buckets: "0", Seen: 1000}})
			})
			if v := q.after(queueRetry, 1); v != want {
				t.Errorf("uncut %v: verdict %d, want %d", uncut, v, want)
			}
		})
	}
}

// A packet that was queued while the former owner lived may be a SYN that it has answered. A second
// answer would break the connection (I1). Later packets are new.
func TestAPacketThatADeadNodeMayHaveAnsweredIsDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueueFixture(t)
		q.packet(1, "192.0.2.1:1")
		if v := q.after(queueRetry, 1); v != -1 {
			t.Fatalf("verdict %d before the release", v)
		}
		q.store.Change(func() { q.Die("a") })
		if v := q.after(2*queueRetry, 1); v != spec.Drop {
			t.Errorf("verdict %d about a packet that the dead node may have answered", v)
		}
		q.packet(2, "192.0.2.1:1") // queued before, but read late
		if v := q.after(queueRetry, 2); v != spec.Drop {
			t.Errorf("verdict %d about one that was told of late", v)
		}
		time.Sleep(spec.VerdictTimeout)
		q.packet(3, "192.0.2.1:1")
		if v := q.after(queueRetry, 3); v != spec.Pass {
			t.Errorf("verdict %d about a new one", v)
		}
	})
}

// A SYN that the former owner has answered may still be on its way into this node's kernel.
func TestAReleasedBucketIsAskedAboutForALease(t *testing.T) {
	h := coordtest.NewHistory(t)
	h.Join("a", 1)
	h.Join("b", 1)
	h.Define("web", 2)
	h.Pin("0-1", "a")
	h.Pin("0", "b")
	s := newBuckets{time: time.Second}
	now := time.Now()
	shares := func(l protocol.ProgressOfAll, o openBuckets, now time.Time) (take, inherit string) {
		fresh := s.look(h.State, "b", l, o, now)
		v := desired(h.State, "b", localFacts{progress: l, opened: o, fresh: fresh}).Services[0]
		return v.TakingOver.String(), v.TakenOver.String()
	}
	for _, tc := range []struct {
		name          string
		progress      protocol.ProgressOfAll
		opened        openBuckets
		at            time.Duration
		take, inherit string
	}{
		{name: "not released", take: "0"},
		{name: "released just now", progress: coordtest.Released("a", 1000), at: 5 * time.Second, take: "0"},
		{name: "a moment later", progress: coordtest.Released("a", 1000), at: 5900 * time.Millisecond, take: "0"},
		{name: "a lease later", progress: coordtest.Released("a", 1000), at: 6 * time.Second, inherit: "0"},
	} {
		if take, inherit := shares(tc.progress, tc.opened, now.Add(tc.at)); take != tc.take || inherit != tc.inherit {
			t.Errorf("%s: take %q, inherit %q", tc.name, take, inherit)
		}
	}
	s = newBuckets{time: time.Second}
	o := openBuckets{index: h.State.Index, open: map[string]hashmode.Set{"web": hashmode.NewSet(0)}}
	if take, inherit := shares(coordtest.Released("a", 1000), o, now); take != "" || inherit != "0" {
		t.Errorf("what the kernel lets through already: take %q, inherit %q", take, inherit)
	}
	h.Must(cluster.Command{Join: &cluster.Join{Name: "c", ServerID: "id-c", Listen: "c:7440", Weight: 1, NoQueue: true}})
	if take, inherit := shares(coordtest.Released("a", 1000), openBuckets{}, now); take != "" || inherit != "0" {
		t.Errorf("with a node that cannot hold: take %q, inherit %q", take, inherit)
	}
}
