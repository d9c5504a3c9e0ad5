package promise

import (
	"strings"
	"testing"
	"time"

	"earshot/raftstore/cluster"
)

// serving returns the peers of Serving, which are nil unless the node serves by promises alone.
func (f *exchangeFixture) serving() map[string]bool {
	f.t.Helper()
	faulty, serving := f.Serving()
	f.assertEqual(faulty != nil, serving, "serving")
	return faulty
}

func (f *exchangeFixture) warnings() int { return strings.Count(f.log.String(), "level=WARN") }

func TestANodeServesByPromisesUntilALeaderIsBackQ1Q7(t *testing.T) {
	withExchange(t, "twice", func(f *exchangeFixture) {
		f.survive()
		f.wire.answeredBy("b")
		overdue := 0
		f.Overdue = func() { f.record(func() { overdue++ }) }
		f.grantFor(9)
		f.start()
		for outages := range 2 {
			f.wire.take()
			pass(100 * ms)
			f.assertEqual(0, f.wire.polls, "steps under a fresh grant")
			f.assertEqual(false, f.kernel.fenced, "fenced under it")

			f.Lease.Overdue <- struct{}{}
			pass(held - 101*ms)
			f.assertEqual(outages+1, overdue, "calls of Overdue")
			f.assertEqual(true, f.leaseLeft() > held/2, "renewed before the grant ends")
			f.assertEqual(false, f.kernel.fenced, "fenced before it ends")
			f.assertEqual(false, f.serving() != nil, "serves before it ends")
			f.assertEqual(outages, f.warnings(), "warnings before it ends")

			pass(20 * ms)
			f.assertEqual(true, f.kernel.fenced, "fenced after it")
			f.wire.take()
			for range 10 {
				pass(100 * ms)
				f.assertEqual(true, f.serving() != nil, "serves after it")
			}
			f.assertEqual(20, len(f.wire.take()), "requests in a second")
			f.assertEqual(outages+1, f.warnings(), "warnings")

			f.wire.answeredBy("")
			pass(2 * testLease)
			f.assertEqual(time.Duration(0), f.leaseLeft(), "lease without promises")
			f.assertEqual(false, f.serving() != nil, "serves without promises")
			sent := f.wire.take()
			f.assertEqual(false, sent[len(sent)-1].Serves, "says that it serves")

			f.grantFor(9)
			f.wire.answeredBy("b")
			pass(70 * ms)
			f.assertEqual(false, f.kernel.fenced, "fenced when the leader is back")
			f.assertEqual(false, f.serving() != nil, "serves by promises then")
			f.grantFor(9)
		}
	})
	withExchange(t, "no service survives any more", func(f *exchangeFixture) {
		f.kernel.fenced = true
		f.start()
		f.Lease.Overdue <- struct{}{}
		pass(time.Second)
		f.assertEqual(false, f.kernel.fenced, "fenced")
		f.assertEqual(0, len(f.wire.take()), "beacons")
	})
}

func TestWhatABeaconSaysQ1Q3Q5S23(t *testing.T) {
	withExchange(t, "the log is ahead of the state", func(f *exchangeFixture) {
		f.survive()
		self := cluster.Node{Name: "a", ServerID: "a", Changed: 7, Lease: time.Second}
		f.store.newest.Nodes["a"] = self
		f.store.newest.Epoch, f.store.newest.Pair.Since = 6, 8
		f.wire.answeredBy("b")
		f.start()
		first := f.wire.take()[0]
		want := header{Request: first.Request, Changed: 7, Voters: f.store.votersSum(), Lease: testLease, Index: 9, Term: 2, Epoch: 4, Pair: 8}
		f.assertEqual(want, first.header, "the first one")
		f.assertEqual(virtualIPs, first.to, "it goes to")
		f.assertEqual(virtualIPs, f.listens, "the node listens at")

		pass(20 * ms)
		self.Lease = testLease
		f.assertEqual(self, f.store.given[0], "its own promise is for")
		f.assertEqual(held-20*ms, f.leaseLeft(), "lease")
		pass(testLease + 40*ms)
		f.assertEqual(true, f.wire.take()[0].Serves, "a later one says that it serves")
		f.assertEqual([]*cluster.State{f.store.newest, f.store.newest}, f.kernel.sought, "the addresses, once in a lease, are of")
	})
	withExchange(t, "its clients fail", func(f *exchangeFixture) {
		f.survive()
		f.Faulty = func() bool { return true }
		f.start()
		f.assertEqual(true, f.wire.take()[0].Faulty, "faulty")
	})
}

func TestAVoterAnswersEachRequestOnceQ2Q5(t *testing.T) {
	withExchange(t, "from the node that its log has", func(f *exchangeFixture) {
		f.survive()
		b := cluster.Node{Name: "b", ServerID: "new disk", Changed: 8, Lease: time.Second}
		f.store.newest.Nodes["b"] = b
		f.start()
		request := header{Request: 21, Changed: 3, Voters: f.store.votersSum(), Lease: testLease, Index: 11, Term: 3}
		f.hear("b", header{Request: 23, Voters: request.Voters, Lease: testLease, Index: 12, Term: 3})
		f.hear("new disk", request)
		f.assertEqual(map[logPosition]bool{{11, 3}: true}, f.store.caughtUp, "it catches up to")

		pass(testLease)
		var promised []uint64
		for _, m := range f.wire.take() {
			promised = append(promised, m.promised...)
		}
		f.assertEqual([]uint64{21}, promised, "promises")
		b.Changed, b.Lease = 3, testLease
		f.assertEqual([]cluster.Node{b}, f.store.given, "its log has promised")
	})
}

func TestWhichPeersServeByPromises(t *testing.T) {
	withExchange(t, "those that have said so within their lease", func(f *exchangeFixture) {
		f.hear("b", header{Serves: true, Lease: 2 * testLease})
		f.hear("c", header{Serves: true, Lease: testLease})
		pass(testLease)
		f.hear("d", header{Serves: true, Faulty: true, Lease: testLease})
		f.hear("e", header{Lease: testLease})
		f.assertEqual(nil, f.Lease.TakePromised(time.Now()), "error")
		f.assertEqual(map[string]bool{"b": false, "d": true}, f.serving(), "faulty")
	})
}

func TestBeaconsOrALeaseMakeANodeNoticedS23(t *testing.T) {
	for name, c := range map[string]struct {
		lease, pause time.Duration // from the end of the first beacons
		noticed      bool
	}{
		"a short break":              {pause: 40 * ms, noticed: true},
		"a long one":                 {pause: 110 * ms, noticed: false},
		"a long one beneath a lease": {lease: held, pause: testLease, noticed: true},
	} {
		withExchange(t, name, func(f *exchangeFixture) {
			f.state.Pair.Unaware = []string{"b"}
			stop := f.start()
			pass(390 * ms)
			f.assertEqual(false, f.Noticed(), "noticed before 4/3 of a lease")
			pass(20 * ms)
			f.assertEqual(true, f.Noticed(), "noticed after it")
			stop()
			f.inheritLease(c.lease)
			pass(c.pause)
			f.start()
			f.assertEqual(c.noticed, f.Noticed(), "noticed after the break")
		})
	}
}
