package server

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"earshot/coordinator/api"
	"earshot/coordinator/coordtest"
	"earshot/coordinator/leader"
	"earshot/coordinator/services"
	"earshot/raftstore/cluster"
)

// restartedStore is the store of a node that has just started, and its leader. It has applied nothing until the leader is ready.
type restartedStore struct {
	*coordtest.Store
	ready time.Time
}

func (s restartedStore) State() *cluster.State {
	if time.Now().Before(s.ready) {
		return cluster.NewState()
	}
	return s.Newest()
}

func (s restartedStore) Call(_ context.Context, _, _ string, _, answer any) error {
	answer.(*api.Status).Nodes = []api.NodeStatus{{Alive: !time.Now().Before(s.ready)}}
	return nil
}

func TestADiagnosisWaitsForNoElection(t *testing.T) {
	for name, c := range map[string]struct {
		query, leader string
		takes         time.Duration
	}{
		"a change without a leader":       {takes: commandTimeout},
		"a diagnosis without a leader":    {query: "?wait=false", takes: 0},
		"a diagnosis beside a new leader": {query: "?wait=false", leader: "b:7440", takes: time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			h := coordtest.NewHistory(t)
			h.Join("a", 1)
			h.Define("web", 1)
			began := time.Now() // the bubble's clock
			store := restartedStore{&coordtest.Store{History: h, Lead: cluster.Leadership{Addr: c.leader}}, began.Add(time.Second)}
			s := &Server{Node: "a", Witness: true, Store: store, File: func() services.File { return services.File{} }}
			s.Client = leader.NewClient(leader.New(leader.Config{Store: store}), store)
			s.began.Store(&began)
			answer := httptest.NewRecorder()
			s.listServices(answer, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/v1/services"+c.query, nil))
			if took := time.Since(began); took != c.takes || !strings.Contains(answer.Body.String(), `"web"`) {
				t.Errorf("%s, after %v: %s", name, took, answer.Body)
			}
		})
	}
}
