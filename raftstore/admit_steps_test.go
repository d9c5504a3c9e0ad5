package raftstore

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"earshot/internal/devtools/testenv"
	"earshot/internal/jsonhttp"
	"earshot/raftstore/cluster"
)

// A replacement is a leader that knows an old disk of n2, and a new disk of n2 that answers, but asks nobody.
type replacement struct {
	t                *testing.T
	leader, newcomer *node
	request          joinRequest
	refusal          error          // of the leader's coordinator
	asked            []cluster.Join // what that was asked
	settled          []error        // and the outcomes that it was told
}

func newReplacement(t *testing.T) *replacement {
	r := &replacement{t: t, leader: testCluster(t, 1)[0]}
	r.leader.agent.admits = func(j cluster.Join) (func(error), error) {
		r.asked = append(r.asked, j)
		return func(outcome error) { r.settled = append(r.settled, outcome) }, r.refusal
	}
	settle(t, []*node{r.leader.start()})
	r.addMember("n2", "old", cluster.CommandFormat)
	r.newcomer = newNode(t, r.leader.options.Key, "n2", freeAddress(t), freeAddress(t)).start()
	r.request = r.newcomer.ownJoin()
	return r
}

func (r *replacement) addMember(name, id string, reads int) {
	join := cluster.Join{Name: name, ServerID: id, Listen: freeAddress(r.t), Reads: reads}
	_, err := r.leader.Propose(r.t.Context(), cluster.Command{Join: &join})
	require.NoError(r.t, errors.Join(err, r.leader.addServer(r.t.Context(), cluster.Server{ID: id, Addr: join.Listen})))
}

func (r *replacement) hasServer(id string) bool {
	return slices.ContainsFunc(r.leader.Servers(), func(s cluster.Server) bool { return s.ID == id })
}

// loggedTerm is the term to which the last command, a join, is bound.
func (r *replacement) loggedTerm() uint64 {
	var entry raft.Log
	err := r.leader.logs.GetLog(r.leader.LastCommand(), &entry)
	c, undecodable := cluster.DecodeCommand(entry.Data)
	require.NoError(r.t, errors.Join(err, undecodable))
	return c.Join.Term
}

func TestARefusedDiskReplacesNothingP9(t *testing.T) {
	for name, obstacle := range map[string]func(*replacement){
		"the old lease may run":  func(r *replacement) { r.refusal = ErrNameTaken },
		"it was replaced before": func(r *replacement) { r.request.Resumed = true },
		"it does not answer":     func(r *replacement) { r.newcomer.stop() },
		"it is a copy":           func(r *replacement) { r.request.Name, r.request.ServerID = "n1", r.leader.ServerID() },
		"a member knows no witness": func(r *replacement) {
			r.addMember("n3", "older", 0)
			r.request.Witness = true
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				r := newReplacement(t)
				obstacle(r)
				before := r.leader.raft().LastIndex()
				err := r.leader.admit(t.Context(), r.request)
				if entries := r.leader.raft().LastIndex() - before; err == nil || entries != 1 {
					t.Errorf("error %v, and %d entries where only a barrier is due", err, entries)
				}
			})
		})
	}
}

func TestAReplacementCountsOnlyInItsTermP4(t *testing.T) {
	for name, reads := range map[string]int{"all read terms": cluster.CommandFormat, "one does not": 3} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				r := newReplacement(t)
				r.addMember("n3", "third", reads)
				err := r.leader.admit(t.Context(), r.request)
				if err != nil || len(r.asked) != 1 || r.hasServer("old") || !r.hasServer(r.request.ServerID) {
					t.Fatalf("error %v, asked %v, servers %v", err, r.asked, r.leader.Servers())
				}
				j := r.asked[0]
				if j.Name != "n2" || j.ServerID != r.request.ServerID || j.Term != r.leader.Term() || !slices.Equal(r.settled, []error{nil}) {
					t.Errorf("the coordinator is asked for %+v, and told %v", j, r.settled)
				}
				if term := r.loggedTerm(); (term == r.leader.Term()) != (reads == cluster.CommandFormat) {
					t.Errorf("the join has term %d", term)
				}
				r.newcomer.stop()
				r.refusal = ErrNameTaken
				before := r.leader.raft().LastIndex()
				err = r.leader.admit(t.Context(), r.request)
				if entries := r.leader.raft().LastIndex() - before; err != nil || entries != 1 {
					t.Errorf("repeated: error %v, and %d entries where only a barrier is due", err, entries)
				}
			})
		})
	}
}

func TestAStoreWithoutACoordinatorReplacesADiskP9(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newReplacement(t)
		r.leader.stop()
		r.leader.alone = true
		r.leader.start()
		testenv.Eventually(t, "a leader", func() bool { return r.leader.Leadership().Self })
		if err := r.leader.admit(t.Context(), r.request); err != nil || r.hasServer("old") {
			t.Errorf("error %v, servers %v", err, r.leader.Servers())
		}
	})
}

func TestAJoinThatIsNotCommittedIsNotAcknowledgedI5(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newReplacement(t)
		resumed := r.request
		resumed.Resumed = true
		if err := r.newcomer.admit(t.Context(), resumed); !errors.Is(err, cluster.ErrNotLeader) {
			t.Errorf("a node that does not lead says %v", err)
		}
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		if r.leader.replaceServers(ended, admission{remove: []string{"old"}}, r.request) == nil {
			t.Error("no error, though the old server stays")
		}
		stale := r.leader.ownJoin()
		stale.Weight++
		stale.Term = r.leader.Term() + 1
		if r.leader.admit(t.Context(), stale) == nil {
			t.Error("no error, though the state has refused the join")
		}
	})
}

// neighbours say who they are, by address. Other addresses are silent.
type neighbours map[string]nodeInfo

func (all neighbours) RoundTrip(q *http.Request) (*http.Response, error) {
	n, runs := all[q.URL.Host]
	if !runs {
		return nil, errSilent
	}
	answer := httptest.NewRecorder()
	jsonhttp.Respond(answer, http.StatusOK, n)
	return answer.Result(), nil
}

func TestADiskRunsAtOneAddressOnlyI1(t *testing.T) {
	original := nodeInfo{ServerID: "b", Listen: "b"}
	for name, c := range map[string]struct {
		id, listen string
		running    neighbours
		want       error
	}{
		"the original runs":            {"b", "new", neighbours{"b": original}, ErrCopied},
		"the leader is the original":   {"a", "new", nil, ErrCopied},
		"it has moved":                 {"b", "new", nil, nil},
		"another node has its address": {"b", "new", neighbours{"b": {ServerID: "c", Listen: "b"}}, nil},
		"both addresses lead to it":    {"b", "new", neighbours{"b": {ServerID: "b", Listen: "new"}}, nil},
	} {
		asVoter(t, name, func(v *loneVoter) {
			v.network, v.client = fixedNetwork{}, &http.Client{Transport: c.running}
			require.ErrorIs(v.t, v.checkNoCopy(v.t.Context(), joinRequest{Join: cluster.Join{ServerID: c.id, Listen: c.listen}}), c.want)
		})
	}
}

// fixedNetwork only has an address.
type fixedNetwork struct{ Network }

func (fixedNetwork) Addr() string { return "a" }

func (fixedNetwork) Client() *http.Client { return nil }
