package status

import (
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/api"
	"earshot/coordinator/coordtest"
	"earshot/coordinator/leader"
	"earshot/coordinator/protocol"
	"earshot/coordinator/status/warning"
	"earshot/raftstore/cause"
	"earshot/raftstore/cluster"
)

// activePair has the nodes a and b. a has the service db, with quorum_loss: fence.
func activePair(t *testing.T, roleBy string) *coordtest.History {
	h := coordtest.NewHistory(t)
	h.Join("a", 1)
	h.Join("b", 1)
	db := cluster.Service{Definition: coordtest.Definition("db", 1), Map: coordtest.MapOf(cluster.Slot{Owner: "a"})}
	db.Active, db.RoleBy = cluster.ActiveOne, roleBy
	h.State.Services["db"] = db
	return h
}

func textOf(all []warning.Warning) string {
	var texts []string
	for _, w := range all {
		texts = append(texts, w.Text)
	}
	return strings.Join(texts, "\n")
}

func TestTwoNodesWithFenceAskForAWitnessAndNameTheVoterO12(t *testing.T) {
	h := activePair(t, cluster.RoleByDatabase)
	s := api.Status{
		Nodes:    []api.NodeStatus{{Name: "a"}, {Name: "b", Voter: true}},
		Services: []api.ServiceStatus{{Name: "db", Active: cluster.ActiveOne}},
	}
	const want = "db will stop if b fails, because no other node votes; a witness or a third node prevents that"
	assert.Equal(t, want, VoteWarning(s))
	s.Cluster.Survives, s.Services = true, append(s.Services, api.ServiceStatus{Name: "web", ServedAlone: true})
	assert.Equal(t, want, VoteWarning(s), "beside a service with survive")
	s.Services = s.Services[1:]
	assert.Empty(t, VoteWarning(s))

	observer := observerOf(h.State)
	observer.mapped = readMap(h.State, nil, byLeader)
	for _, text := range []string{textOf(observer.warnings(h.State)), SizeWarning(2, []cluster.Definition{h.State.Services["db"].Definition})} {
		assert.Contains(t, text, "witness")
		assert.NotContains(t, text, "survive")
	}
	assert.Contains(t, warning.OnlyVote.Remedy, "unsafe for a server with data")
}

func TestWithoutAPrimaryNoNodeIsActiveO4O7(t *testing.T) {
	for roleBy, want := range map[string]string{cluster.RoleByDatabase: "none is active", cluster.RoleByEarshot: "its clients go to"} {
		for _, answers := range []bool{false, true} {
			st := activePair(t, roleBy).State
			for name, n := range st.Nodes {
				n.NotReady, n.FallbackReady = map[string]string{"db": cause.ReplicaText}, map[string]bool{"db": answers}
				st.Nodes[name] = n
			}
			all := serviceWarnings(st, byLeader)
			if len(all) != 1 || !strings.Contains(all[0].Text, want) {
				t.Errorf("role_by: %s, the servers answer: %v: %q, want %q", roleBy, answers, textOf(all), want)
			}
		}
	}
}

func TestAdviceOnASecondPrimaryBeginsWithComparingO8(t *testing.T) {
	for _, advice := range []string{warning.SecondPrimary.Remedy, api.HintFor(cluster.ErrSecondPrimary)} {
		before, _, compares := strings.Cut(strings.ToLower(advice), "compare the copies")
		if !compares || !strings.Contains(advice, "query the newest rows") {
			t.Errorf("%q does not say how to compare the copies", advice)
		}
		for _, loss := range []string{"replica", "overwrite", "--force"} {
			if strings.Contains(before, loss) {
				t.Errorf("%q has %q before that", advice, loss)
			}
		}
	}
}

// oneVoterStore is the store of a cluster in which a has the vote.
type oneVoterStore struct{ idleStore }

func (oneVoterStore) Servers() []cluster.Server { return []cluster.Server{{ID: "id-a", Voter: true}} }

func observerOf(st *cluster.State) *Observer {
	log := slog.New(slog.DiscardHandler)
	return NewObserver(Config{
		Name: "a", Node: &slowNode{}, Store: oneVoterStore{idleStore{st}}, Log: log,
		Leader: leader.New(leader.Config{Name: "a", Store: stateOnlyStore{state: st}, Log: log}),
	})
}

func TestTheStatusSaysWhatARoleWaitsForO9(t *testing.T) {
	for name, tt := range map[string]struct {
		change       func(*coordtest.History, *facts)
		text, remedy string
	}{
		"the grace": {
			change: func(h *coordtest.History, _ *facts) { strand(h, "a") },
			text:   "until a returns, or its grace of 5s is over", remedy: "earshot out a",
		},
		"the start of the server": {
			change: func(_ *coordtest.History, f *facts) {
				f.nodes = map[string]leader.NodeReport{"a": {Roles: map[string]protocol.Role{"db": {Pending: true}}}}
			},
			text: "until its server has started on a", remedy: "earshot move",
		},
	} {
		h := activePair(t, cluster.RoleByHook)
		db := h.State.Services["db"]
		db.Grace = 5 * time.Second
		h.State.Services["db"] = db
		f := facts{state: h.State}
		tt.change(h, &f)
		all := concluded(f).Details
		i := slices.IndexFunc(all, func(w warning.Warning) bool { return w.Is(warning.NoOwner) })
		if i < 0 || !strings.Contains(all[i].Text, tt.text) || !strings.Contains(all[i].NextStep(), tt.remedy) || strings.Contains(textOf(all), "no standby") {
			t.Errorf("%s: %+v", name, all)
		}
	}
}
