package leader

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/leader/plan"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// P4: a node that is heard again is not forgotten, and one that is being
// forgotten is granted nothing.
func TestForgettingAndGrantingExcludeEachOtherP4(t *testing.T) {
	h := coordtest.NewHistory(t)
	h.Join("a", 1)
	h.Join("b", 1)
	h.Must(cluster.Command{NodeDead: &cluster.NodeDead{Node: "b", Term: coordtest.Term, Epoch: h.State.Epoch}})
	b, now := h.State.Nodes["b"], time.Now()
	l := &newLeader(t, 300*time.Millisecond, coordtest.NewStore(h)).leases
	l.begin(coordtest.Term, now, time.Time{})
	l.setReady(coordtest.Term)
	_, err := l.declareDeadAgain(now, coordtest.Term, h.State, h.State.Nodes["a"])
	require.ErrorIs(t, err, cluster.ErrAlive, "condemned alive")
	_, err = l.declareDeadAgain(now, coordtest.Term, h.State, b)
	require.ErrorIs(t, err, protocol.ErrMayLive, "condemned within the leader's grace")
	later := now.Add(time.Second)
	request := protocol.Renewal{Node: "b", ServerID: "id-b", Applied: h.State.Index, Released: h.State.Index}
	grant := func(at time.Time) error {
		_, err := l.grant(at, at, coordtest.Term, coordtest.NewStore(h), request)
		return err
	}
	require.NoError(t, grant(later))
	_, err = l.declareDeadAgain(later, coordtest.Term, h.State, b)
	require.ErrorIs(t, err, protocol.ErrMayLive, "condemned with a lease")
	later = later.Add(time.Second)
	_, err = l.declareDeadAgain(later, coordtest.Term, h.State, b)
	require.NoError(t, err)
	require.ErrorIs(t, grant(later), errDeclaredDead, "granted while it is being forgotten")
	l.endDeath(coordtest.Term, death{node: "b"}, 0, nil)
	_, err = l.declareDeadAgain(later, coordtest.Term+1, h.State, b)
	require.ErrorIs(t, err, protocol.ErrNotReady, "condemned in another term")
}

func TestAForgottenNodesBucketsWithoutAnHeirWaitForTheNextPlan(t *testing.T) {
	h := coordtest.NewHistory(t)
	h.Join("a", 1)
	h.Join("b", 1)
	h.Define("web", 4)
	h.Must(cluster.Command{Pin: &cluster.Pin{Service: "web", Buckets: "0-3", Node: "b"}})
	h.Must(cluster.Command{SetOut: &cluster.SetOut{Node: "a", Out: true}})
	for _, c := range []cluster.Command{
		{NodeDead: &cluster.NodeDead{Node: "b", Term: coordtest.Term, Epoch: h.State.Epoch, Moves: plan.AfterDeath(h.State, "b")}},
	} {
		h.Must(c)
	}
	h.Must(cluster.Command{Forget: &cluster.Forget{Node: "b", Term: coordtest.Term, Epoch: h.State.Epoch, Moves: plan.AfterDeath(h.State, "b")}})
	if got := h.Counts("web"); got[""] != 4 {
		t.Fatalf("owners %v", got)
	}
	h.Must(cluster.Command{SetOut: &cluster.SetOut{Node: "a"}})
	h.Replan()
	if got := h.Counts("web"); got["a"] != 4 {
		t.Fatalf("owners %v", got)
	}
}

// voteRecordingStore records what is done to the votes.
type voteRecordingStore struct {
	*coordtest.Store
	servers []cluster.Server
	did     []string
}

func (s *voteRecordingStore) Servers() []cluster.Server { return s.servers }

func (s *voteRecordingStore) Vote(_ context.Context, server cluster.Server, vote bool) error {
	for i := range s.servers {
		if s.servers[i].ID == server.ID {
			s.servers[i].Voter = vote
		}
	}
	s.did = append(s.did, map[bool]string{true: "promote ", false: "demote "}[vote]+server.ID)
	return nil
}

func (s *voteRecordingStore) Expel(_ context.Context, id string) error {
	s.did = append(s.did, "remove "+id)
	return nil
}

// A vote moves after a minute, whoever led meanwhile.
func TestRegistrarWaitsBeforeItMovesAVote(t *testing.T) {
	h := coordtest.NewHistory(t)
	store := &voteRecordingStore{Store: coordtest.NewLeader(h)}
	for _, name := range []string{"a", "b", "c", "d", "e", "f"} {
		h.Join(name, 1)
		store.servers = append(store.servers, cluster.Server{ID: "id-" + name, Voter: name != "f"})
	}
	h.Must(cluster.Command{NodeDead: &cluster.NodeDead{Node: "e", Term: coordtest.Term, Epoch: h.State.Epoch}})
	now := time.Now()
	l := newLeader(t, 300*time.Millisecond, store)
	l.leases.begin(coordtest.Term, now, time.Time{})
	l.leases.setReady(coordtest.Term)
	step := func(after time.Duration) string {
		now = now.Add(after)
		r := protocol.Renewal{Node: "f", ServerID: "id-f", Applied: h.State.Index, Released: h.State.Index}
		if _, err := l.leases.grant(now, now, coordtest.Term, store, r); err != nil && l.leases.ready {
			t.Fatal(err)
		}
		store.did = nil
		l.voters.step(t.Context(), now)
		return strings.Join(store.did, ", ")
	}
	for _, c := range []struct {
		after time.Duration
		want  string
	}{
		{0, ""}, {59 * time.Second, ""}, {2 * time.Second, "demote id-e"}, {time.Second, "promote id-f"}, {time.Second, ""},
	} {
		assert.Equal(t, c.want, step(c.after), "%v later", c.after)
	}
	store.servers = append(store.servers, cluster.Server{ID: "id-x"})
	step(0)
	assert.Equal(t, "remove id-x", step(61*time.Second), "a server that is no node's")
	store.servers = append(store.servers, cluster.Server{ID: "id-y"})
	store.Lead.Self = false
	step(0)
	assert.Empty(t, step(61*time.Second), "one that does not lead acts")
	store.Lead.Self = true
	assert.Equal(t, "remove id-x", step(time.Second), "what it has seen before it led")
	l.leases.ready = false
	assert.Empty(t, step(time.Second), "a leader that does not know its own log acts")
}

// haltedStore cannot read its log any more.
type haltedStore struct {
	*coordtest.Store
	gave int
}

func (s *haltedStore) Halted() error { return cluster.ErrVersion }

func (s *haltedStore) Transfer(context.Context) error {
	s.gave++
	return nil
}

// A program that is too old for the log cannot apply its own first entry, and
// would lead a cluster without leases for ever.
func TestHaltedLeaderGivesWay(t *testing.T) {
	store := &haltedStore{Store: coordtest.NewLeader(coordtest.NewHistory(t))}
	l := newLeader(t, 300*time.Millisecond, store)
	if err := l.step(t.Context()); err != nil || store.gave != 1 || l.term != 0 {
		t.Errorf("%v, handed over %d times, leads in term %d", err, store.gave, l.term)
	}
}
