package handoff

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/coordtest"
	"earshot/hashmode"
	"earshot/internal/devtools/testenv"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

const noVerdict spec.Verdict = -1

// withQueue runs a subtest with a fake clock, and a datagram for bucket 0 that has just come.
func withQueue(t *testing.T, name string, test func(*testing.T, *queueFixture, *queuedPacket)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			p := spec.QueuedPacket{ID: 1, Service: "web", Flow: flowOf(spec.UDP, "192.0.2.1:1")}
			test(t, newQueueFixture(t), &queuedPacket{QueuedPacket: p, came: time.Now()})
		})
	})
}

// lookAt returns the verdict after one look at a packet.
func (q *queueFixture) lookAt(t *testing.T, p *queuedPacket) spec.Verdict {
	q.waiting = []queuedPacket{*p}
	q.look(t.Context())
	synctest.Wait()
	return q.after(0, p.ID)
}

func (q *queueFixture) endDrain() {
	q.Must(cluster.Command{EndDrain: &cluster.EndDrain{Node: "a", Service: "web", Buckets: "0", Seen: 1000}})
}

// runningLease always has a second left.
type runningLease struct{ *fakeDeps }

func (runningLease) Left(time.Time) time.Duration { return time.Second }

// Node a has the flow, so PeerOwns shows that the guard has left the packet to the usual steps.
func TestVerdictsOnGuardS17(t *testing.T) {
	type change func(*queueFixture, *queuedPacket)
	lifted := func(ago time.Duration) change {
		return func(q *queueFixture, _ *queuedPacket) { q.guard.applied, q.guard.lifted = false, time.Now().Add(-ago) }
	}
	for name, c := range map[string]struct {
		change change
		want   spec.Verdict
	}{
		"the nodes are apart":    {func(*queueFixture, *queuedPacket) {}, noVerdict},
		"it has waited too long": {func(*queueFixture, *queuedPacket) { time.Sleep(2 * queueLimit) }, spec.Drop},
		"no lease":               {func(q *queueFixture, _ *queuedPacket) { q.Lease, q.guard.passes = q.deps, true }, spec.Drop},
		"clients may pass":       {func(q *queueFixture, _ *queuedPacket) { q.guard.passes = true }, spec.Pass},
		"a server sends it":      {func(_ *queueFixture, p *queuedPacket) { p.Leaves = true }, spec.Pass},
		"the peer is back":       {func(q *queueFixture, _ *queuedPacket) { q.guard.apart = false }, spec.Drop},
		"the guard is ending":    {func(q *queueFixture, _ *queuedPacket) { q.guard.on, q.guard.apart = false, false }, noVerdict},
		"it has just ended":      {lifted(0), spec.Pass},
		"it ended long ago":      {lifted(time.Second), spec.PeerOwns},
		"a bucket that moves":    {func(q *queueFixture, _ *queuedPacket) { q.guard.own = nil }, spec.PeerOwns},
		"queued during a move":   {func(_ *queueFixture, p *queuedPacket) { p.others = []string{"a"} }, spec.PeerOwns},
	} {
		withQueue(t, name, func(t *testing.T, q *queueFixture, p *queuedPacket) {
			q.Board.Learn(coordtest.Released("a", 1000))
			q.theirs[p.Flow] = true
			q.Lease = runningLease{q.deps}
			q.guard.on, q.guard.apart, q.guard.applied = true, true, true
			q.guard.own = bucketSets{"web": hashmode.NewSet(0)}
			c.change(q, p)
			assert.Equal(t, c.want, q.lookAt(t, p), "verdict")
		})
	}
}

func TestPacketVerdictsWithoutFlowQueryP24(t *testing.T) {
	withQueue(t, "a segment of no flow", func(t *testing.T, q *queueFixture, p *queuedPacket) {
		p.Flow.Protocol = spec.TCP
		assert.Equal(t, spec.Drop, q.lookAt(t, p), "verdict")
	})
	withQueue(t, "the bucket has gone", func(t *testing.T, q *queueFixture, p *queuedPacket) {
		q.Pin("0", "a")
		assert.Equal(t, spec.IfKnown, q.lookAt(t, p), "verdict")
	})
	withQueue(t, "nobody else had a role, so age does not matter", func(t *testing.T, q *queueFixture, p *queuedPacket) {
		q.endDrain()
		time.Sleep(2 * queueLimit)
		assert.Equal(t, spec.Pass, q.lookAt(t, p), "verdict")
	})
}

func TestAPacketRemembersWhoDidNotAnswerP24(t *testing.T) {
	for name, c := range map[string]struct {
		then func(*queueFixture, *queuedPacket)
		want spec.Verdict
	}{
		"it is nobody's":   {func(*queueFixture, *queuedPacket) {}, spec.Pass},
		"that node had it": {func(q *queueFixture, p *queuedPacket) { q.theirs[p.Flow] = true }, spec.Drop},
		"that node dies":   {func(q *queueFixture, _ *queuedPacket) { q.Die("a") }, spec.Drop},
		"it is too old":    {func(_ *queueFixture, p *queuedPacket) { p.came = p.came.Add(-2 * queueLimit) }, spec.Drop},
	} {
		withQueue(t, name, func(t *testing.T, q *queueFixture, p *queuedPacket) {
			q.Board.Learn(coordtest.Released("a", 1000))
			q.err = errors.New("nobody there")
			for range 2 {
				assert.Equal(t, noVerdict, q.lookAt(t, p), "verdict without an answer")
				p = &q.waiting[0]
			}
			assert.Equal(t, []string{"a"}, p.others, "remembered")
			q.err, q.deps.uncut = nil, true
			q.endDrain()
			q.followDeaths(q.State, time.Now())
			c.then(q, p)
			assert.Equal(t, c.want, q.lookAt(t, p), "verdict")
		})
	}
}

func TestABucketWaitsForItsOldestPacketP24(t *testing.T) {
	withQueue(t, "of many", func(t *testing.T, q *queueFixture, p *queuedPacket) {
		for id := range spec.PacketID(50) {
			q.withoutVerdict[id+7] = *p
		}
		for range 10 { // a map's order is random
			testenv.Equal(t, 7, q.undecided().oldest[bucketOf(p.QueuedPacket)], "oldest")
		}
	})
}

func TestOnlyAWholeAnswerLetsAPacketPassP24(t *testing.T) {
	withQueue(t, "the first of two nodes says nothing of the flow", func(t *testing.T, _ *queueFixture, p *queuedPacket) {
		one := flowQuery{queuedPacket: *p, nodes: []string{"a", "c"}, late: true}
		_, complete := one.verdict(map[string]flowReply{"a": {cut: true}, "c": {has: map[spec.Flow]bool{p.Flow: false}}})
		assert.False(t, complete, "complete")
	})
	withQueue(t, "the service is gone", func(t *testing.T, q *queueFixture, p *queuedPacket) {
		assert.True(t, flowQuery{queuedPacket: *p, asOf: q.State}.outdatedBy(cluster.NewState()), "outdated")
	})
	withQueue(t, "a short answer", func(t *testing.T, q *queueFixture, p *queuedPacket) {
		q.deps.hasFlows = func(string, []spec.Flow) ([]bool, error) { return nil, nil }
		_, err := q.askNode(t.Context(), "a", []spec.Flow{p.Flow})
		assert.Equal(t, errShortReply, err, "error")
	})
	withQueue(t, "only the first part tells of a cut", func(t *testing.T, q *queueFixture, _ *queuedPacket) {
		var flows []spec.Flow
		for port := range askAtOnce + 1 {
			flows = append(flows, flowOf(spec.UDP, fmt.Sprint("192.0.2.1:", port)))
		}
		q.asking = func() { q.deps.uncut = q.asked > 1 }
		said, err := q.askNode(t.Context(), "a", flows)
		assert.NoError(t, err)
		assert.True(t, said.cut, "cut")
	})
}

func TestFlowListAnswersForRestartingNodeP34(t *testing.T) {
	withQueue(t, "UDP flows of released buckets", func(t *testing.T, q *queueFixture, p *queuedPacket) {
		running := q.State
		q.Must(cluster.Command{RestartLease: &cluster.RestartLease{Node: "a", For: time.Minute, Process: 1}})
		listed := flowQuery{queuedPacket: *p, nodes: []string{"a"}, asOf: q.State}
		known := func(one flowQuery) bool {
			_, known := q.lists.answer("a", one)
			return known
		}
		assert.False(t, known(listed), "without a list")
		list := flowList{released: q.State.Services["web"].Map.At(0).MovedAt - 1, fingerprints: []uint32{fingerprint(p.Flow)}}
		q.lists.put(q.State, "a", list)
		assert.False(t, known(listed), "before the release")
		list.released++
		q.lists.put(q.State, "a", list)

		other, syn, late, early := listed, listed, listed, listed
		other.Flow = flowOf(spec.UDP, "192.0.2.2:1")
		syn.Flow.Protocol = spec.TCP
		late.late = true
		early.asOf = running
		assert.False(t, known(late), "after the drain")
		assert.False(t, known(early), "while its agent runs")
		q.theirs[syn.Flow], q.deps.uncut = true, true
		want := flowReply{has: map[spec.Flow]bool{listed.Flow: true, other.Flow: false, syn.Flow: true}, cut: true}
		assert.Equal(t, want, q.askAll(t.Context(), []flowQuery{listed, other, syn})["a"], "answer")
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		assert.True(t, q.askAll(ended, []flowQuery{listed, syn})["a"].has[listed.Flow], "while the agent ends")
	})
}

func TestDeathIsDetectedAcrossSkippedStatesP24(t *testing.T) {
	dead := cluster.Node{Name: "a", Failed: true, Changed: 9}
	assert.True(t, hasDied(nil, dead), "the first state")
	last := cluster.NewState()
	assert.True(t, hasDied(last, dead), "joined and died")
	last.Nodes["a"] = cluster.Node{Name: "a", Failed: true, Changed: 5}
	assert.True(t, hasDied(last, dead), "back, and dead again")
	assert.False(t, hasDied(last, cluster.Node{Name: "a", Changed: 9}), "only back")
}

func TestDeadNodeMayHaveOwnedBucketsThatMovedUnseenP24(t *testing.T) {
	slot, moved := cluster.Slot{Owner: "b", MovedAt: 5}, cluster.Slot{Owner: "b", MovedAt: 7}
	last := cluster.Service{Map: coordtest.MapOf(slot, slot)}
	for want, now := range map[string]cluster.Service{
		"":    last,
		"1":   {Map: coordtest.MapOf(slot, moved)},
		"0-1": {Map: last.Map, Remapped: 7},
		"0-2": {Map: coordtest.MapOf(slot, slot, slot)},
	} {
		assert.Equal(t, want, mayHaveHad([]string{"a"}, last, now).String(), "buckets")
	}
}

func TestWhichPacketsADeadNodeMayHaveAnsweredP24(t *testing.T) {
	withQueue(t, "two deaths in a row", func(t *testing.T, q *queueFixture, p *queuedPacket) {
		var a afterDeath
		q.Join("c", 1)
		for _, name := range []string{"a", "c"} {
			time.Sleep(time.Millisecond)
			q.Die(name)
			a.look(q.State, time.Now())
			assert.True(t, a.mayHaveServed(q.State, *p, stepAsk, time.Now()), "read before the death of "+name)
		}
		assert.False(t, a.mayHaveServed(q.State, *p, stepWait, time.Now()), "judged while it waits")
		p.came = time.Now()
		a.index = q.State.Services["web"].Map.At(0).MovedAt
		assert.True(t, a.mayHaveServed(q.State, *p, stepPass, time.Now()), "read later, and the death moved its bucket")
	})
}

// Deaths are counted from that state, also of a node that is back by the time of the verdict.
func TestAPacketRemembersTheFirstStateWithAFormerOwnerP24(t *testing.T) {
	_, first := oneActive(t, cluster.Slot{Owner: "a", FormerOwners: []string{"b"}})
	_, later := oneActive(t, cluster.Slot{Owner: "a", FormerOwners: []string{"b", "c"}})
	p := queuedPacket{Service: "db"}
	p.noteOthers(first, "a")
	p.noteOthers(later, "a")
	assert.Equal(t, []string{"b", "c"}, p.others, "others")
	assert.True(t, p.since == first, "since the first state")
}
