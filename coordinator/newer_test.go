package coordinator

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// newerAsks sends a request of a newer version to node a, and returns the answer.
func newerAsks(t *testing.T, handler http.Handler, path, body string) (status int, answer string) {
	t.Helper()
	r := httptest.NewRequest(http.MethodPost, path, strings.NewReader(body))
	w := httptest.NewRecorder()
	handler.ServeHTTP(w, r)
	return w.Code, w.Body.String()
}

func threeNodes(t *testing.T) (*Coordinator, *coordtest.Store) {
	t.Helper()
	timing, err := protocol.NewTiming(300*time.Millisecond, 4*time.Millisecond, 10*time.Second)
	require.NoError(t, err)
	h := coordtest.NewHistory(t)
	for _, name := range []string{"a", "b", "c"} {
		h.Join(name, 1)
	}
	h.Define("web", 16)
	store := coordtest.NewLeader(h)
	cfg := Config{Node: "a", Timing: timing}
	return New(cfg, store, &coordtest.ModelKernel{}, coordtest.NoPeers{}, slog.New(slog.DiscardHandler)), store
}

// A field that this version does not know may limit a change: `out` of one service would take the
// node out of all. So nothing is done.
func TestRequestsOfANewerVersionChangeNothing(t *testing.T) {
	c, store := threeNodes(t)
	for _, r := range []struct {
		handler    http.Handler
		path, body string
	}{
		{c.server.PeerAPI(), protocol.PathProposeV1, `{"v":99,"wish":{"node":"b","out":true,"only_service":"web"}}`},
		{c.server.PeerAPI(), protocol.PathProposeV1, `{"v":4,"pin":{"service":"web","buckets":"0-3","node":"b","until":1}}`},
		{c.server.PeerAPI(), protocol.PathProposeV1, `{"v":99,"wish":{"node":"b","out":true}}`}, // it means something else there
		{c.server.PeerAPI(), protocol.PathPropose, `{"v":99,"wish":{"node":"b","out":true}}`},
		{c.server.PeerAPI(), protocol.PathProposeV1, `{"v":99,"sing":{}}`},
		{c.server.PeerAPI(), protocol.PathForget, `{"node":"b","if_failed_since":"1h"}`},
		{c.server.ControlAPI(), "/v1/wish", `{"node":"b","out":true,"only_service":"web"}`},
		{c.server.ControlAPI(), "/v1/move", `{"service":"web","buckets":"0-3","node":"b","for":"10m"}`},
		{c.server.ControlAPI(), "/v1/forget", `{"node":"b","if_failed_since":"1h"}`},
		{c.server.ControlAPI(), "/v1/apply", `{"changes":[{"service":"web","only_if":"idle"}]}`},
		{c.server.ControlAPI(), "/v1/apply/plan", `{"only":["web"]}`},
		{c.server.ControlAPI(), "/v1/reload", `{"only":["web"]}`},
	} {
		before := store.State()
		status, answer := newerAsks(t, r.handler, r.path, r.body)
		if status == http.StatusOK || !strings.Contains(answer, "the leader a runs an older version: upgrade it first") {
			t.Errorf("%s %s: %d %s", r.path, r.body, status, answer)
		}
		if store.State() != before {
			t.Errorf("%s %s changed the state", r.path, r.body)
		}
	}
	store.Lead = cluster.Leadership{Term: coordtest.Term, Addr: "b:7440", ServerID: "id-b"}
	if _, answer := newerAsks(t, c.server.PeerAPI(), protocol.PathProposeV1, `{"v":99,"sing":{}}`); !strings.Contains(answer, `"no_leader":true`) {
		t.Errorf("a node that does not lead any more answers %s: the sender must ask the new leader", answer)
	}
	if _, answer := newerAsks(t, c.server.ControlAPI(), "/v1/wish", `{"sing":1}`); !strings.Contains(answer, "the agent of a runs an older version") {
		t.Errorf("an agent that does not lead answers %s", answer)
	}
}

// Renewals carry news, and a node with more news than its leader can use must get its lease.
func TestRenewalsOfANewerVersionAreAnswered(t *testing.T) {
	c, store := threeNodes(t)
	store.Lead = cluster.Leadership{}
	for _, path := range []string{protocol.PathRenew, protocol.PathProbe, protocol.PathApplied} {
		if _, answer := newerAsks(t, c.server.PeerAPI(), path, `{"node":"b","mood":"good"}`); strings.Contains(answer, "older version") {
			t.Errorf("%s: %s", path, answer)
		}
	}
}
