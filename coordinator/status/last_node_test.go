package status

import (
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/api"
	"earshot/coordinator/coordtest"
	"earshot/coordinator/leader"
	"earshot/coordinator/protocol"
	"earshot/internal/devtools/testenv"
	"earshot/raftstore/cluster"
)

// allVotersStore is a store whose nodes are all voters.
type allVotersStore struct{ idleStore }

func (s allVotersStore) Servers() (all []cluster.Server) {
	for _, n := range s.state.Nodes {
		all = append(all, cluster.Server{ID: n.ServerID, Voter: true})
	}
	return all
}

// bystanderNode has no lease, and hears the claim of b.
type bystanderNode struct{ slowNode }

func (*bystanderNode) LastNode() string { return "b" }

func (*bystanderNode) LeaseStatus(time.Time) (granted, answers bool, reason error) {
	return false, false, nil
}

// ofThree is node a without a leader. Each value of quorum_loss has a service of that name.
func ofThree(t *testing.T, node Node, dead ...string) Config {
	h := coordtest.NewHistory(t)
	for _, name := range []string{"a", "b", "c"} {
		h.Join(name, 1)
	}
	for _, value := range []string{cluster.QuorumLossFence, cluster.QuorumLossLastNode, cluster.QuorumLossSurvive} {
		h.Define(value, 4)
		h.Change(value, func(d *cluster.Definition) { d.QuorumLoss = value })
	}
	h.Replan()
	for _, name := range dead {
		h.Die(name)
	}
	timing, err := protocol.NewTiming(300*time.Millisecond, 4*time.Millisecond, 0)
	require.NoError(t, err)
	log := slog.New(slog.DiscardHandler)
	none := leader.New(leader.Config{Name: "a", Timing: timing, Store: stateOnlyStore{state: h.State}, Log: log})
	return Config{
		Name: "a", Timing: timing, Node: node, Store: allVotersStore{idleStore{h.State}}, Progress: protocol.NewProgressBoard(),
		Leader: none, Client: leader.NewClient(none, nil), Log: log,
	}
}

func assertVerdicts(t *testing.T, s api.Status, ofLastNode string, warnings ...string) {
	t.Helper()
	var got []string
	for _, v := range s.Services {
		got = append(got, v.Verdict.Served)
	}
	if !slices.Equal(got, []string{api.ServedNone, ofLastNode, api.ServedNone}) || !slices.EqualFunc(s.Warnings, warnings, strings.Contains) {
		t.Errorf("verdicts %q, warnings %q", got, s.Warnings)
	}
}

func TestTheStatusOfTheLastNode(t *testing.T) {
	r := Reporter{Config: ofThree(t, &claimantNode{hasLease: true}, "b", "c")}
	assertVerdicts(t, r.Status(t.Context()), api.ServedAll, "a serves alone, and nothing can be changed until the quorum is back", "has quorum_loss: fence", "lacks quorum_loss: last_node")
}

func TestANodeBesideTheLastOneNamesIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := Reporter{Config: ofThree(t, &bystanderNode{})}
		for _, s := range []api.Status{r.Status(t.Context()), r.Local()} {
			assertVerdicts(t, s, api.ServedUnknown, "b serves as the last node", "has quorum_loss: fence", "lacks quorum_loss: last_node")
		}
	})
}

func TestWhichNamesTheLastNodeAndNotTheOwnerInTheMap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := Reporter{Config: ofThree(t, &bystanderNode{})}.Status(t.Context())
		for service, want := range map[string]string{cluster.QuorumLossLastNode: "b", cluster.QuorumLossFence: ""} {
			got := Judged(api.Which{Service: service, Node: "c"}, s)
			assert.Equal(t, want, got.Node, "the node that serves %s", service)
		}
	})
}

func TestNobodyServesAServiceThatExcludesTheLastNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := Reporter{Config: ofThree(t, &bystanderNode{})}
		services := r.Store.State().Services
		v := services[cluster.QuorumLossLastNode]
		v.Nodes = []string{"a", "c"}
		services[v.Name] = v
		for _, s := range []api.Status{r.Status(t.Context()), r.Local()} {
			got := Judged(api.Which{Service: v.Name, Node: "c"}, s)
			if got.Node != "" || !strings.Contains(got.Why, "b is not among its nodes") {
				t.Errorf("%q serves, because %q", got.Node, got.Why)
			}
		}
	})
}

func TestVoteWarningsWithLastNode(t *testing.T) {
	after := func(dead ...string) string {
		return VoteWarning(Reporter{Config: ofThree(t, &slowNode{}, dead...)}.Local())
	}
	testenv.Contains(t, after("b"), "last_node would survive another failure; fence and survive would not")
	assert.Empty(t, after("b", "c"), "the log has a claim")
}

func TestTheLastNodeGainsOnlyWhatItServes(t *testing.T) {
	st := ofThree(t, &claimantNode{}, "b", "c").Store.State()
	for name, v := range readMap(st, nil, asLastNode).services {
		open := v.Shares["a"].Open
		if open.Empty() == (name == cluster.QuorumLossLastNode) {
			t.Errorf("%s: it has the buckets %q", name, open)
		}
	}
}

func TestTheLastNodeSaysOnceWhyAServiceIsNotServed(t *testing.T) {
	st := ofThree(t, &claimantNode{}).Store.State()
	for name, n := range st.Nodes { // as in the state of a claim, which moves no bucket of such a service
		n.Failed = true
		st.Nodes[name] = n
	}
	var got []string
	for _, w := range serviceWarnings(st, asLastNode) {
		if w.Service() == cluster.QuorumLossFence {
			got = append(got, w.Text)
		}
	}
	if len(got) != 1 || !strings.Contains(got[0], "is down: it has quorum_loss: fence") {
		t.Errorf("the warnings are %q", got)
	}
}
