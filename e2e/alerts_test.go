package e2e

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"earshot/e2e/lab"
	"earshot/internal/testenv"
	"earshot/internal/warning"
)

// Each code is a cluster whose node reports it for two minutes, and another one in which a node that is cut off does.
func TestEachCriticalCodePagesAndNoOther(t *testing.T) {
	t.Parallel()
	promtool := testenv.Tool(t, "promtool")
	rules, err := filepath.Abs("../docs/earshot-alerts.yaml")
	var series, pages string
	for _, k := range warning.Kinds() {
		for quorum, job := range []string{"earshot-cut-off-" + k.Code, "earshot-" + k.Code} {
			series += fmt.Sprintf(`{series: 'earshot_warnings_by_code{job=%[1]q,instance="n1",code=%[2]q,severity=%[3]q}', values: 1x8},
				{series: 'earshot_quorum{job=%[1]q,instance="n1"}', values: "%[4]d+0x8"}, {series: 'earshot_quorum{job=%[1]q,instance="n2"}', values: 1x8},
				{series: 'earshot_answering{job=%[1]q,instance="n2"}', values: 1x8},`, job, k.Code, k.Severity, quorum)
		}
		if k.Severity == warning.Critical {
			pages += fmt.Sprintf(`{labels: '{job="earshot-%s"}', value: 1},`, k.Code)
		}
	}
	file := filepath.Join(t.TempDir(), "test.yaml")
	test := fmt.Appendf(nil, `{rule_files: [%q], evaluation_interval: 15s, tests: [{interval: 15s, input_series: [%s], promql_expr_test: [
		{expr: 'count by (job) (ALERTS{alertstate="firing",severity="page"})', eval_time: 1m, exp_samples: [%s]}]}]}`, rules, series, pages)
	if err := errors.Join(err, os.WriteFile(file, test, 0o644)); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command(promtool, "test", "rules", file).CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

// Prometheus has the shipped rules and the manual's scrape interval.
func TestAFirewallOnAllNodesPagesWithinAMinute(t *testing.T) {
	longTest(t)
	t.Parallel()
	s := newRoutedSite(t, lab.Options{Nodes: 3}, web("sourceip", "tcp/80"), func(c *lab.Config) { c.HTTP = ":7441" })
	rules, err := filepath.Abs("../docs/earshot-alerts.yaml")
	if err != nil {
		t.Fatal(err)
	}
	p := startPrometheusWith(t, s.Lab, "15s", rules)
	s.clients()
	began := time.Now()
	for _, n := range s.Nodes {
		s.inflict(causes()["a firewall drops"], n)
	}
	p.await("it pages", `ALERTS{alertname="EarshotOutage",alertstate="firing",severity="page",service="web"}`)
	t.Logf("paged after %v", time.Since(began).Round(time.Second))
}
