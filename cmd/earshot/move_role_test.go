package main

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/api"
	"earshot/coordinator/status/warning"
	"earshot/raftstore/cluster"
)

func TestAMoveReportsAServerThatFailsOnItsNewNodeR7(t *testing.T) {
	move := api.MoveRequest{Service: "db", Node: "n2"}
	s := api.Status{Details: []api.Warning{
		warning.FallbackOnly.Of("db", "another node").On("n1"),
		warning.FallbackOnly.Of("web", "another service").On("n2"),
		warning.ServerBusy.Of("db", "another warning").On("n2"),
	}}
	assert.NoError(t, serverFault(s, move), "with a working server")
	s.Details = append(s.Details, warning.FallbackOnly.Of("db", "status 500").On("n2"))
	assert.EqualError(t, serverFault(s, move), "n2: status 500", "with a failing one")
}

// agentWithStatus serves a status on a socket.
func agentWithStatus(t *testing.T, status func() api.Status) *api.Client {
	t.Helper()
	socket := filepath.Join(t.TempDir(), "s")
	listener, err := net.Listen("unix", socket)
	require.NoError(t, err)
	handler := api.Serve(func(context.Context, struct{}) (api.Status, error) { return status(), nil })
	agent := &httptest.Server{Listener: listener, Config: &http.Server{Handler: handler}}
	agent.Config.SetKeepAlivesEnabled(false) // an idle connection would stop the bubble's clock
	agent.Start()
	t.Cleanup(agent.Close)
	return api.NewClient(socket)
}

// The command's own patience is shorter. It does not count while the node says that its server starts.
func TestAMoveWaitsTwelveSecondsForAServerR7(t *testing.T) {
	var started atomic.Bool
	agent := agentWithStatus(t, func() api.Status {
		db := api.ServiceStatus{Name: "db", Nodes: []api.ShareStatus{{Name: "n2", Role: api.RoleStarting}}}
		if started.Load() {
			db.ActiveNode = "n2"
		}
		return api.Status{Cluster: api.ClusterStatus{Quorum: true}, Services: []api.ServiceStatus{db}}
	})
	synctest.Test(t, func(t *testing.T) {
		time.AfterFunc(12*time.Second, func() { started.Store(true) })
		var said strings.Builder
		err := (&app{stdout: &said}).awaitRole(t.Context(), agent, api.MoveRequest{Service: "db", Node: "n2"}, false)
		if err != nil || !started.Load() || said.String() != "db: waiting until n2 has started\n" {
			t.Errorf("started: %v, said %q: %v", started.Load(), &said, err)
		}
	})
}

// A status that lacks the node's renewal names it as active, although its server still starts.
func TestAMoveDoesNotEndByAStatusFromAnElectionR7(t *testing.T) {
	db := []api.ServiceStatus{{Name: "db", RoleBy: cluster.RoleByHook, ActiveNode: "n2"}}
	renewed := []api.NodeStatus{{Name: "n2", LeaseMS: 200}}
	statuses := []api.Status{
		{Services: db, Nodes: renewed},
		{Services: db, Nodes: []api.NodeStatus{{Name: "n1", LeaseMS: 200}, {Name: "n2"}}, Cluster: api.ClusterStatus{Quorum: true}},
		{Services: db, Nodes: renewed, Cluster: api.ClusterStatus{Quorum: true}},
	}
	var asked atomic.Int32
	agent := agentWithStatus(t, func() api.Status { return statuses[min(int(asked.Add(1)), len(statuses))-1] })
	err := (&app{stdout: io.Discard}).awaitRole(t.Context(), agent, api.MoveRequest{Service: "db", Node: "n2"}, false)
	require.NoError(t, err)
	assert.EqualValues(t, len(statuses), asked.Load(), "statuses that the command has read")
}

// The voter may die during the move, or a small MTU may keep the leader's status from this node.
func TestAMoveSucceedsByAStatusWithoutAQuorumR7(t *testing.T) {
	for name, c := range map[string]struct {
		roleBy, survivor string
		waits            bool
	}{
		"no hook starts a server":    {roleBy: cluster.RoleByEarshot},
		"the node serves by a claim": {roleBy: cluster.RoleByHook, survivor: "n2"},
		"no renewal ever shows":      {roleBy: cluster.RoleByHook, waits: true},
	} {
		db := []api.ServiceStatus{{Name: "db", RoleBy: c.roleBy, ActiveNode: "n2"}}
		agent := agentWithStatus(t, func() api.Status {
			return api.Status{Services: db, Cluster: api.ClusterStatus{Survivor: c.survivor}}
		})
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			err := (&app{stdout: io.Discard}).awaitRole(t.Context(), agent, api.MoveRequest{Service: "db", Node: "n2"}, false)
			assert.NoError(t, err, name)
			assert.Equal(t, c.waits, time.Since(began) >= reportPatience, name+": it waits")
			assert.Less(t, time.Since(began), 2*time.Second, "%s: it outlasts one status without a leader", name)
		})
	}
}
