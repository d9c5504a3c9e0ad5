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
	f.assertEqual("serving", serving, faulty != nil)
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
			f.assertEqual("steps under a fresh grant", f.wire.polls, 0)
			f.assertEqual("fenced under it", f.kernel.fenced, false)

			f.Lease.Overdue <- struct{}{}
			pass(held - 101*ms)
			f.assertEqual("calls of Overdue", overdue, outages+1)
			f.assertEqual("renewed before the grant ends", f.leaseLeft() > held/2, true)
			f.assertEqual("fenced before it ends", f.kernel.fenced, false)
			f.assertEqual("serves before it ends", f.serving() != nil, false)
			f.assertEqual("warnings before it ends", f.warnings(), outages)

			pass(20 * ms)
			f.assertEqual("fenced after it", f.kernel.fenced, true)
			f.wire.take()
			for range 10 {
				pass(100 * ms)
				f.assertEqual("serves after it", f.serving() != nil, true)
			}
			f.assertEqual("requests in a second", len(f.wire.take()), 20)
			f.assertEqual("warnings", f.warnings(), outages+1)

			f.wire.answeredBy("")
			pass(2 * testLease)
			f.assertEqual("lease without promises", f.leaseLeft(), time.Duration(0))
			f.assertEqual("serves without promises", f.serving() != nil, false)
			sent := f.wire.take()
			f.assertEqual("says that it serves", sent[len(sent)-1].Serves, false)

			f.grantFor(9)
			f.wire.answeredBy("b")
			pass(70 * ms)
			f.assertEqual("fenced when the leader is back", f.kernel.fenced, false)
			f.assertEqual("serves by promises then", f.serving() != nil, false)
			f.grantFor(9)
		}
	})
	withExchange(t, "no service survives any more", func(f *exchangeFixture) {
		f.kernel.fenced = true
		f.start()
		f.Lease.Overdue <- struct{}{}
		pass(time.Second)
		f.assertEqual("fenced", f.kernel.fenced, false)
		f.assertEqual("beacons", len(f.wire.take()), 0)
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
		f.assertEqual("the first one", first.header, want)
		f.assertEqual("it goes to", first.to, virtualIPs)
		f.assertEqual("the node listens at", f.listens, virtualIPs)

		pass(20 * ms)
		self.Lease = testLease
		f.assertEqual("its own promise is for", f.store.given[0], self)
		f.assertEqual("lease", f.leaseLeft(), held-20*ms)
		pass(testLease + 40*ms)
		f.assertEqual("a later one says that it serves", f.wire.take()[0].Serves, true)
		f.assertEqual("the addresses, once in a lease, are of", f.kernel.sought, []*cluster.State{f.store.newest, f.store.newest})
	})
	withExchange(t, "its clients fail", func(f *exchangeFixture) {
		f.survive()
		f.Faulty = func() bool { return true }
		f.start()
		f.assertEqual("faulty", f.wire.take()[0].Faulty, true)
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
		f.assertEqual("it catches up to", f.store.caughtUp, map[logPosition]bool{{11, 3}: true})

		pass(testLease)
		var promised []uint64
		for _, m := range f.wire.take() {
			promised = append(promised, m.promised...)
		}
		f.assertEqual("promises", promised, []uint64{21})
		b.Changed, b.Lease = 3, testLease
		f.assertEqual("its log has promised", f.store.given, []cluster.Node{b})
	})
}

func TestWhichPeersServeByPromises(t *testing.T) {
	withExchange(t, "those that have said so within their lease", func(f *exchangeFixture) {
		f.hear("b", header{Serves: true, Lease: 2 * testLease})
		f.hear("c", header{Serves: true, Lease: testLease})
		pass(testLease)
		f.hear("d", header{Serves: true, Faulty: true, Lease: testLease})
		f.hear("e", header{Lease: testLease})
		f.assertEqual("error", f.Lease.TakePromised(time.Now()), nil)
		f.assertEqual("faulty", f.serving(), map[string]bool{"b": false, "d": true})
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
			f.assertEqual("noticed before 4/3 of a lease", f.Noticed(), false)
			pass(20 * ms)
			f.assertEqual("noticed after it", f.Noticed(), true)
			stop()
			f.inheritLease(c.lease)
			pass(c.pause)
			f.start()
			f.assertEqual("noticed after the break", f.Noticed(), c.noticed)
		})
	}
}
