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
		onSite(t, name, func(s *site) {
			s.store.voters, s.store.refuses = c.voters, c.ownLogRefuses
			s.answer(s.request(), c.answers, 4)
			s.renew(true)
			s.want("lease", s.leaseLeft(), c.want)
		})
	}
}

func TestWhichRequestAPromiseCountsForQ1(t *testing.T) {
	onSite(t, "the lease counts from the request", func(s *site) {
		first := s.request()
		time.Sleep(testLease / 3)
		s.request()
		s.answer(first, "b", 4)
		s.want("the last lease was promised", s.renew(true), false)
		s.want("lease", s.leaseLeft(), held-testLease/3)
		s.want("the last lease was promised", s.renew(true), true)
	})
	onSite(t, "not for one with other voters", func(s *site) {
		s.request()
		s.store.voters = "abcde"
		s.answer(s.request(), "bc", 4)
		s.want("missing promises", s.requests[0].missing(), 2)
	})
	onSite(t, "not for one that has expired", func(s *site) {
		s.answer(s.request(), "b", 4)
		time.Sleep(testLease)
		s.want("granted", s.newestMajority(true), time.Time{})
	})
	onSite(t, "not when a leader is back", func(s *site) {
		s.answer(s.request(), "b", 4)
		s.want("granted", s.newestMajority(false), time.Time{})
	})
	onSite(t, "no promise of its own for an older request", func(s *site) {
		s.answer(s.request(), "b", 4)
		time.Sleep(time.Millisecond)
		s.state.Nodes["a"] = cluster.Node{Name: "a", ServerID: "a", Changed: 7}
		s.answer(s.request(), "bc", 4)
		s.want("granted", s.newestMajority(true), time.Now())
		s.want("own promises", len(s.store.given), 0)
	})
	onSite(t, "not in a truncated message", func(s *site) {
		data := message{promised: []uint64{s.request()}}.encode()[0]
		for length := range data {
			s.Hear("b", data[:length])
		}
		s.want("peers", len(s.peers), 0)
	})
}

func TestANodeAsksOnlyWithAGoodMapQ5(t *testing.T) {
	self := func(n cluster.Node) func(*site) { return func(s *site) { s.state.Nodes["a"] = n } }
	stateLags := func(s *site) {
		s.store.newest = new(*s.state)
		s.state.Index = 8
	}
	for name, c := range map[string]struct {
		change       func(*site)
		served, asks bool
	}{
		"it starts with the last change": {change: func(*site) {}, asks: true},
		"its kernel lacks that":          {change: func(s *site) { s.kernel.applied = 8 }},
		"its state lacks that":           {change: stateLags},
		"it goes on under its map":       {change: func(s *site) { s.kernel.applied = 5 }, served: true, asks: true},
		"it has died since its map":      {change: func(s *site) { s.kernel.applied = 4 }, served: true},
		"it is dead":                     {change: self(cluster.Node{ServerID: "a", Failed: true})},
		"it was replaced":                {change: self(cluster.Node{ServerID: "another disk"})},
		"it has the only vote":           {change: func(s *site) { s.store.voters = "a" }},
		"it claims":                      {change: func(s *site) { s.claims = true }},
	} {
		onSite(t, name, func(s *site) {
			if c.served {
				s.serveForAWhile()
			}
			c.change(s)
			s.want("asks", s.request() != 0, c.asks)
		})
	}
}

func TestANodeThatStartsCountsNoVoterWithANewerStateQ5(t *testing.T) {
	onSite(t, "its first lease", func(s *site) {
		s.answer(s.request(), "bc", 5)
		s.renew(true)
		s.want("lease", s.leaseLeft(), time.Duration(0))
	})
	onSite(t, "a majority from backups", func(s *site) {
		s.Hear("c", message{header: header{Epoch: 5, Lease: testLease}}.encode()[0])
		s.answer(s.request(), "b", 4)
		s.renew(true)
		s.want("lease beside the newer node", s.leaseLeft(), time.Duration(0))
		time.Sleep(2 * testLease)
		s.answer(s.request(), "b", 4)
		s.renew(true)
		s.want("lease when that one is gone", s.leaseLeft(), held)
	})
	onSite(t, "a later one", func(s *site) {
		s.serveForAWhile()
		s.answer(s.request(), "bc", 5)
		s.renew(true)
		s.want("lease", s.leaseLeft(), held)
	})
}

func TestAPromisedLeaseWaitsForTheFenceQ7(t *testing.T) {
	const rest = testLease / 3
	onSite(t, "the leader's lease ends", func(s *site) {
		s.inheritLease(rest)
		s.kernel.slow = true
		s.answer(s.request(), "b", 4)
		s.renew(true)
		s.want("fenced under the leader's lease", s.kernel.fenced, false)
		s.want("first lease", s.leaseLeft(), held)

		time.Sleep(rest)
		s.answer(s.request(), "b", 4)
		s.renew(true)
		s.want("fenced after it", s.kernel.fenced, true)
		s.want("lease before the kernel has the fence", s.leaseLeft(), held-rest)
		s.kernel.slow = false
		s.renew(true)
		s.want("lease with the fence", s.leaseLeft(), held)
		s.renew(false)
		s.want("fenced until a grant is in the kernel", s.kernel.fenced, true)
	})
	onSite(t, "there was none", func(s *site) {
		s.kernel.slow = true
		s.renew(true)
		s.want("fenced without a promise", s.kernel.fenced, false)
		s.want("a lease without a promise", s.Lease.Granted(), false)
		s.answer(s.request(), "b", 4)
		s.renew(true)
		s.want("fenced", s.kernel.fenced, true)
		s.want("warnings that it serves", s.warnings(), 0)
		s.want("lease", s.leaseLeft(), time.Duration(0))
	})
}

// hearRequest brings a request of node b. Its terms differ from what this node's state has of b.
func (s *site) hearRequest() {
	h := header{Request: 1, Changed: 3, Lease: 2 * testLease, Epoch: 4, Voters: s.store.votersSum()}
	s.Hear("b", message{header: h}.encode()[0])
}

func (s *site) promises(leaderless bool) bool {
	return slices.Equal(s.promise(s.freshPeers(), leaderless), []uint64{1})
}

func TestOnlyAVoterWithoutGrantsPromisesQ6(t *testing.T) {
	onSite(t, "once, on the terms of the request", func(s *site) {
		s.hearRequest()
		s.want("beside a leader", s.promises(false), false)
		s.want("without one", s.promises(true), true)
		s.hearRequest()
		s.want("again", s.promises(true), false)
		s.want("last change", s.store.given[0].Changed, uint64(3))
		s.want("lease", s.store.given[0].Lease, 2*testLease)
	})
	for name, obstacle := range map[string]func(*site){
		"no request":              func(s *site) { s.peers["b"].Request = 0 },
		"an old request":          func(*site) { time.Sleep(testLease) },
		"it claims":               func(s *site) { s.claims = true },
		"it has this node's name": func(s *site) { s.state.Nodes = map[string]cluster.Node{"a": {Name: "a", ServerID: "b"}} },
		"its log refuses":         func(s *site) { s.store.refuses = true },
	} {
		onSite(t, name, func(s *site) {
			s.hearRequest()
			obstacle(s)
			s.want("promises", len(s.promise(s.freshPeers(), true)), 0)
		})
	}
}

func TestThereAreNoPromisesWithOneVoterQ6(t *testing.T) {
	onSite(t, "the voter", func(s *site) {
		s.store.voters = "a"
		s.inheritLease(held)
		s.hearRequest()
		s.want("without grants", s.promises(true), false)
		s.want("as the leader", s.promises(false), false)
	})
	onSite(t, "its peer", func(s *site) {
		s.store.voters = "b"
		s.want("request", s.request(), uint64(0))
	})
}

func TestAPeerTellsTheEndOfAPairS23(t *testing.T) {
	onSite(t, "late news takes nothing back", func(s *site) {
		s.state.Pair = cluster.Pair{Nodes: []string{"a", "b"}, Since: 6}
		for i, since := range []uint64{6, 7, 6} {
			s.Hear("c", message{header: header{Pair: since}}.encode()[0])
			s.want("ended", s.PairEnded(s.state), i > 0)
		}
		s.want("ended without a pair", s.PairEnded(cluster.NewState()), false)
	})
}

func TestANodeOfAFormerPairGetsTimeToNoticeS23(t *testing.T) {
	for name, c := range map[string]struct {
		unaware     string
		from, until time.Duration // how long ago this node could be heard
		noticed     bool
	}{
		"for long":                {"b", 2 * testLease, 0, true},
		"for barely a lease":      {"b", testLease + time.Millisecond, 0, false},
		"not lately":              {"b", 3 * testLease, testLease, false},
		"for less than its lease": {"c", 2 * testLease, 0, false},
		"by itself":               {"a", 0, 0, true},
	} {
		onSite(t, name, func(s *site) {
			s.state.Nodes["c"] = cluster.Node{Lease: 2 * testLease}
			s.store.newest = new(*s.state) // the entry that ends the wait is not committed
			s.state.Pair.Unaware = []string{c.unaware}
			s.present.from, s.present.until = time.Now().Add(-c.from), time.Now().Add(-c.until)
			s.want("noticed", s.Noticed(), c.noticed)
		})
	}
}
