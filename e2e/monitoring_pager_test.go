package e2e

import (
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/internal/devtools/guide"
	"earshot/internal/devtools/testenv"
)

// Prometheus and Alertmanager run on a client, with the manual's configs. Only the pager's URL differs.
func TestTheGuideToGettingPaged(t *testing.T) {
	longTest(t)
	const section = "../docs/monitoring.md#Get paged"
	l := newLab(t, lab.Options{Nodes: 2})
	n1, n2 := newMachine(t, l.Nodes[0]), newMachine(t, l.Nodes[1])
	n2.join(n1.sh("earshot init 192.168.56.20 80"))
	awaitShares(t, "joined", n1, n2)
	for _, line := range guide.BlockWith(t, section, "http: eth1").Commands() {
		n1.sh(line)
		n2.sh(line)
	}

	host := l.Clients[0].Namespace
	listener, err := host.Listen("tcp", "127.0.0.1:8000")
	require.NoError(t, err)
	var paged atomic.Bool
	mux := http.NewServeMux()
	mux.HandleFunc("POST /pager", func(http.ResponseWriter, *http.Request) { paged.Store(true) })
	pager := &http.Server{Handler: mux}
	go func() { _ = pager.Serve(listener) }()
	t.Cleanup(func() { _ = pager.Close() })

	dir := n1.Path("prometheus")
	require.NoError(t, os.Mkdir(dir, 0o755))
	require.NoError(t, os.WriteFile(dir+"/earshot-alerts.yaml", []byte(guide.Read(t, "../docs/earshot-alerts.yaml")), 0o644))
	start := func(program, config string, args ...string) {
		text := guide.BlockWith(t, section, config).Text
		text = strings.ReplaceAll(text, "https://alerts.example.org", "http://127.0.0.1:8000")
		file := filepath.Join(dir, config)
		require.NoError(t, os.WriteFile(file, []byte(text), 0o644))
		_, err := host.Start(lab.Command{Path: testenv.Tool(t, program), Log: file + ".log", Args: append(args, "--config.file="+file)})
		require.NoError(t, err)
	}
	start("prometheus-alertmanager", "alertmanager.yml", "--storage.path="+dir+"/alerts", "--cluster.listen-address=")
	start("prometheus", "prometheus.yml", "--storage.tsdb.path="+dir+"/series")
	p := &prometheus{t: t, host: host}
	p.await("both nodes are scraped", "count(up == 1) == 2")
	require.False(t, paged.Load(), "a healthy cluster pages")

	n1.sh("earshot service set web check=tcp://127.0.0.1:1 --yes --force")
	took := lab.Eventually(t, 4*time.Minute, "an outage pages", func() error {
		if !paged.Load() {
			return errors.New(n1.read(dir + "/alertmanager.yml.log"))
		}
		return nil
	})
	t.Logf("paged after %v", took.Round(time.Second))
}
