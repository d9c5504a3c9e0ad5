package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/internal/devtools/testenv"
)

// prometheus is a real one that runs on the client and scrapes all nodes.
type prometheus struct {
	t    *testing.T
	host *lab.Namespace
}

// get asks for a page from inside a namespace.
func get(ctx context.Context, from *lab.Namespace, address string) (status int, body string, err error) {
	transport := &http.Transport{DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
		return from.Dial(ctx, network, address)
	}, DisableKeepAlives: true}
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return 0, "", err
	}
	answer, err := (&http.Client{Transport: transport, Timeout: 10 * time.Second}).Do(r)
	if err != nil {
		return 0, "", err
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	return answer.StatusCode, string(text), err
}

// hurried are the alert rules with shorter times: a test cannot wait for ten minutes.
func hurried(t *testing.T) string {
	rules, err := os.ReadFile("../docs/earshot-alerts.yaml")
	require.NoError(t, err)
	for _, r := range [][2]string{
		{`interval: 15s`, "interval: 1s"}, {`for: (15s|30s|1m)\b`, "for: 3s"}, {`for: (5|10)m\b`, "for: 20s"}, {`\[10m\]`, "[1m]"}, {`\[1h\]`, "[1m]"},
	} {
		rules = regexp.MustCompile(r[0]).ReplaceAll(rules, []byte(r[1]))
	}
	file := filepath.Join(t.TempDir(), "alerts.yaml")
	require.NoError(t, os.WriteFile(file, rules, 0o644))
	return file
}

func startPrometheus(t *testing.T, l *lab.Lab) *prometheus {
	t.Helper()
	return startPrometheusWith(t, l, "1s", hurried(t))
}

func startPrometheusWith(t *testing.T, l *lab.Lab, interval, rules string) *prometheus {
	t.Helper()
	program, dir := testenv.Tool(t, "prometheus"), t.TempDir()
	var targets []string
	for _, n := range l.Nodes {
		targets = append(targets, n.Port.Addr.String()+":7441")
	}
	config := fmt.Sprintf(`global: {scrape_interval: %s}
rule_files: [%s]
scrape_configs: [{job_name: earshot, static_configs: [{targets: [%q]}]}]
`, interval, rules, strings.Join(targets, `", "`))
	file := filepath.Join(dir, "prometheus.yaml")
	require.NoError(t, os.WriteFile(file, []byte(strings.ReplaceAll(config, `\"`, `"`)), 0o644))
	p := &prometheus{t: t, host: l.Clients[0].Namespace}
	_, err := p.host.Start(lab.Command{Path: program, Log: filepath.Join(dir, "log"), Args: []string{
		"--config.file=" + file, "--storage.tsdb.path=" + filepath.Join(dir, "data"), "--web.listen-address=127.0.0.1:9090",
	}})
	require.NoError(t, err)
	p.await("all nodes are scraped", fmt.Sprintf("count(up == 1) == %d", len(l.Nodes)))
	return p
}

// query returns the labels of each series that an expression finds.
func (p *prometheus) query(expr string) ([]map[string]string, error) {
	status, body, err := get(p.t.Context(), p.host, "http://127.0.0.1:9090/api/v1/query?query="+url.QueryEscape(expr))
	if err != nil {
		return nil, err
	}
	if status != http.StatusOK {
		return nil, fmt.Errorf("%s: status %d: %s", expr, status, body)
	}
	var answer struct {
		Data struct {
			Result []struct{ Metric map[string]string }
		}
	}
	if err := json.Unmarshal([]byte(body), &answer); err != nil {
		return nil, err
	}
	var all []map[string]string
	for _, r := range answer.Data.Result {
		all = append(all, r.Metric)
	}
	return all, nil
}

// await waits until an expression finds something.
func (p *prometheus) await(what, expr string) {
	p.t.Helper()
	lab.Eventually(p.t, time.Minute, what, func() error {
		found, err := p.query(expr)
		if err == nil && len(found) == 0 {
			err = fmt.Errorf("%s finds nothing", expr)
		}
		return err
	})
}

// fired lists the alerts that have fired so far.
func (p *prometheus) fired() []string {
	found, err := p.query(`count by (alertname) (count_over_time(ALERTS{alertstate="firing"}[1h]))`)
	require.NoError(p.t, err)
	names := map[string]bool{}
	for _, labels := range found {
		names[labels["alertname"]] = true
	}
	return slices.Sorted(maps.Keys(names))
}

// watchedCluster has the nodes' pages open to the network. The file ok on each node is its check.
func watchedCluster(t *testing.T, nodes int) *lab.Lab {
	t.Helper()
	l := newLab(t, lab.Options{Nodes: nodes, Services: map[string]lab.Service{"web": web("sourceip", "tcp/80")}})
	for _, n := range l.Nodes {
		n.Config.HTTP = ":7441"
		service := n.Config.Services["web"]
		service.Check = map[string]any{"file": n.Path("ok"), "interval": "200ms"}
		n.Config.Services = map[string]lab.Service{"web": service}
		setOK(t, true, n)
	}
	return l
}

// setOK has the servers of nodes pass their checks or fail.
func setOK(t *testing.T, ok bool, nodes ...*lab.Node) {
	t.Helper()
	for _, n := range nodes {
		err := os.Remove(n.Path("ok"))
		if ok {
			err = os.WriteFile(n.Path("ok"), nil, 0o644)
		}
		require.NoError(t, err)
	}
}

func TestPromtoolTakesMetricsAndAlerts(t *testing.T) {
	t.Parallel()
	promtool := testenv.Tool(t, "promtool")
	if out, err := exec.Command(promtool, "test", "rules", "testdata/alerts-test.yaml").CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
	l := watchedCluster(t, 1)
	startAgents(t, l)
	status, text, err := get(t.Context(), l.Clients[0].Namespace, "http://"+l.Nodes[0].Port.Addr.String()+":7441/metrics")
	require.NoError(t, err)
	require.Equal(t, http.StatusOK, status)
	check := exec.Command(promtool, "check", "metrics")
	check.Stdin = strings.NewReader(text)
	if out, err := check.CombinedOutput(); err != nil || len(out) > 0 {
		t.Errorf("%v\n%s\n%s", err, out, text)
	}
}

// A move, an upgrade and a reboot raise no alert, and the dashboard shows them.
func TestMonitoringIsCalmDuringMaintenance(t *testing.T) {
	t.Parallel()
	l := watchedCluster(t, 3)
	startAgents(t, l)
	p := startPrometheus(t, l)
	for _, command := range [][]string{{"out", "n2", "--wait"}, {"in", "n2"}} {
		_, err := l.Nodes[0].Command(command...)
		require.NoError(t, err)
	}
	for _, n := range l.Nodes { // as an upgrade does
		require.NoError(t, n.Stop())
		require.NoError(t, n.Start())
		whole(t, l, moveLimit)
	}
	// Until then the others would wait for n3 as long as for a restart.
	p.await("all nodes have leases of their new processes", "count(earshot_answering == 1) == 3")
	require.NoError(t, l.Nodes[2].Kill())
	p.await("Prometheus sees that a node is away", `earshot_members{state="failed"} > 0`)
	require.NoError(t, l.Nodes[2].Start())
	whole(t, l, moveLimit)
	p.await("Prometheus sees the cluster whole", `count(earshot_answering == 1) == 3 and max(earshot_members{state="failed"}) == 0`)
	assert.Empty(t, p.fired(), "alerts during maintenance")
	dashboard, err := os.ReadFile("../docs/earshot-dashboard.json")
	require.NoError(t, err)
	var panels struct {
		Panels []struct {
			Title, Type string
			Targets     []struct {
				Expr    string
				Instant bool
			}
		}
	}
	require.NoError(t, json.Unmarshal(dashboard, &panels))
	shown := 0
	for _, panel := range panels.Panels {
		for _, target := range panel.Targets {
			shown++
			if panel.Type == "stat" && !target.Instant || strings.Contains(target.Expr, "[1m]") {
				t.Errorf("panel %q shows past values, or nothing with one scrape a minute", panel.Title)
			}
			expr := strings.NewReplacer("$job", "earshot", "$service", ".*", "$__rate_interval", "1m").Replace(target.Expr)
			if found, err := p.query(expr); err != nil || len(found) == 0 {
				t.Errorf("panel %q shows nothing: %v", panel.Title, err)
			}
		}
	}
	if shown < 15 {
		t.Errorf("only %d expressions in the dashboard", shown)
	}
}

// The alerts fire in the states that they are for. TestASurvivorOnlyWarns has that of two nodes.
func TestEveryAlertFires(t *testing.T) {
	longTest(t)
	l := watchedCluster(t, 4)
	n1, n2, n3, stranger := l.Nodes[0], l.Nodes[1], l.Nodes[2], l.Nodes[3]
	for _, n := range l.Nodes[:3] {
		n.Config.Peers = []string{n1.Address(), n2.Address(), n3.Address()}
	}
	stranger.Config.Peers = []string{stranger.Address()} // it forms a cluster of its own
	require.NoError(t, l.StartAll())
	p := startPrometheus(t, l)
	fires := func(alerts ...string) {
		t.Helper()
		for _, name := range alerts {
			p.await(name+" fires", fmt.Sprintf("ALERTS{alertname=%q,alertstate=%q}", "Earshot"+name, "firing"))
		}
	}

	fires("AnsweredTwice")
	require.NoError(t, stranger.Kill())

	require.NoError(t, l.Clients[0].AddAddress(serviceAddr.String()+"/24"))
	require.NoError(t, os.WriteFile(n1.ConfigFile(), []byte("services: 7\n"), 0o644))
	if r, err := n1.Run("reload"); err != nil || r.Code == 0 {
		t.Fatalf("a wrong config was taken: %v", err)
	}
	setOK(t, false, n1, n2, n3)
	for range 6 {
		require.NoError(t, n2.FlushRuleset())
		require.NoError(t, n3.Pause())
		require.NoError(t, lab.Wait(t.Context(), testLease))
		require.NoError(t, n3.Resume())
		require.NoError(t, lab.Wait(t.Context(), testLease))
	}
	fires("RepairedAgain", "LeaseNarrow", "NobodyServes", "CannotServe", "ConfigDiffers", "AddressConflict", "Outage", "Critical")

	for _, name := range []string{"n1", "n2"} {
		_, err := n3.Command("out", name)
		require.NoError(t, err)
	}
	require.NoError(t, n3.Kill())
	fires("Unanswered", "Down", "NodeFailed", "NoSpareVoter")
	require.NoError(t, n2.Kill())
	fires("NoQuorum", "Silent", "Warning")
	require.NoError(t, n1.Kill())
	fires("ClusterDown")
}
