package promise

import (
	"slices"
	"testing"
	"time"

	"earshot/raftstore/cluster"
)

func TestALeaseNeedsPromisesOfAMajorityQ1(t *testing.T) {
	for name, c := range map[string]struct {
		voters, answers string
		ownLogRefuses   bool
		want            time.Duration
	}{
		"one of three":          {voters: "abc"},
		"two of three":          {voters: "abc", answers: "b", want: held},
		"two of four":           {voters: "abcd", answers: "b"},
		"two of five":           {voters: "abcde", answers: "b"},
		"three of five":         {voters: "abcde", answers: "bc", want: held},
		"one voter twice":       {voters: "abcde", answers: "bb"},
		"an echo of its own":    {voters: "abc", answers: "a"},
		"nodes without a vote":  {voters: "abc", answers: "de"},
		"one other, but not a":  {voters: "abc", answers: "b", ownLogRefuses: true},
		"two others, but not a": {voters: "abc", answers: "bc", ownLogRefuses: true, want: held},
		"the only voter":        {voters: "b", answers: "b", ownLogRefuses: true},
	} {
		withExchange(t, name, func(f *exchangeFixture) {
			f.store.voters, f.store.refuses = c.voters, c.ownLogRefuses
			f.answer(f.request(), c.answers, 4)
			f.renew(true)
			f.assertEqual(c.want, f.leaseLeft(), "lease")
		})
	}
}

func TestWhichRequestAPromiseCountsForQ1(t *testing.T) {
	withExchange(t, "the lease counts from the request", func(f *exchangeFixture) {
		first := f.request()
		time.Sleep(testLease / 3)
		f.request()
		f.answer(first, "b", 4)
		f.assertEqual(false, f.renew(true), "the last lease was promised")
		f.assertEqual(held-testLease/3, f.leaseLeft(), "lease")
		f.assertEqual(true, f.renew(true), "the last lease was promised")
	})
	withExchange(t, "not for one with other voters", func(f *exchangeFixture) {
		f.request()
		f.store.voters = "abcde"
		f.answer(f.request(), "bc", 4)
		f.assertEqual(2, f.requests[0].missing(), "missing promises")
	})
	withExchange(t, "not for one that has expired", func(f *exchangeFixture) {
		f.answer(f.request(), "b", 4)
		time.Sleep(testLease)
		f.assertEqual(time.Time{}, f.newestMajority(true), "granted")
	})
	withExchange(t, "not when a leader is back", func(f *exchangeFixture) {
		f.answer(f.request(), "b", 4)
		f.assertEqual(time.Time{}, f.newestMajority(false), "granted")
	})
	withExchange(t, "no promise of its own for an older request", func(f *exchangeFixture) {
		f.answer(f.request(), "b", 4)
		time.Sleep(time.Millisecond)
		f.state.Nodes["a"] = cluster.Node{Name: "a", ServerID: "a", Changed: 7}
		f.answer(f.request(), "bc", 4)
		f.assertEqual(time.Now(), f.newestMajority(true), "granted")
		f.assertEqual(0, len(f.store.given), "own promises")
	})
	withExchange(t, "not in a truncated message", func(f *exchangeFixture) {
		data := message{promised: []uint64{f.request()}}.encode()[0]
		for length := range data {
			f.Hear("b", data[:length])
		}
		f.assertEqual(0, len(f.peers), "peers")
	})
}

func TestANodeAsksOnlyWithAGoodMapQ5(t *testing.T) {
	self := func(n cluster.Node) func(*exchangeFixture) {
		return func(f *exchangeFixture) { f.state.Nodes["a"] = n }
	}
	stateLags := func(f *exchangeFixture) {
		f.store.newest = new(*f.state)
		f.state.Index = 8
	}
	for name, c := range map[string]struct {
		change       func(*exchangeFixture)
		served, asks bool
	}{
		"it starts with the last change": {change: func(*exchangeFixture) {}, asks: true},
		"its kernel lacks that":          {change: func(f *exchangeFixture) { f.kernel.applied = 8 }},
		"its state lacks that":           {change: stateLags},
		"it goes on under its map":       {change: func(f *exchangeFixture) { f.kernel.applied = 5 }, served: true, asks: true},
		"it has died since its map":      {change: func(f *exchangeFixture) { f.kernel.applied = 4 }, served: true},
		"it is dead":                     {change: self(cluster.Node{ServerID: "a", Failed: true})},
		"it was replaced":                {change: self(cluster.Node{ServerID: "another disk"})},
		"it has the only vote":           {change: func(f *exchangeFixture) { f.store.voters = "a" }},
		"it claims":                      {change: func(f *exchangeFixture) { f.claims = true }},
	} {
		withExchange(t, name, func(f *exchangeFixture) {
			if c.served {
				f.serveForAWhile()
			}
			c.change(f)
			f.assertEqual(c.asks, f.request() != 0, "asks")
		})
	}
}

func TestANodeThatStartsCountsNoVoterWithANewerStateQ5(t *testing.T) {
	withExchange(t, "its first lease", func(f *exchangeFixture) {
		f.answer(f.request(), "bc", 5)
		f.renew(true)
		f.assertEqual(time.Duration(0), f.leaseLeft(), "lease")
	})
	withExchange(t, "a majority from backups", func(f *exchangeFixture) {
		f.Hear("c", message{Epoch: 5, Lease: testLease}.encode()[0])
		f.answer(f.request(), "b", 4)
		f.renew(true)
		f.assertEqual(time.Duration(0), f.leaseLeft(), "lease beside the newer node")
		time.Sleep(2 * testLease)
		f.answer(f.request(), "b", 4)
		f.renew(true)
		f.assertEqual(held, f.leaseLeft(), "lease when that one is gone")
	})
	withExchange(t, "a later one", func(f *exchangeFixture) {
		f.serveForAWhile()
		f.answer(f.request(), "bc", 5)
		f.renew(true)
		f.assertEqual(held, f.leaseLeft(), "lease")
	})
}

func TestAPromisedLeaseWaitsForTheFenceQ7(t *testing.T) {
	const rest = testLease / 3
	withExchange(t, "the leader's lease ends", func(f *exchangeFixture) {
		f.inheritLease(rest)
		f.kernel.slow = true
		f.answer(f.request(), "b", 4)
		f.renew(true)
		f.assertEqual(false, f.kernel.fenced, "fenced under the leader's lease")
		f.assertEqual(held, f.leaseLeft(), "first lease")

		time.Sleep(rest)
		f.answer(f.request(), "b", 4)
		f.renew(true)
		f.assertEqual(true, f.kernel.fenced, "fenced after it")
		f.assertEqual(held-rest, f.leaseLeft(), "lease before the kernel has the fence")
		f.kernel.slow = false
		f.renew(true)
		f.assertEqual(held, f.leaseLeft(), "lease with the fence")
		f.renew(false)
		f.assertEqual(true, f.kernel.fenced, "fenced until a grant is in the kernel")
	})
	withExchange(t, "there was none", func(f *exchangeFixture) {
		f.kernel.slow = true
		f.renew(true)
		f.assertEqual(false, f.kernel.fenced, "fenced without a promise")
		f.assertEqual(false, f.Lease.Granted(), "a lease without a promise")
		f.answer(f.request(), "b", 4)
		f.renew(true)
		f.assertEqual(true, f.kernel.fenced, "fenced")
		f.assertEqual(0, f.warnings(), "warnings that it serves")
		f.assertEqual(time.Duration(0), f.leaseLeft(), "lease")
	})
}

// hearRequest brings a request of node b. Its terms differ from what this node's state has of b.
func (f *exchangeFixture) hearRequest() {
	h := header{Request: 1, Changed: 3, Lease: 2 * testLease, Epoch: 4, Voters: f.store.votersSum()}
	f.Hear("b", message{header: h}.encode()[0])
}

func (f *exchangeFixture) promises(leaderless bool) bool {
	return slices.Equal(f.promise(f.freshPeers(), leaderless), []uint64{1})
}

func TestOnlyAVoterWithoutGrantsPromisesQ6(t *testing.T) {
	withExchange(t, "once, on the terms of the request", func(f *exchangeFixture) {
		f.hearRequest()
		f.assertEqual(false, f.promises(false), "beside a leader")
		f.assertEqual(true, f.promises(true), "without one")
		f.hearRequest()
		f.assertEqual(false, f.promises(true), "again")
		f.assertEqual(uint64(3), f.store.given[0].Changed, "last change")
		f.assertEqual(2*testLease, f.store.given[0].Lease, "lease")
	})
	for name, obstacle := range map[string]func(*exchangeFixture){
		"no request":              func(f *exchangeFixture) { f.peers["b"].Request = 0 },
		"an old request":          func(*exchangeFixture) { time.Sleep(testLease) },
		"it claims":               func(f *exchangeFixture) { f.claims = true },
		"it has this node's name": func(f *exchangeFixture) { f.state.Nodes = map[string]cluster.Node{"a": {Name: "a", ServerID: "b"}} },
		"its log refuses":         func(f *exchangeFixture) { f.store.refuses = true },
	} {
		withExchange(t, name, func(f *exchangeFixture) {
			f.hearRequest()
			obstacle(f)
			f.assertEqual(0, len(f.promise(f.freshPeers(), true)), "promises")
		})
	}
}

func TestThereAreNoPromisesWithOneVoterQ6(t *testing.T) {
	withExchange(t, "the voter", func(f *exchangeFixture) {
		f.store.voters = "a"
		f.inheritLease(held)
		f.hearRequest()
		f.assertEqual(false, f.promises(true), "without grants")
		f.assertEqual(false, f.promises(false), "as the leader")
	})
	withExchange(t, "its peer", func(f *exchangeFixture) {
		f.store.voters = "b"
		f.assertEqual(uint64(0), f.request(), "request")
	})
}

func TestAPeerTellsTheEndOfAPairS23(t *testing.T) {
	withExchange(t, "late news takes nothing back", func(f *exchangeFixture) {
		f.state.Pair = cluster.Pair{Nodes: []string{"a", "b"}, Since: 6}
		for i, since := range []uint64{6, 7, 6} {
			f.Hear("c", message{Pair: since}.encode()[0])
			f.assertEqual(i > 0, f.PairEnded(f.state), "ended")
		}
		f.assertEqual(false, f.PairEnded(cluster.NewState()), "ended without a pair")
	})
}

func TestANodeOfAFormerPairGetsTimeToNoticeS23(t *testing.T) {
	for name, c := range map[string]struct {
		unaware     string
		from, until time.Duration // how long ago this node could be heard
		noticed     bool
	}{
		"for long":                {unaware: "b", from: 2 * testLease, noticed: true},
		"for barely a lease":      {unaware: "b", from: testLease + time.Millisecond},
		"not lately":              {unaware: "b", from: 3 * testLease, until: testLease},
		"for less than its lease": {unaware: "c", from: 2 * testLease},
		"by itself":               {unaware: "a", noticed: true},
	} {
		withExchange(t, name, func(f *exchangeFixture) {
			f.state.Nodes["c"] = cluster.Node{Lease: 2 * testLease}
			f.store.newest = new(*f.state) // the entry that ends the wait is not committed
			f.state.Pair.Unaware = []string{c.unaware}
			f.present.from, f.present.until = time.Now().Add(-c.from), time.Now().Add(-c.until)
			f.assertEqual(c.noticed, f.Noticed(), "noticed")
		})
	}
}
