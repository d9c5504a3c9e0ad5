package handoff

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/protocol"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// Just after a death, a living node ends its drain while a datagram of the bucket is queued. The
// dead node had no role in the bucket and cannot have answered, so the datagram is accepted.
func TestADeathCostsNothingWhereTheDeadNodeHadNoRole(t *testing.T) {
	for name, before := range map[string]func(q *queueFixture){
		"another node's bucket": func(q *queueFixture) {
			q.seen(func() { q.Die("c") })
		},
		"a bucket that has moved since": func(q *queueFixture) {
			q.seen(func() { q.Pin("0", "c"); q.Pin("0", "b") })
			q.seen(func() { q.Die("c") })
			q.seen(func() { q.Pin("0", "a"); q.Pin("0", "b") })
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q := newQueueFixture(t)
				q.seen(func() { q.Join("c", 1) })
				before(q)
				q.seen(func() {
					q.Must(cluster.Command{EndDrain: &cluster.EndDrain{Node: "a", Service: "web", Buckets: "0", Seen: 1000}})
				})
				q.packet(1, "192.0.2.1:1")
				assert.Equal(t, spec.Pass, q.after(queueRetry, 1), "verdict")
			})
		})
	}
}

// ownerAfterTwo is the packet queue of b, whose bucket comes from c, and before from a, and
// which knows what is released.
func ownerAfterTwo(t *testing.T, know protocol.ProgressOfAll) *queueFixture {
	h := coordtest.NewHistory(t)
	for _, n := range []string{"a", "b", "c"} {
		h.Join(n, 1)
	}
	h.Define("web", 1)
	for _, n := range []string{"a", "c", "b"} {
		h.Pin("0", n)
	}
	q := newQueueFixtureFrom(t, h)
	q.Board.Learn(know)
	q.seen(func() {})
	return q
}

// ends has a node end its drain of bucket 0.
func (q *queueFixture) ends(node string) {
	q.Must(cluster.Command{EndDrain: &cluster.EndDrain{Node: node, Service: "web", Buckets: "0", Seen: 1000}})
}

// Two nodes drain b's bucket. When the first drain ends, its flows are nobody's, and b has to ask
// about them again. After the last one there is nobody to ask.
func TestFlowsOfADrainThatHasEndedAreAskedAboutAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := ownerAfterTwo(t, coordtest.Released("a", 1000, "c", 1000))
		for _, step := range []struct {
			name string
			do   func()
			want int
		}{
			{name: "another service", do: func() { q.Define("mail", 1) }, want: 0},
			{name: "a's end", do: func() { q.ends("a") }, want: 1},
			{name: "nothing more", do: func() { q.Join("d", 1) }, want: 1},
			{name: "c's end", do: func() { q.ends("c") }, want: 1},
		} {
			if q.seen(step.do); q.kernel.PeerFlowsForgotten != step.want {
				t.Fatalf("after %s: asked again %d times, want %d", step.name, q.kernel.PeerFlowsForgotten, step.want)
			}
		}
	})
}

// Node b remembers which flows are a's, and may soon own the bucket again.
func TestADrainThatEndsWhileAnotherNodeOwnsTheBucketIsNoticed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := ownerAfterTwo(t, coordtest.Released("a", 1000, "c", 1000))
		q.seen(func() {
			q.Join("d", 1)
			q.Pin("0", "d")
		})
		require.Zero(t, q.kernel.PeerFlowsForgotten, "asked again when the bucket moved")
		if q.seen(func() { q.ends("a") }); q.kernel.PeerFlowsForgotten != 1 {
			t.Fatalf("asked again %d times after a's end", q.kernel.PeerFlowsForgotten)
		}
	})
}

// Node a says that it has a flow, and ends its drain before b gets the answer.
func TestTheAnswerOfADrainThatHasEndedIsNotRemembered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := ownerAfterTwo(t, coordtest.Released("a", 1000, "c", 1000))
		q.theirs[flowOf(spec.UDP, "192.0.2.1:1")] = true
		q.packet(1, "192.0.2.1:1")
		if v := q.after(queueRetry, 1); v != spec.PeerOwns {
			t.Fatalf("verdict %d while a drains", v)
		}
		q.asking = func() {
			q.asking = nil
			q.store.Change(func() {
				q.ends("a")
			})
		}
		q.packet(2, "192.0.2.1:1")
		if v := q.after(queueRetry, 2); v != spec.Drop {
			t.Errorf("verdict %d about what a may have answered", v)
		}
	})
}

// Node c dies before it has released the bucket. Node a drains it, too, but does not know what c
// answered. Later packets are a's or new.
func TestAPacketThatADeadOwnerMayHaveAnsweredIsNotAskedAbout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := ownerAfterTwo(t, coordtest.Released("a", 1000))
		q.packet(1, "192.0.2.1:1")
		if v := q.after(queueRetry, 1); v != -1 {
			t.Fatalf("verdict %d before c's release", v)
		}
		q.kernel.SetQueued(2)
		q.seen(func() { q.Die("c") })
		if v := q.after(2*queueRetry, 1); v != spec.Drop {
			t.Errorf("verdict %d about a packet that the dead node may have answered", v)
		}
		q.packet(2, "192.0.2.1:1")
		if v := q.after(queueRetry, 2); v != spec.Drop {
			t.Errorf("verdict %d about another, that was read from the queue late", v)
		}
		q.packet(3, "192.0.2.1:1")
		if v := q.after(queueRetry, 3); v != spec.Pass {
			t.Errorf("verdict %d about a new one", v)
		}
	})
}

// Node c may have answered a packet that is queued at b. While b asks, c dies and comes back, or its
// answer came from before its death. It has forgotten its flows, so its answer says nothing.
func TestANodeThatIsBackHasForgottenWhatItAnswered(t *testing.T) {
	back := func(q *queueFixture) {
		q.Die("c")
		q.Must(cluster.Command{NodeBack: &cluster.NodeBack{Node: "c", Term: q.Term}})
	}
	for name, meanwhile := range map[string]func(q *queueFixture){
		"back": back,
		"back, and the bucket goes there and returns": func(q *queueFixture) {
			back(q)
			q.Pin("0", "c")
			q.Pin("0", "b")
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q := ownerAfterTwo(t, coordtest.Released("a", 1000, "c", 1000))
				q.asking = func() {
					q.asking = nil
					q.kernel.SetQueued(1)
					q.store.Change(func() { meanwhile(q) })
				}
				q.packet(1, "192.0.2.1:1")
				if v := q.after(2*queueRetry, 1); v != spec.Drop {
					t.Errorf("verdict %d about a packet that c may have answered", v)
				}
				q.packet(2, "192.0.2.1:1")
				if v := q.after(2*queueRetry, 2); v != spec.Pass {
					t.Errorf("verdict %d about a new one", v)
				}
			})
		})
	}
}
