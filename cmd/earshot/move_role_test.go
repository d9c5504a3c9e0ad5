package main

import (
	"context"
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
	"earshot/internal/warning"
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

// The command's own patience is shorter. It does not count while the node says that its server starts.
func TestAMoveWaitsTwelveSecondsForAServerR7(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "s")
	listener, err := net.Listen("unix", socket)
	require.NoError(t, err)
	var started atomic.Bool
	status := api.Serve(func(context.Context, struct{}) (api.Status, error) {
		db := api.ServiceStatus{Name: "db", Nodes: []api.ShareStatus{{Name: "n2", Role: api.RoleStarting}}}
		if started.Load() {
			db.ActiveNode = "n2"
		}
		return api.Status{Cluster: api.ClusterStatus{Quorum: true}, Services: []api.ServiceStatus{db}}, nil
	})
	agent := &httptest.Server{Listener: listener, Config: &http.Server{Handler: status}}
	agent.Config.SetKeepAlivesEnabled(false) // an idle connection would stop the bubble's clock
	agent.Start()
	defer agent.Close()
	synctest.Test(t, func(t *testing.T) {
		time.AfterFunc(12*time.Second, func() { started.Store(true) })
		var said strings.Builder
		err := (&app{stdout: &said}).awaitRole(t.Context(), api.NewClient(socket), api.MoveRequest{Service: "db", Node: "n2"}, false)
		if err != nil || !started.Load() || said.String() != "db: waiting until n2 has started\n" {
			t.Errorf("started: %v, said %q: %v", started.Load(), &said, err)
		}
	})
}
