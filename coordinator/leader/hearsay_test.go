package leader

import (
	"testing"
	"testing/synctest"
	"time"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/lease"
	"earshot/raftstore/cluster"
)

// The latest answer of a majority is what counts: each grant was confirmed by a
// majority, too.
func TestTheLastAnswerOfAMajorityCountsP6(t *testing.T) {
	const sec = time.Second
	for name, tc := range map[string]struct {
		before map[string]time.Duration
		want   time.Duration // ago
		fails  bool
	}{
		"the other's is later":  {before: map[string]time.Duration{"b:7440": 2 * sec}, want: 2 * sec, fails: false},
		"its own is later":      {before: map[string]time.Duration{"c:7440": 20 * sec}, want: 10 * sec, fails: false},
		"the others do not say": {want: 0, fails: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				v := &fakeVoters{terms: map[string]uint64{"b:7440": coordtest.Term, "c:7440": coordtest.Term}, before: tc.before}
				v.Lead = cluster.Leadership{Term: coordtest.Term}
				q := v.quorum(t)
				q.votersSince()
				time.Sleep(10 * sec)
				now := time.Now()
				got, err := q.lastConfirmation(coordtest.Term)
				if (err != nil) != tc.fails || err == nil && now.Sub(got) != tc.want {
					t.Errorf("%v ago, %v", now.Sub(got), err)
				}
				synctest.Wait()
			})
		})
	}
}

// Before the voters changed, a majority may have been one that has none of
// today's in it.
func TestNoAnswerFromBeforeTheVotersChangedCountsP6(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := &fakeVoters{
			terms:  map[string]uint64{"b:7440": coordtest.Term, "c:7440": coordtest.Term},
			before: map[string]time.Duration{"b:7440": time.Hour, "c:7440": time.Hour},
		}
		v.Lead = cluster.Leadership{Term: coordtest.Term}
		q := v.quorum(t)
		q.voter = lease.NewVoter("a", v, time.Now().Add(-time.Hour))
		assertConfirmedAgo := func(why string, assertConfirmedAgo time.Duration) {
			t.Helper()
			now := time.Now()
			if got, err := q.lastConfirmation(coordtest.Term); err != nil || now.Sub(got) != assertConfirmedAgo {
				t.Errorf("%s: %v ago, %v; want %v", why, now.Sub(got), err, assertConfirmedAgo)
			}
			synctest.Wait()
		}
		q.votersSince()
		time.Sleep(time.Minute)
		assertConfirmedAgo("since the start", time.Minute)
		v.more = []cluster.Server{{ID: "id-e", Addr: "e:7440"}}
		time.Sleep(time.Minute)
		assertConfirmedAgo("one has come that has no vote", 2*time.Minute)
		v.more[0].Voter = true
		q.votersSince()
		time.Sleep(time.Minute)
		assertConfirmedAgo("it has got one", time.Minute)
	})
}
