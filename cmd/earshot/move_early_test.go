package main

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/cmd/earshot/cmdtest"
	"earshot/coordinator/api"
)

func TestAMoveOfARoleWaitsForAStatusWithServices(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "s")
	listener, err := net.Listen("unix", socket)
	require.NoError(t, err)
	// No leader, a leader that has not read its log, and a whole cluster.
	answers := []api.Status{{}, {Cluster: api.ClusterStatus{Quorum: true}}, cmdtest.ThreeNodes()}
	var asked atomic.Int32
	status := api.Serve(func(context.Context, struct{}) (api.Status, error) {
		return answers[min(int(asked.Add(1)), len(answers))-1], nil
	})
	agent := &httptest.Server{Listener: listener, Config: &http.Server{Handler: status}}
	agent.Start()
	defer agent.Close()
	s, err := statusWithService(t.Context(), api.NewClient(socket), "mistyped")
	if err != nil || len(s.Services) == 0 || asked.Load() != 3 {
		t.Errorf("after %d requests: %+v, %v", asked.Load(), s, err)
	}
}
