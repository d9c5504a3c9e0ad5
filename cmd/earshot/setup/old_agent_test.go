package setup

import (
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/api"
	"earshot/raftstore/cluster"
)

// Between the installation of a package and the restart, this node's own agent is the old one.
func TestAnAgentThatDoesNotKnowAKeyIsAnOldNode(t *testing.T) {
	for refusal, want := range map[string]bool{
		`the agent of n2 runs an older version: upgrade it first (json: unknown field "udp_repeat")`: true,
		`service ntp: nodes: unknown node "n9"`:                                                      false,
	} {
		socket := filepath.Join(t.TempDir(), "s")
		listener, err := net.Listen("unix", socket)
		require.NoError(t, err)
		refuse := api.Serve(func(context.Context, struct{}) (struct{}, error) {
			return struct{}{}, &api.RemoteError{Message: refusal}
		})
		agent := &httptest.Server{Listener: listener, Config: &http.Server{Handler: refuse}}
		agent.Start()
		got := tooNew(t.Context(), api.NewClient(socket), cluster.Definition{Name: "ntp", UDPRepeat: true}, "udp_")
		agent.Close()
		assert.Equal(t, want, got, "after %q, the service is too new", refusal)
	}
}

func TestANewServiceGetsLastNodeUnlessAnAgentIsOlder(t *testing.T) {
	for name, tt := range map[string]struct {
		reads         int
		refused, want string
	}{
		"all are new":     {reads: cluster.CommandFormat, want: cluster.QuorumLossLastNode},
		"a peer is old":   {reads: cluster.CommandFormat, refused: cluster.ErrOldNode.Error()},
		"this one is old": {}, // and would store any word
	} {
		socket := filepath.Join(t.TempDir(), "s")
		listener, err := net.Listen("unix", socket)
		require.NoError(t, err)
		mux := http.NewServeMux()
		for path, answer := range map[string]any{"/v1/services": api.Services{Reads: tt.reads}, "/v1/services/plan": api.ApplyPlan{Refused: tt.refused}} {
			mux.HandleFunc(path, func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode(answer) })
		}
		agent := &httptest.Server{Listener: listener, Config: &http.Server{Handler: mux}}
		agent.Start()
		got := Machine{Out: io.Discard}.quorumLoss(t.Context(), api.NewClient(socket), cluster.Definition{Name: "web"})
		agent.Close()
		assert.Equal(t, tt.want, got, name)
	}
}
