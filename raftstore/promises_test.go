package raftstore

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/internal/devtools/testenv"
	"earshot/raftstore/cluster"
	"earshot/raftstore/pledge"
)

func TestTheLogKeepsItsPromisesQ2Q3Q4(t *testing.T) {
	n := cluster.Node{Name: "n2", ServerID: "2", Lease: 3 * time.Second}
	store := func(c cluster.Command) func(promisingLog) error {
		data, _ := c.Encode()
		return func(l promisingLog) error { return l.StoreLog(&raft.Log{Index: 2, Data: data}) }
	}
	voters := &raft.Log{Index: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(onlyServer("1", "a"))}
	for name, c := range map[string]struct {
		write func(promisingLog) error
		waits bool
	}{
		"its death":       {write: store(cluster.Command{NodeDead: &cluster.NodeDead{Node: "n2"}}), waits: true},
		"another death":   {write: store(cluster.Command{NodeDead: &cluster.NodeDead{Node: "n3"}}), waits: false},
		"its replacement": {write: store(cluster.Command{Join: &cluster.Join{Name: "n2", ServerID: "9"}}), waits: true},
		"its own join":    {write: store(cluster.Command{Join: &cluster.Join{Name: "n2", ServerID: "2"}}), waits: false},
		"other voters":    {write: func(l promisingLog) error { return l.StoreLog(voters) }, waits: true},
		"a truncation":    {write: func(l promisingLog) error { return l.DeleteRange(1, 1) }, waits: true},
	} {
		for _, restarted := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				s := &Store{began: time.Now(), promises: promises{until: map[string]time.Time{}, forgotten: restarted}}
				s.logs, _ = newLogStore(raft.NewInmemStore(), nil)
				s.state.Store(&cluster.State{Nodes: map[string]cluster.Node{"n2": n}})
				if s.logs.StoreLog(voters) != nil || !restarted && !s.promises.give(n, 1) {
					t.Fatal("no promise")
				}
				done := make(chan error)
				go func() { done <- c.write(promisingLog{s.logs, s}) }()
				if synctest.Wait(); s.promises.give(n, 1) == c.waits {
					t.Errorf("%s: a further promise is given: %v", name, c.waits)
				}
				if err := <-done; err != nil || time.Since(s.began) > n.Lease != c.waits {
					t.Errorf("%s, restarted %v: written after %v: %v", name, restarted, time.Since(s.began), err)
				}
			})
		}
	}
}

// promiseTo is Promise for a node that counts the same voters as Raft does here.
func (v *loneVoter) promiseTo(n cluster.Node) bool {
	return v.Promise(n, cluster.VotersSum(v.Servers()))
}

func TestAVoterPromisesOnlyWhatItsWholeLogAgreesWithQ3(t *testing.T) {
	for name, obstacle := range map[string]func(*loneVoter, *cluster.Node){
		"another server":           func(_ *loneVoter, n *cluster.Node) { n.ServerID = "replaced" },
		"a longer lease":           func(_ *loneVoter, n *cluster.Node) { n.Lease++ },
		"it has no vote":           func(v *loneVoter, _ *cluster.Node) { v.losesVote() },
		"an unreadable entry":      func(v *loneVoter, _ *cluster.Node) { v.write(raft.Log{Data: []byte("?")}) },
		"the log has other voters": func(v *loneVoter, _ *cluster.Node) { v.write(votersEntry("abc")) },
		"the log has lost its voters": func(v *loneVoter, _ *cluster.Node) {
			v.write(votersEntry("ab"))
			require.NoError(v.t, v.raftLog.DeleteRange(3, 3))
		},
		"the node knows that it is dead": func(v *loneVoter, n *cluster.Node) {
			v.writeDeathOfB()
			n.Changed = 3
		},
		"the node has missed its death": func(v *loneVoter, _ *cluster.Node) {
			v.writeDeathOfB()
			v.write(commandEntry(cluster.Command{NodeBack: &cluster.NodeBack{Node: "b", Term: 1}}))
		},
	} {
		asVoter(t, name, func(v *loneVoter) {
			b := v.State().Nodes["b"]
			obstacle(v, &b)
			assert.False(v.t, v.promiseTo(b), "promises")
			assert.Equal(v.t, 0, len(v.promises.until), "promises that delay the log")
		})
	}
	asVoter(t, "the node must count the same voters", func(v *loneVoter) {
		b := v.State().Nodes["b"]
		assert.False(v.t, v.Promise(b, cluster.VotersSum(serversOf(configuration("a")))), "other voters")
		assert.True(v.t, v.promiseTo(b), "the same")
		v.write(votersEntry("ab"))
		assert.True(v.t, v.promiseTo(b), "the same, and in the log")
	})
}

// It has no fake clock, because it holds the promise at a mutex.
func TestPromiseIsRefusedAfterAConcurrentDeathQ3(t *testing.T) {
	v := newLoneVoter(t)
	b, dead := v.State().Nodes["b"], v.State().WithFailed("b")
	v.write(joinEntry("c")) // a look at the log keeps its result only if the log is ahead
	require.True(t, v.promiseTo(b), "promises before the death")
	v.newest.Store(nil)
	v.promises.mu.Lock()
	given := make(chan bool)
	go func() { given <- v.promiseTo(b) }()
	testenv.Eventually(t, "the first look at the log", func() bool { return v.newest.Load() != nil })
	v.publish(dead)
	v.promises.mu.Unlock()
	assert.False(v.t, <-given, "promises")
}

// promised is how long a promise lasts, with the margin for a faster clock.
const promised = testLease * 102 / 100

func TestWhichWritesWaitForAPromiseQ2(t *testing.T) {
	store := func(entry raft.Log) func(*loneVoter) { return func(v *loneVoter) { v.write(entry) } }
	remove := func(first, last uint64) func(*loneVoter) {
		return func(v *loneVoter) { require.NoError(v.t, v.raftLog.DeleteRange(first, last)) }
	}
	for name, c := range map[string]struct {
		write func(*loneVoter)
		wait  time.Duration
	}{
		"a death":                     {write: (*loneVoter).writeDeathOfB, wait: promised},
		"an unreadable command":       {write: store(raft.Log{Data: []byte("?")}), wait: promised},
		"a new node":                  {write: store(joinEntry("d")), wait: 0},
		"an entry of Raft's own":      {write: store(raft.Log{Type: raft.LogNoop}), wait: 0},
		"new voters are truncated":    {write: remove(3, 4), wait: promised},
		"unreadable entries are":      {write: remove(4, 5), wait: promised},
		"a command is":                {write: remove(4, 4), wait: 0},
		"the log's end stays":         {write: remove(3, 3), wait: 0},
		"a snapshot replaces the log": {write: remove(2, 4), wait: 0},
	} {
		asVoter(t, name, func(v *loneVoter) {
			v.write(votersEntry("ab"))
			v.write(joinEntry("c"))
			b := v.State().Nodes["b"]
			assert.True(v.t, v.promiseTo(b), "promises")
			b.Lease /= 2
			assert.True(v.t, v.promiseTo(b), "promises a shorter lease")
			c.write(v)
			assert.Equal(v.t, c.wait, time.Since(v.began), "wait")
		})
	}
	asVoter(t, "the replacement of a node that only the log has", func(v *loneVoter) {
		v.write(joinEntry("c"))
		assert.True(v.t, v.promiseTo(v.Newest().Nodes["c"]), "promises")
		v.write(commandEntry(cluster.Command{Join: &cluster.Join{Name: "c", ServerID: "another", Lease: testLease}}))
		assert.Equal(v.t, promised, time.Since(v.began), "wait")
	})
	asVoter(t, "new voters wait for the longest", func(v *loneVoter) {
		for i := range 20 { // the order of a map must not matter
			v.promises.give(cluster.Node{Name: fmt.Sprint(i), Lease: testLease}, 0)
			given := time.Now()
			v.raftLog.awaitPromises([]string{pledge.EveryNode})
			assert.Equal(v.t, promised, time.Since(given), "wait")
			v.write(raft.Log{Type: raft.LogNoop})
		}
	})
}

func TestAVoterThatStartsHasPromisedAllNodesQ4(t *testing.T) {
	for name, c := range map[string]struct {
		before func(*loneVoter)
		wait   time.Duration
	}{
		"it votes":       {before: func(*loneVoter) {}, wait: promised},
		"it has no vote": {before: (*loneVoter).losesVote, wait: 0},
		"it is new":      {before: func(v *loneVoter) { v.promises.forgotten = false }, wait: 0},
		"it has promised since": {before: func(v *loneVoter) {
			time.Sleep(time.Second)
			v.promiseTo(v.State().Nodes["b"])
		}, wait: time.Second + promised},
		"it gets its vote later": {before: func(v *loneVoter) {
			v.losesVote()
			v.write(votersEntry("ab"))
			v.raftSees("ab")
		}, wait: 0},
		"it writes before it knows its vote": {before: func(v *loneVoter) {
			v.losesVote()
			v.write(joinEntry("c"))
			v.raftSees("ab")
		}, wait: promised},
	} {
		asVoter(t, name, func(v *loneVoter) {
			v.promises.forgotten = true
			c.before(v)
			v.writeDeathOfB()
			assert.Equal(v.t, c.wait, time.Since(v.began), "wait")
		})
	}
}

func TestCatchUpAppliesOnlyWhatThePeerHasAppliedQ5(t *testing.T) {
	raftApplies := func(v *loneVoter) {
		newest := v.Newest()
		v.medium.onRead = func(uint64) { v.publish(newest) }
	}
	unreadable := func(v *loneVoter) { v.write(raft.Log{Data: []byte("?")}) }
	for name, c := range map[string]struct {
		peer      position
		before    func(*loneVoter)
		wantIndex uint64
		wantAhead bool
	}{
		"a part of the log":      {peer: position{index: 3, term: 1}, wantIndex: 3, wantAhead: true},
		"more than the log":      {peer: position{index: 9, term: 1}, wantIndex: 4, wantAhead: true},
		"nothing new":            {peer: position{index: 2, term: 1}, wantIndex: 2},
		"another leader's entry": {peer: position{index: 3, term: 2}, wantIndex: 2},
		"an unreadable entry":    {peer: position{index: 5, term: 1}, before: unreadable, wantIndex: 2},
		"Raft does not run":      {peer: position{index: 3, term: 1}, before: func(v *loneVoter) { v.running = nil }, wantIndex: 2},
		"Raft is faster":         {peer: position{index: 3, term: 1}, before: raftApplies, wantIndex: 4},
	} {
		asVoter(t, name, func(v *loneVoter) {
			v.write(joinEntry("c"))
			v.write(joinEntry("d"))
			if c.before != nil {
				c.before(v)
			}
			v.CatchUp(c.peer.index, c.peer.term)
			assert.Equal(v.t, c.wantIndex, v.State().Index, "index")
			assert.Equal(v.t, c.wantAhead, v.ahead, "ahead of Raft")
		})
	}
}

func TestOnlyANewDiskHasNoForgottenPromisesQ4(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n := testCluster(t, 1)[0]
		for _, restarted := range []bool{false, true} {
			settle(t, []*node{n.start()})
			kill(t, n, n.options.Name)
			waited := time.Since(n.began)
			if (waited >= promised) != restarted {
				t.Errorf("restarted %v: a death is written %v after the start", restarted, waited)
			}
			n.stop()
		}
	})
}
