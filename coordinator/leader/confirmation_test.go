package leader

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

func TestAGrantNeedsAConfirmationP2(t *testing.T) {
	answer := func(change func(*protocol.ProbeAnswer)) func(*leaderFixture) {
		return func(f *leaderFixture) {
			f.answer = func(_ string, a *protocol.ProbeAnswer) error {
				change(a)
				return nil
			}
		}
	}
	stepDown := func(term uint64) func(*leaderFixture) {
		return func(f *leaderFixture) {
			f.raft.Lead = cluster.Leadership{Term: term}
			f.leases.endBefore(term)
		}
	}
	for name, c := range map[string]struct {
		change func(*leaderFixture)
		want   error
	}{
		"the voter confirms":           {func(*leaderFixture) {}, nil},
		"it refuses":                   {func(f *leaderFixture) { f.answer = refuseProbe }, errNoQuorum},
		"and says why":                 {func(f *leaderFixture) { f.answer = refuseProbe }, protocol.ErrNotLeader},
		"it has a later term":          {answer(func(a *protocol.ProbeAnswer) { a.Term++ }), errNoQuorum},
		"it answers an earlier probe":  {answer(func(a *protocol.ProbeAnswer) { a.Nonce-- }), errNoQuorum},
		"Raft steps down in this term": {stepDown(fixtureTerm), nil},
		"Raft steps down in the next":  {stepDown(fixtureTerm + 1), protocol.ErrNotLeader},
	} {
		withLeader(t, name, func(f *leaderFixture) {
			f.raft.voters = "ab"
			c.change(f)
			_, err := f.Grant(f.t.Context(), f.request("b"))
			assert.ErrorIs(f.t, err, c.want, "grant")
		})
	}
	withLeader(t, "no answer fits two rounds", func(f *leaderFixture) {
		f.raft.voters = "ab"
		for range 2 {
			assert.NoError(f.t, f.ConfirmedBy(fixtureTerm, f.raft.Servers()), "round")
		}
		assert.False(f.t, f.probes[0].Nonce == f.probes[1].Nonce, "the same nonce")
	})
	withLeader(t, "a follower probes nobody", func(f *leaderFixture) {
		f.raft.voters = "ab"
		stepDown(fixtureTerm + 1)(f)
		_, err := f.Grant(f.t.Context(), f.request("b"))
		assert.ErrorIs(f.t, err, protocol.ErrNotLeader, "grant")
		assert.Equal(f.t, 0, len(f.probes), "probes")
		assert.ErrorIs(f.t, f.renew(f.request("b")), protocol.ErrNotLeader, "a request that was confirmed before")
	})
	withLeader(t, "a round confirms only its own term", func(f *leaderFixture) {
		go func() { assert.NoError(f.t, f.quorum.confirm(f.t.Context(), fixtureTerm), "this term") }()
		time.Sleep(time.Millisecond)
		assert.ErrorIs(f.t, f.quorum.confirm(f.t.Context(), fixtureTerm-1), errNoQuorum, "the term before")
	})
}

func TestARequestCountsFromItsArrivalP1V3(t *testing.T) {
	withLeader(t, "its lease", func(f *leaderFixture) {
		time.Sleep(fixtureLease / 2)
		f.raft.voters, f.answer = "ab", slowVoter(fixtureLease/20)
		came := time.Now()
		_, err := f.Grant(f.t.Context(), f.request("b"))
		assert.NoError(f.t, err, "grant")
		f.assertDeathAfter(fixtureWait - time.Since(came))
	})
	withLeader(t, "one that was overtaken is no snapshot's", func(f *leaderFixture) {
		r := f.request("b")
		r.Lease, r.Number = fixtureLease, 2
		assert.NoError(f.t, f.renew(r), "the later one")
		time.Sleep(fixtureLease * 9 / 10)
		f.raft.voters, f.answer = "ab", slowVoter(fixtureLease/4)
		r.Number = 1
		_, err := f.Grant(f.t.Context(), r)
		assert.NoError(f.t, err, "the earlier one")
	})
}

func TestAGrantPassesOnHowFarTheOthersAreP13(t *testing.T) {
	withLeader(t, "b has released", func(f *leaderFixture) {
		r := f.request("b")
		r.Released = r.Applied
		assert.NoError(f.t, f.renew(r), "b's grant")
		g, err := f.Grant(f.t.Context(), f.request("a"))
		assert.NoError(f.t, err, "a's grant")
		assert.Equal(f.t, r.Released, g.Progress["b"].Released, "released")
	})
}

func TestARoundOfProbesConfirmsOnlyEarlierRequestsP2(t *testing.T) {
	asked := time.Now()
	for name, c := range map[string]struct {
		arrival time.Duration
		term    uint64
		want    int
	}{
		"before the round": {arrival: -1, term: fixtureTerm, want: 1},
		"with it":          {term: fixtureTerm, want: 0},
		"during it":        {arrival: 1, term: fixtureTerm, want: 0},
		"in another term":  {arrival: -1, term: fixtureTerm + 1, want: 0},
	} {
		h := heartbeats{term: c.term, followers: map[string]*follower{
			"asks": {request: &protocol.Renewal{}, arrived: asked.Add(c.arrival)}, "does not ask": {},
		}}
		confirmed := h.takeRequests(fixtureTerm, asked)
		if len(confirmed) != c.want {
			t.Errorf("a request came %s: %d are confirmed, want %d", name, len(confirmed), c.want)
		}
	}
}

// heartbeatBringsRequest has a server answer a heartbeat with a request of b.
func (f *leaderFixture) heartbeatBringsRequest(server string) {
	r := f.request("b")
	r.Confirms = fixtureTerm
	message, err := json.Marshal(r)
	assert.NoError(f.t, err, "encode")
	f.Confirmed(fixtureTerm, server, time.Now(), message)
}

func (f *leaderFixture) heartbeatGrants() bool { return f.GrantFor("id-b", fixtureTerm).Number > 0 }

func TestWhichRequestsHeartbeatsConfirmP2(t *testing.T) {
	withLeader(t, "none from another server", func(f *leaderFixture) {
		f.Confirmed(fixtureTerm, "id-b", time.Now(), nil)
		f.heartbeatBringsRequest("id-c")
		assert.False(f.t, f.heartbeatGrants(), "granted")
	})
	withLeader(t, "none once this node knows a later term", func(f *leaderFixture) {
		f.raft.Lead.Term++
		f.heartbeatBringsRequest("id-b")
		assert.False(f.t, f.heartbeatGrants(), "granted")
	})
	withLeader(t, "none from before the term's first entry", func(f *leaderFixture) {
		f.raft.voters = "abcde"
		f.leases.begin(fixtureTerm, time.Now(), time.Time{})
		f.heartbeatBringsRequest("id-b")
		f.leases.setReady(fixtureTerm)
		f.Confirmed(fixtureTerm, "id-c", time.Now(), nil)
		assert.False(f.t, f.heartbeatGrants(), "granted")
	})
	withLeader(t, "late and empty answers take nothing back", func(f *leaderFixture) {
		f.raft.voters = "acdef"
		f.heartbeatBringsRequest("id-b")
		f.Confirmed(fixtureTerm, "id-b", time.Now(), nil)
		f.Confirmed(fixtureTerm, "id-c", time.Now(), nil)
		f.Confirmed(fixtureTerm, "id-c", time.Now().Add(-time.Second), nil)
		assert.False(f.t, f.heartbeatGrants(), "granted by two of five")
		f.Confirmed(fixtureTerm, "id-d", time.Now(), nil)
		assert.True(f.t, f.heartbeatGrants(), "granted by three")
	})
	for name, confirms := range map[string]bool{"probes confirm the rest": true, "unless voters refuse": false} {
		withLeader(t, name, func(f *leaderFixture) {
			f.raft.voters = "abcde"
			if !confirms {
				f.answer = refuseProbe
			}
			go func() { _ = f.confirmRequests(f.t.Context()) }() // it ends with the test
			f.heartbeatBringsRequest("id-b")
			time.Sleep(f.timing.Renew)
			assert.Equal(f.t, confirms, f.heartbeatGrants(), "granted")
			f.Confirmed(fixtureTerm, "id-c", time.Now(), nil)
			assert.Equal(f.t, !confirms, f.heartbeatGrants(), "granted by a later heartbeat")
		})
	}
	withLeader(t, "probes under way confirm none", func(f *leaderFixture) {
		second := time.Now().Add(fixtureLease / 20)
		f.raft.voters = "abcde"
		f.answer = func(voter string, a *protocol.ProbeAnswer) error {
			if time.Now().After(second) {
				return refuseProbe(voter, a)
			}
			return slowVoter(fixtureLease/10)(voter, a)
		}
		go func() { _ = f.confirmRequests(f.t.Context()) }()
		f.heartbeatBringsRequest("id-b")
		time.Sleep(time.Until(second))
		f.heartbeatBringsRequest("id-b")
		time.Sleep(f.timing.Renew)
		assert.False(f.t, f.heartbeatGrants(), "granted")
	})
}

func TestTheLatestAnswerToAFormerLeaderCountsP6(t *testing.T) {
	withLeader(t, "also if it comes first", func(f *leaderFixture) {
		f.raft.voters = "bc"
		f.NoteVoters()
		time.Sleep(time.Minute)
		f.raft.voters = "cb" // another order is no change
		f.answer = func(voter string, a *protocol.ProbeAnswer) error {
			a.Before = new(time.Second)
			if voter == "c" {
				time.Sleep(time.Millisecond)
				a.Before = new(2 * time.Second)
			}
			return nil
		}
		asked := time.Now()
		last, err := f.quorum.lastConfirmation(fixtureTerm)
		assert.NoError(f.t, err, "probes")
		assert.Equal(f.t, time.Second, asked.Sub(last), "age")
	})
	withLeader(t, "but only in its term", func(f *leaderFixture) {
		f.leases.setFormerConfirmed(fixtureTerm-1, "b", time.Now().Add(-time.Minute))
		f.assertDeathAfter(fixtureWait)
	})
}

func TestACommandWaitsForASecondDiskI5(t *testing.T) {
	const copying = 100 * time.Millisecond
	leads := cluster.Leadership{Term: fixtureTerm, Self: true, Addr: "a"}
	for name, c := range map[string]struct {
		servers     string
		afterCommit cluster.Leadership
		copy, want  time.Duration
	}{
		"there is none":           {servers: "a", afterCommit: leads, copy: copying, want: 0},
		"until it has the entry":  {servers: "ab", afterCommit: leads, copy: copying, want: copying},
		"for a lease at most":     {servers: "ab", afterCommit: leads, copy: time.Hour, want: fixtureLease},
		"also if nobody leads":    {servers: "ab", copy: copying, want: copying},
		"the next leader has all": {servers: "ab", afterCommit: cluster.Leadership{Addr: "b"}, copy: copying, want: 0},
	} {
		withLeader(t, name, func(f *leaderFixture) {
			began := time.Now()
			f.raft.voters, f.raft.copiedAt = c.servers, began.Add(c.copy)
			f.raft.OnPropose = func(cluster.Command) { f.raft.Lead = c.afterCommit }
			_, err := f.Propose(f.t.Context(), cluster.Command{SetOut: &cluster.SetOut{Node: "b"}})
			assert.NoError(f.t, err, "command")
			assert.Equal(f.t, c.want, time.Since(began).Truncate(copying), "wait")
		})
	}
}
