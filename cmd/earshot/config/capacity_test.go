package config

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/cmd/earshot/cmdtest"
	"earshot/coordinator/api"
	"earshot/raftstore/cluster"
)

func TestAFileMayHaveAsManyServicesAsItsCluster(t *testing.T) {
	cmdtest.ClearEnv(t)
	dir := t.TempDir()
	socket := filepath.Join(dir, "s")
	t.Setenv("EARSHOT_SOCKET", socket)
	t.Setenv("EARSHOT_DATA_DIR", dir)
	assertRefused := func(count int, refused bool) {
		t.Helper()
		services := "services:\n" + repeated(count, func(i int) string {
			return fmt.Sprintf("  s%d: {address: 10.1.%d.%d, interface: eth1}\n", i, i/200, 1+i%200)
		})
		_, ofNode := Parse("f", []byte(largeHead+services))
		_, _, ofServices := newLoader("f").onlyServices([]byte(services))
		for _, err := range []error{ofNode, ofServices} {
			if (err != nil) != refused || refused && !strings.Contains(err.Error(), "too many") {
				t.Errorf("%d services: %.200v", count, err)
			}
		}
	}
	assertRefused(cluster.MaxServices+1, true)

	agent, err := net.Listen("unix", socket)
	require.NoError(t, err)
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(api.Services{Services: make([]cluster.Definition, cluster.MaxServices+1)})
	})}
	go func() { _ = server.Serve(agent) }()
	defer server.Close()
	assertRefused(cluster.MaxServices+1, false)
	assertRefused(cluster.MaxServices+2, true)
}
