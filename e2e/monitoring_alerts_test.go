package e2e

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/coordinator/status/warning"
	"earshot/e2e/lab"
	"earshot/e2e/load"
	"earshot/internal/devtools/testenv"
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
		if k.Severity == warning.Critical && k != warning.ControlPathBlocked { // see TestAlertsByPromises
			pages += fmt.Sprintf(`{labels: '{job="earshot-%s"}', value: 1},`, k.Code)
		}
	}
	file := filepath.Join(t.TempDir(), "test.yaml")
	test := fmt.Appendf(nil, `{rule_files: [%q], evaluation_interval: 15s, tests: [{interval: 15s, input_series: [%s], promql_expr_test: [
		{expr: 'count by (job) (ALERTS{alertstate="firing",severity="page"})', eval_time: 1m, exp_samples: [%s]}]}]}`, rules, series, pages)
	require.NoError(t, errors.Join(err, os.WriteFile(file, test, 0o644)))
	if out, err := exec.Command(promtool, "test", "rules", file).CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

// Prometheus has the shipped rules and the manual's scrape interval.
func TestAFirewallOnAllNodesPagesWithinAMinute(t *testing.T) {
	longTest(t)
	s := newRoutedSite(t, lab.Options{Nodes: 3}, web("sourceip", "tcp/80"), func(c *lab.Config) { c.HTTP = ":7441" })
	rules, err := filepath.Abs("../docs/earshot-alerts.yaml")
	require.NoError(t, err)
	p := startPrometheusWith(t, s.Lab, "15s", rules)
	s.clients()
	began := time.Now()
	for _, n := range s.Nodes {
		s.inflict(causes()["a firewall drops"], n)
	}
	p.await("it pages", `ALERTS{alertname="EarshotOutage",alertstate="firing",severity="page",service="web"}`)
	t.Logf("paged after %v", time.Since(began).Round(time.Second))
}

func blockAgents(t *testing.T, nodes ...*lab.Node) {
	t.Helper()
	testenv.Tool(t, "nft")
	for _, n := range nodes {
		in, _ := filter("inet", "blockin", "type filter hook input priority 0", "iif != lo tcp dport 7440 drop")
		out, _ := filter("inet", "blockout", "type filter hook input priority 0", "iif != lo tcp sport 7440 drop")
		shellBy(t, n.Namespace.Run, in+" && "+out)
	}
}

// awaitMetrics waits until each node has these lines, so that no alert is judged by the metrics of an earlier state.
func awaitMetrics(t *testing.T, l *lab.Lab, nodes []*lab.Node, lines ...string) {
	t.Helper()
	for _, n := range nodes {
		pageHas(t, l, n, "/metrics", http.StatusOK, lines...)
	}
}

// servedAndCalm demands that all clients are served, and that nothing pages.
func servedAndCalm(t *testing.T, l *lab.Lab) {
	t.Helper()
	servedSoon(t, l, load.HTTP, webPort)
	awaitPages(t, l.Nodes)
}

func onlyWarns(t *testing.T, l *lab.Lab, alert string) {
	t.Helper()
	servedAndCalm(t, l)
	warnings := alertsOf(t, "warn", l.Nodes...)
	if !slices.Contains(warnings, alert) {
		t.Errorf("%s is not among %v", alert, warnings)
	}
}

// addFenced adds a service that stops without a quorum.
func addFenced(l *lab.Lab) {
	for _, n := range l.Nodes {
		n.Config.Services["db"] = lab.Service{Address: "192.168.56.30/24", Interface: "eth1", Ports: []string{"tcp/80"}, Active: "one", QuorumLoss: "fence"}
	}
}

func TestAlertsWithALeader(t *testing.T) {
	t.Parallel()
	t.Run("a drain beside a witness, then no server", func(t *testing.T) {
		t.Parallel()
		l := watchedCluster(t, 3)
		nodes, witness := l.Nodes[:2], l.Nodes[2]
		witness.Config.Role, witness.Config.Services = "witness", nil
		require.NoError(t, l.StartAll())
		awaitMetrics(t, l, nodes, "earshot_voters 3\n", `earshot_buckets{service="web",state="own"} 512`)
		servedAndCalm(t, l)
		conn, err := l.Clients[0].Namespace.Dial(t.Context(), "tcp", serviceAddr.String()+":80")
		require.NoError(t, err)
		defer conn.Close()
		which, err := nodes[0].API.Which(t.Context(), "web", conn.LocalAddr().String(), "")
		require.NoError(t, err)
		command(t, nodes[0], "out", which.Node)
		awaitMetrics(t, l, l.Nodes, `earshot_members{state="draining"} 1`)
		servedAndCalm(t, l)
		setOK(t, false, nodes...)
		awaitPages(t, l.Nodes, "EarshotNobodyServes", "EarshotCritical")
	})
	t.Run("an isolated node", func(t *testing.T) {
		t.Parallel()
		l := watchedCluster(t, 3)
		addFenced(l)
		startAgents(t, l)
		awaitMetrics(t, l, l.Nodes, "earshot_voters 3\n")
		blockAgents(t, l.Nodes[2])
		setOK(t, false, l.Nodes[2]) // by its stale map, that is an outage
		awaitMetrics(t, l, l.Nodes[2:], "earshot_answering 0\n", `earshot_serving{service="web"} 0`)
		awaitMetrics(t, l, l.Nodes[:2], `earshot_members{state="failed"} 1`)
		onlyWarns(t, l, "EarshotNodeFailed")
	})
}

// loseLeader starts the agents, and has them serve by promises.
func loseLeader(t *testing.T, l *lab.Lab) {
	t.Helper()
	startAgents(t, l)
	awaitMetrics(t, l, l.Nodes, "earshot_voters 3\n", `earshot_buckets{service="web",state="own"} 34`, `earshot_buckets{service="web",state="drain"} 0`)
	blockAgents(t, l.Nodes...)
	awaitMetrics(t, l, l.Nodes, "earshot_quorum 0\n", `earshot_warnings_by_code{code="control_path_blocked",severity="critical"} 1`)
}

// noAdviceToRecover is for a node whose peers run. A recovery would make two clusters.
func noAdviceToRecover(t *testing.T, n *lab.Node) {
	t.Helper()
	s, err := n.API.Status(t.Context())
	require.NoError(t, err)
	text := fmt.Sprint(s.Details, s.Cluster.Trouble)
	if strings.Count(text, "earshot recover") > strings.Count(text, "not run `earshot recover") {
		t.Errorf("the status advises a recovery: %s", text)
	}
}

func TestAlertsByPromises(t *testing.T) {
	t.Parallel()
	t.Run("a server fails, then one node after another", func(t *testing.T) {
		t.Parallel()
		l := watchedCluster(t, 3)
		loseLeader(t, l)
		onlyWarns(t, l, "EarshotNoFailover")
		setOK(t, false, l.Nodes[0])
		awaitPages(t, l.Nodes, "EarshotOutage")
		setOK(t, true, l.Nodes[0])
		awaitPages(t, l.Nodes)
		losesPower(t, l, l.Nodes[0])
		awaitPages(t, l.Nodes, "EarshotOutage")
		losesPower(t, l, l.Nodes[1])
		awaitPages(t, l.Nodes, "EarshotNoQuorum", "EarshotSilent")
		losesPower(t, l, l.Nodes[2])
		awaitPages(t, l.Nodes, "EarshotClusterDown")
	})
	t.Run("a service needs the quorum, then all agents restart", func(t *testing.T) {
		t.Parallel()
		l := watchedCluster(t, 3)
		addFenced(l)
		loseLeader(t, l)
		awaitPages(t, l.Nodes, "EarshotOutage", "EarshotCritical", "EarshotUnanswered")
		noAdviceToRecover(t, l.Nodes[0])
		for _, n := range l.Nodes {
			require.NoError(t, n.Kill())
		}
		require.NoError(t, l.StartAll())
		awaitPages(t, l.Nodes, "EarshotNoQuorum", "EarshotSilent")
		statusSays(t, l.Nodes[0], "this node hears n2, n3", "open TCP port 7440")
		noAdviceToRecover(t, l.Nodes[0])
	})
}

// TestASurvivorMeasuresWhatItServes has a service that needs the quorum.
func TestAlertsInAClaim(t *testing.T) {
	t.Parallel()
	l := watchedCluster(t, 2)
	startAgents(t, l)
	singleVote(t, l)
	armed(t, l)
	voter, survivor := leaderOf(t, l)
	losesPower(t, l, voter)
	awaitMetrics(t, l, []*lab.Node{survivor}, "earshot_survivor 1\n")
	onlyWarns(t, l, "EarshotSurvivor")
	setOK(t, false, survivor)
	awaitPages(t, l.Nodes, "EarshotNobodyServes", "EarshotCritical")
}
