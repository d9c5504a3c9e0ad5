package e2e

import (
	"context"
	"net"
	"net/http"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
)

func TestReadyzFollowsOutAndTheChecks(t *testing.T) {
	t.Parallel()
	l := watchedCluster(t, 2)
	startAgents(t, l)
	n := l.Nodes[1]
	pageHas(t, l, n, "/readyz", http.StatusOK, "ready")
	_, err := n.Command("out")
	require.NoError(t, err)
	pageHas(t, l, n, "/readyz", http.StatusServiceUnavailable, "this node is out")
	pageHas(t, l, n, "/healthz", http.StatusOK)
	pageHas(t, l, n, "/metrics", http.StatusOK, "earshot_out 1\n")
	_, err = n.Command("in")
	require.NoError(t, err)
	pageHas(t, l, n, "/readyz", http.StatusOK)
	setOK(t, false, n)
	pageHas(t, l, n, "/readyz", http.StatusServiceUnavailable, "cannot serve web")
	pageHas(t, l, n, "/healthz", http.StatusOK)
}

// The page has the output of health checks. A service of all ports must not show it to its clients.
func TestThePageIsNotServedAtTheVirtualIP(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		http  string
		ports []string
		want  int
	}{
		"all ports":            {":7441", nil, http.StatusMisdirectedRequest},
		"the port is listed":   {":7441", []string{"tcp/7441"}, http.StatusOK},
		"the address is named": {serviceAddr.String() + ":7441", nil, http.StatusOK},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t, lab.Options{Nodes: 1, Services: map[string]lab.Service{"web": web("sourceip", tt.ports...)}})
			l.Nodes[0].Config.HTTP = tt.http
			startAgents(t, l)
			lab.Eventually(t, moveLimit, "the virtual IP answers", func() error {
				status, text, err := get(t.Context(), l.Clients[0].Namespace, "http://"+serviceAddr.String()+":7441/")
				if err == nil && status != tt.want {
					t.Errorf("status %d, want %d: %s", status, tt.want, text)
				}
				return err
			})
		})
	}
}

func TestAReloadAddsANameOfThePage(t *testing.T) {
	t.Parallel()
	const name = "n1.mgmt.example.org"
	l := watchedCluster(t, 1)
	startAgents(t, l)
	n := l.Nodes[0]
	ask := func() int {
		t.Helper()
		transport := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return l.Clients[0].Dial(ctx, network, n.Port.Addr.String()+":7441")
		}}
		r, err := (&http.Client{Transport: transport, Timeout: moveLimit}).Get("http://" + name + "/metrics")
		require.NoError(t, err)
		defer r.Body.Close()
		return r.StatusCode
	}
	pageHas(t, l, n, "/healthz", http.StatusOK)
	if status := ask(); status != http.StatusMisdirectedRequest {
		t.Errorf("an unknown name: status %d", status)
	}
	config, err := os.ReadFile(n.ConfigFile())
	if err == nil {
		err = os.WriteFile(n.ConfigFile(), append(config, "http_names: ["+name+"]\n"...), 0o644)
	}
	require.NoError(t, err)
	_, err = n.Command("reload")
	require.NoError(t, err)
	if status := ask(); status != http.StatusOK {
		t.Errorf("a configured name: status %d", status)
	}
}
