package promise

import (
	"strings"
	"testing"
	"time"

	"earshot/raftstore/cluster"
)

// serving returns the peers of Serving, which are nil unless the node serves by promises alone.
func (s *site) serving() map[string]bool {
	s.t.Helper()
	faulty, serving := s.Serving()
	s.want("serving", serving, faulty != nil)
	return faulty
}

func (s *site) warnings() int { return strings.Count(s.log.String(), "level=WARN") }

func TestANodeServesByPromisesUntilALeaderIsBackQ1Q7(t *testing.T) {
	onSite(t, "twice", func(s *site) {
		s.survive()
		s.wire.answeredBy("b")
		overdue := 0
		s.Overdue = func() { s.record(func() { overdue++ }) }
		s.grantFor(9)
		s.start()
		for outages := range 2 {
			s.wire.take()
			pass(100 * ms)
			s.want("steps under a fresh grant", s.wire.polls, 0)
			s.want("fenced under it", s.kernel.fenced, false)

			s.Lease.Overdue <- struct{}{}
			pass(held - 101*ms)
			s.want("calls of Overdue", overdue, outages+1)
			s.want("renewed before the grant ends", s.leaseLeft() > held/2, true)
			s.want("fenced before it ends", s.kernel.fenced, false)
			s.want("serves before it ends", s.serving() != nil, false)
			s.want("warnings before it ends", s.warnings(), outages)

			pass(20 * ms)
			s.want("fenced after it", s.kernel.fenced, true)
			s.wire.take()
			for range 10 {
				pass(100 * ms)
				s.want("serves after it", s.serving() != nil, true)
			}
			s.want("requests in a second", len(s.wire.take()), 20)
			s.want("warnings", s.warnings(), outages+1)

			s.wire.answeredBy("")
			pass(2 * testLease)
			s.want("lease without promises", s.leaseLeft(), time.Duration(0))
			s.want("serves without promises", s.serving() != nil, false)
			sent := s.wire.take()
			s.want("says that it serves", sent[len(sent)-1].Serves, false)

			s.grantFor(9)
			s.wire.answeredBy("b")
			pass(70 * ms)
			s.want("fenced when the leader is back", s.kernel.fenced, false)
			s.want("serves by promises then", s.serving() != nil, false)
			s.grantFor(9)
		}
	})
	onSite(t, "no service survives any more", func(s *site) {
		s.kernel.fenced = true
		s.start()
		s.Lease.Overdue <- struct{}{}
		pass(time.Second)
		s.want("fenced", s.kernel.fenced, false)
		s.want("beacons", len(s.wire.take()), 0)
	})
}

func TestWhatABeaconSaysQ1Q3Q5S23(t *testing.T) {
	onSite(t, "the log is ahead of the state", func(s *site) {
		s.survive()
		self := cluster.Node{Name: "a", ServerID: "a", Changed: 7, Lease: time.Second}
		s.store.newest.Nodes["a"] = self
		s.store.newest.Epoch, s.store.newest.Pair.Since = 6, 8
		s.wire.answeredBy("b")
		s.start()
		first := s.wire.take()[0]
		want := header{Request: first.Request, Changed: 7, Voters: s.store.votersSum(), Lease: testLease, Index: 9, Term: 2, Epoch: 4, Pair: 8}
		s.want("the first one", first.header, want)
		s.want("it goes to", first.to, virtualIPs)
		s.want("the node listens at", s.listens, virtualIPs)

		pass(20 * ms)
		self.Lease = testLease
		s.want("its own promise is for", s.store.given[0], self)
		s.want("lease", s.leaseLeft(), held-20*ms)
		pass(testLease + 40*ms)
		s.want("a later one says that it serves", s.wire.take()[0].Serves, true)
		s.want("the addresses, once in a lease, are of", s.kernel.sought, []*cluster.State{s.store.newest, s.store.newest})
	})
	onSite(t, "its clients fail", func(s *site) {
		s.survive()
		s.Faulty = func() bool { return true }
		s.start()
		s.want("faulty", s.wire.take()[0].Faulty, true)
	})
}

func TestAVoterAnswersEachRequestOnceQ2Q5(t *testing.T) {
	onSite(t, "from the node that its log has", func(s *site) {
		s.survive()
		b := cluster.Node{Name: "b", ServerID: "new disk", Changed: 8, Lease: time.Second}
		s.store.newest.Nodes["b"] = b
		s.start()
		request := header{Request: 21, Changed: 3, Voters: s.store.votersSum(), Lease: testLease, Index: 11, Term: 3}
		s.hear("b", header{Request: 23, Voters: request.Voters, Lease: testLease, Index: 12, Term: 3})
		s.hear("new disk", request)
		s.want("it catches up to", s.store.caughtUp, map[position]bool{{11, 3}: true})

		pass(testLease)
		var promised []uint64
		for _, m := range s.wire.take() {
			promised = append(promised, m.promised...)
		}
		s.want("promises", promised, []uint64{21})
		b.Changed, b.Lease = 3, testLease
		s.want("its log has promised", s.store.given, []cluster.Node{b})
	})
}

func TestWhichPeersServeByPromises(t *testing.T) {
	onSite(t, "those that have said so within their lease", func(s *site) {
		s.hear("b", header{Serves: true, Lease: 2 * testLease})
		s.hear("c", header{Serves: true, Lease: testLease})
		pass(testLease)
		s.hear("d", header{Serves: true, Faulty: true, Lease: testLease})
		s.hear("e", header{Lease: testLease})
		s.want("error", s.Lease.TakePromised(time.Now()), nil)
		s.want("faulty", s.serving(), map[string]bool{"b": false, "d": true})
	})
}

func TestBeaconsOrALeaseMakeANodeNoticedS23(t *testing.T) {
	for name, c := range map[string]struct {
		lease, pause time.Duration // from the end of the first beacons
		noticed      bool
	}{
		"a short break":              {0, 40 * ms, true},
		"a long one":                 {0, 110 * ms, false},
		"a long one beneath a lease": {held, testLease, true},
	} {
		onSite(t, name, func(s *site) {
			s.state.Pair.Unaware = []string{"b"}
			stop := s.start()
			pass(390 * ms)
			s.want("noticed before 4/3 of a lease", s.Noticed(), false)
			pass(20 * ms)
			s.want("noticed after it", s.Noticed(), true)
			stop()
			s.inheritLease(c.lease)
			pass(c.pause)
			s.start()
			s.want("noticed after the break", s.Noticed(), c.noticed)
		})
	}
}
