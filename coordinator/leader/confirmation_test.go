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
	answer := func(change func(*protocol.ProbeAnswer)) func(*scene) {
		return func(s *scene) {
			s.answer = func(_ string, a *protocol.ProbeAnswer) error {
				change(a)
				return nil
			}
		}
	}
	stepDown := func(term uint64) func(*scene) {
		return func(s *scene) {
			s.raft.Lead = cluster.Leadership{Term: term}
			s.leases.endBefore(term)
		}
	}
	for name, c := range map[string]struct {
		change func(*scene)
		want   error
	}{
		"the voter confirms":           {func(*scene) {}, nil},
		"it refuses":                   {func(s *scene) { s.answer = refuseProbe }, errNoQuorum},
		"and says why":                 {func(s *scene) { s.answer = refuseProbe }, protocol.ErrNotLeader},
		"it has a later term":          {answer(func(a *protocol.ProbeAnswer) { a.Term++ }), errNoQuorum},
		"it answers an earlier probe":  {answer(func(a *protocol.ProbeAnswer) { a.Nonce-- }), errNoQuorum},
		"Raft steps down in this term": {stepDown(sceneTerm), nil},
		"Raft steps down in the next":  {stepDown(sceneTerm + 1), protocol.ErrNotLeader},
	} {
		inScene(t, name, func(s *scene) {
			s.raft.voters = "ab"
			c.change(s)
			_, err := s.Grant(s.t.Context(), s.request("b"))
			assert.ErrorIs(s.t, err, c.want, "grant")
		})
	}
	inScene(t, "no answer fits two rounds", func(s *scene) {
		s.raft.voters = "ab"
		for range 2 {
			assert.NoError(s.t, s.ConfirmedBy(sceneTerm, s.raft.Servers()), "round")
		}
		assert.False(s.t, s.probes[0].Nonce == s.probes[1].Nonce, "the same nonce")
	})
	inScene(t, "a follower probes nobody", func(s *scene) {
		s.raft.voters = "ab"
		stepDown(sceneTerm + 1)(s)
		_, err := s.Grant(s.t.Context(), s.request("b"))
		assert.ErrorIs(s.t, err, protocol.ErrNotLeader, "grant")
		assert.Equal(s.t, 0, len(s.probes), "probes")
		assert.ErrorIs(s.t, s.renew(s.request("b")), protocol.ErrNotLeader, "a request that was confirmed before")
	})
	inScene(t, "a round confirms only its own term", func(s *scene) {
		go func() { assert.NoError(s.t, s.quorum.confirm(s.t.Context(), sceneTerm), "this term") }()
		time.Sleep(time.Millisecond)
		assert.ErrorIs(s.t, s.quorum.confirm(s.t.Context(), sceneTerm-1), errNoQuorum, "the term before")
	})
}

func TestARequestCountsFromItsArrivalP1V3(t *testing.T) {
	inScene(t, "its lease", func(s *scene) {
		time.Sleep(sceneLease / 2)
		s.raft.voters, s.answer = "ab", slowVoter(sceneLease/20)
		came := time.Now()
		_, err := s.Grant(s.t.Context(), s.request("b"))
		assert.NoError(s.t, err, "grant")
		s.wantDeathAfter(sceneWait - time.Since(came))
	})
	inScene(t, "one that was overtaken is no snapshot's", func(s *scene) {
		r := s.request("b")
		r.Lease, r.Number = sceneLease, 2
		assert.NoError(s.t, s.renew(r), "the later one")
		time.Sleep(sceneLease * 9 / 10)
		s.raft.voters, s.answer = "ab", slowVoter(sceneLease/4)
		r.Number = 1
		_, err := s.Grant(s.t.Context(), r)
		assert.NoError(s.t, err, "the earlier one")
	})
}

func TestAGrantPassesOnHowFarTheOthersAreP13(t *testing.T) {
	inScene(t, "b has released", func(s *scene) {
		r := s.request("b")
		r.Released = r.Applied
		assert.NoError(s.t, s.renew(r), "b's grant")
		g, err := s.Grant(s.t.Context(), s.request("a"))
		assert.NoError(s.t, err, "a's grant")
		assert.Equal(s.t, r.Released, g.Progress["b"].Released, "released")
	})
}

func TestARoundOfProbesConfirmsOnlyEarlierRequestsP2(t *testing.T) {
	asked := time.Now()
	for name, c := range map[string]struct {
		came time.Duration
		term uint64
		want int
	}{
		"before the round": {-1, sceneTerm, 1},
		"with it":          {0, sceneTerm, 0},
		"during it":        {1, sceneTerm, 0},
		"in another term":  {-1, sceneTerm + 1, 0},
	} {
		h := heartbeats{term: c.term, followers: map[string]*follower{
			"asks": {request: &protocol.Renewal{}, arrived: asked.Add(c.came)}, "does not ask": {},
		}}
		confirmed := h.takeRequests(sceneTerm, asked)
		if len(confirmed) != c.want {
			t.Errorf("a request came %s: %d are confirmed, want %d", name, len(confirmed), c.want)
		}
	}
}

// heartbeatBringsRequest has a server answer a heartbeat with a request of b.
func (s *scene) heartbeatBringsRequest(server string) {
	r := s.request("b")
	r.Confirms = sceneTerm
	message, err := json.Marshal(r)
	assert.NoError(s.t, err, "encode")
	s.Confirmed(sceneTerm, server, time.Now(), message)
}

func (s *scene) heartbeatGrants() bool { return s.GrantFor("id-b", sceneTerm).Number > 0 }

func TestWhichRequestsHeartbeatsConfirmP2(t *testing.T) {
	inScene(t, "none from another server", func(s *scene) {
		s.Confirmed(sceneTerm, "id-b", time.Now(), nil)
		s.heartbeatBringsRequest("id-c")
		assert.False(s.t, s.heartbeatGrants(), "granted")
	})
	inScene(t, "none once this node knows a later term", func(s *scene) {
		s.raft.Lead.Term++
		s.heartbeatBringsRequest("id-b")
		assert.False(s.t, s.heartbeatGrants(), "granted")
	})
	inScene(t, "none from before the term's first entry", func(s *scene) {
		s.raft.voters = "abcde"
		s.leases.begin(sceneTerm, time.Now(), time.Time{})
		s.heartbeatBringsRequest("id-b")
		s.leases.setReady(sceneTerm)
		s.Confirmed(sceneTerm, "id-c", time.Now(), nil)
		assert.False(s.t, s.heartbeatGrants(), "granted")
	})
	inScene(t, "late and empty answers take nothing back", func(s *scene) {
		s.raft.voters = "acdef"
		s.heartbeatBringsRequest("id-b")
		s.Confirmed(sceneTerm, "id-b", time.Now(), nil)
		s.Confirmed(sceneTerm, "id-c", time.Now(), nil)
		s.Confirmed(sceneTerm, "id-c", time.Now().Add(-time.Second), nil)
		assert.False(s.t, s.heartbeatGrants(), "granted by two of five")
		s.Confirmed(sceneTerm, "id-d", time.Now(), nil)
		assert.True(s.t, s.heartbeatGrants(), "granted by three")
	})
	for name, confirms := range map[string]bool{"probes confirm the rest": true, "unless voters refuse": false} {
		inScene(t, name, func(s *scene) {
			s.raft.voters = "abcde"
			if !confirms {
				s.answer = refuseProbe
			}
			go func() { _ = s.confirmRequests(s.t.Context()) }() // it ends with the test
			s.heartbeatBringsRequest("id-b")
			time.Sleep(s.timing.Renew)
			assert.Equal(s.t, confirms, s.heartbeatGrants(), "granted")
			s.Confirmed(sceneTerm, "id-c", time.Now(), nil)
			assert.Equal(s.t, !confirms, s.heartbeatGrants(), "granted by a later heartbeat")
		})
	}
	inScene(t, "probes under way confirm none", func(s *scene) {
		second := time.Now().Add(sceneLease / 20)
		s.raft.voters = "abcde"
		s.answer = func(voter string, a *protocol.ProbeAnswer) error {
			if time.Now().After(second) {
				return refuseProbe(voter, a)
			}
			return slowVoter(sceneLease/10)(voter, a)
		}
		go func() { _ = s.confirmRequests(s.t.Context()) }()
		s.heartbeatBringsRequest("id-b")
		time.Sleep(time.Until(second))
		s.heartbeatBringsRequest("id-b")
		time.Sleep(s.timing.Renew)
		assert.False(s.t, s.heartbeatGrants(), "granted")
	})
}

func TestTheLatestAnswerToAFormerLeaderCountsP6(t *testing.T) {
	inScene(t, "also if it comes first", func(s *scene) {
		s.raft.voters = "bc"
		s.NoteVoters()
		time.Sleep(time.Minute)
		s.raft.voters = "cb" // another order is no change
		s.answer = func(voter string, a *protocol.ProbeAnswer) error {
			a.Before = new(time.Second)
			if voter == "c" {
				time.Sleep(time.Millisecond)
				a.Before = new(2 * time.Second)
			}
			return nil
		}
		asked := time.Now()
		last, err := s.quorum.lastConfirmation(sceneTerm)
		assert.NoError(s.t, err, "probes")
		assert.Equal(s.t, time.Second, asked.Sub(last), "age")
	})
	inScene(t, "but only in its term", func(s *scene) {
		s.leases.setFormerConfirmed(sceneTerm-1, "b", time.Now().Add(-time.Minute))
		s.wantDeathAfter(sceneWait)
	})
}

func TestACommandWaitsForASecondDiskI5(t *testing.T) {
	const copying = 100 * time.Millisecond
	leads := cluster.Leadership{Term: sceneTerm, Self: true, Addr: "a"}
	for name, c := range map[string]struct {
		servers     string
		afterCommit cluster.Leadership
		copy, want  time.Duration
	}{
		"there is none":           {"a", leads, copying, 0},
		"until it has the entry":  {"ab", leads, copying, copying},
		"for a lease at most":     {"ab", leads, time.Hour, sceneLease},
		"also if nobody leads":    {"ab", cluster.Leadership{}, copying, copying},
		"the next leader has all": {"ab", cluster.Leadership{Addr: "b"}, copying, 0},
	} {
		inScene(t, name, func(s *scene) {
			began := time.Now()
			s.raft.voters, s.raft.copiedAt = c.servers, began.Add(c.copy)
			s.raft.OnPropose = func(cluster.Command) { s.raft.Lead = c.afterCommit }
			_, err := s.Propose(s.t.Context(), cluster.Command{SetOut: &cluster.SetOut{Node: "b"}})
			assert.NoError(s.t, err, "command")
			assert.Equal(s.t, c.want, time.Since(began).Truncate(copying), "wait")
		})
	}
}
