package e2e

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
)

// What `earshot import` prints is a config that runs, and its address answers. The proxy listens on the
// virtual IP alone, so the node has to pass its check there.
func TestAnImportedConfigAnswers(t *testing.T) {
	t.Parallel()
	l := newLab(t, lab.Options{Nodes: 1})
	n := l.Nodes[0]
	old := fmt.Sprintf(`vrrp_instance web {
	interface eth1
	unicast_src_ip %s
	virtual_ipaddress {
		%s/24
	}
}`, n.Port.Addr, serviceAddr)
	require.NoError(t, os.WriteFile(n.Path("keepalived.conf"), []byte(old), 0o644))
	proxy := fmt.Sprintf("listen web\n\tmode http\n\tbind %s:80\n\tserver a 127.0.0.1:8080\n", serviceAddr)
	require.NoError(t, os.WriteFile(n.Path("haproxy.cfg"), []byte(proxy), 0o644))
	config, err := n.Command("import", n.Path("keepalived.conf"), n.Path("haproxy.cfg"))
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(n.ConfigFile(), []byte(config), 0o644))
	n.Env = []string{
		"EARSHOT_NODE=" + n.Name, "EARSHOT_KEY_FILE=" + n.Path("key"),
		"EARSHOT_DATA_DIR=" + n.Path("data"), "EARSHOT_SOCKET=" + n.Path("sock"),
	}
	require.NoError(t, n.StartAgent("--config", n.ConfigFile()))
	lab.Eventually(t, formLimit, "the address answers", func() error {
		if !strings.Contains(n.Log(), "health check passed") {
			return errors.New("the check has not passed")
		}
		_, _, err := get(t.Context(), l.Clients[0].Namespace, "http://"+serviceAddr.String()+"/")
		return err
	})
}
