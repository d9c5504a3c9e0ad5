package e2e

import (
	"context"
	"fmt"
	"net/http"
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

var (
	metricLine = regexp.MustCompile(`(?m)^(earshot_\w+)(?:\{(.*)\})? (\S+)$`)
	alertName  = regexp.MustCompile(`alertname="(\w+)"`)
)

// scrape returns a node's metrics as series for promtool that stay as they are. A node that does not reply is down.
func scrape(ctx context.Context, n *lab.Node) string {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	var all strings.Builder
	add := func(name, labels, value string) {
		series := fmt.Sprintf(`%s{job="earshot",instance=%q,%s}`, name, n.Name, labels)
		fmt.Fprintf(&all, "{series: %q, values: '%s+0x4'},\n", series, value)
	}
	status, text, err := get(ctx, n.Namespace, "http://127.0.0.1:7441/metrics")
	if err != nil || status != http.StatusOK {
		add("up", "", "0")
		return all.String()
	}
	add("up", "", "1")
	for _, m := range metricLine.FindAllStringSubmatch(text, -1) {
		add(m[1], m[2], m[3])
	}
	return all.String()
}

// alertsOf names the shipped alerts of a severity that fire if the nodes' present metrics last. These may be a second old.
// The nodes need `http: :7441`, or machine.serveMetrics.
func alertsOf(t *testing.T, severity string, nodes ...*lab.Node) []string {
	t.Helper()
	promtool := testenv.Tool(t, "promtool")
	rules, err := filepath.Abs("../docs/earshot-alerts.yaml")
	require.NoError(t, err)
	var series string
	for _, n := range nodes {
		series += scrape(t.Context(), n)
	}
	// The test expects no alert, so promtool lists those that fire.
	test := fmt.Appendf(nil, `{rule_files: [%q], evaluation_interval: 4m, tests: [{interval: 4m, input_series: [%s], promql_expr_test: [
		{expr: 'count by (alertname) (ALERTS{alertstate="firing",severity=%q})', eval_time: 16m, exp_samples: []}]}]}`, rules, series, severity)
	file := filepath.Join(t.TempDir(), "test.yaml")
	require.NoError(t, os.WriteFile(file, test, 0o644))
	out, err := exec.Command(promtool, "test", "rules", file).CombinedOutput()
	var names []string
	for _, m := range alertName.FindAllSubmatch(out, -1) {
		names = append(names, string(m[1]))
	}
	if err != nil && len(names) == 0 {
		t.Fatalf("%v\n%s", err, out)
	}
	slices.Sort(names)
	return names
}

// nothingPages demands that of the nodes' present metrics.
func nothingPages(t *testing.T, nodes ...*lab.Node) {
	t.Helper()
	pages := alertsOf(t, "page", nodes...)
	assert.Empty(t, pages, "these alerts page")
}

// awaitPages waits until the named alerts page, and maybe others. Without names, it waits until none does.
func awaitPages(t *testing.T, nodes []*lab.Node, alerts ...string) {
	t.Helper()
	lab.Eventually(t, moveLimit, fmt.Sprint("the pages ", alerts), func() error {
		pages := alertsOf(t, "page", nodes...)
		missing := slices.ContainsFunc(alerts, func(name string) bool { return !slices.Contains(pages, name) })
		unwanted := len(alerts) == 0 && len(pages) > 0
		if missing || unwanted {
			_ = lab.Wait(t.Context(), 300*time.Millisecond) // promtool is costly
			return fmt.Errorf("these page: %v", pages)
		}
		return nil
	})
}

// serveMetrics has the agent of a machine serve them.
func (m *machine) serveMetrics() {
	m.t.Helper()
	m.sh("sed -i '/^http:/d' /etc/earshot/earshot.yaml; echo 'http: 127.0.0.1:7441' >>/etc/earshot/earshot.yaml; earshot reload")
}
