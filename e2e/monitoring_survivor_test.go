package e2e

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"earshot/e2e/lab"
)

// pageHas waits until a page of a node has a status and some lines.
func pageHas(t *testing.T, l *lab.Lab, n *lab.Node, path string, status int, lines ...string) {
	t.Helper()
	lab.Eventually(t, moveLimit, fmt.Sprintf("%s of %s has status %d and %q", path, n.Name, status, lines), func() error {
		got, text, err := get(t.Context(), l.Clients[0].Namespace, "http://"+n.Port.Addr.String()+":7441"+path)
		if err == nil && (got != status || slices.ContainsFunc(lines, func(line string) bool { return !strings.Contains("\n"+text, "\n"+line) })) {
			err = fmt.Errorf("status %d: %s", got, text)
		}
		return err
	})
}

// watchedSurvivor returns the node that is left of two after the voter has lost its power. before runs
// while both are well.
func watchedSurvivor(t *testing.T, services map[string]lab.Service, before func(*lab.Lab)) (*lab.Lab, *lab.Node) {
	t.Helper()
	s := web("sourceip", "tcp/80")
	s.QuorumLoss = "survive"
	services["web"] = s
	l := newLab(t, lab.Options{Nodes: 2, Services: services})
	for _, n := range l.Nodes {
		n.Config.HTTP = ":7441"
	}
	startAgents(t, l)
	singleVote(t, l)
	armed(t, l)
	before(l)
	voter, survivor := leaderOf(t, l)
	losesPower(t, l, voter)
	survives(t, survivor)
	return l, survivor
}

// The log of a survivor still has both nodes. Its metrics say what it serves.
func TestASurvivorMeasuresWhatItServes(t *testing.T) {
	t.Parallel()
	db := web("sourceip", "tcp/5432")
	db.QuorumLoss = "fence"
	l, survivor := watchedSurvivor(t, map[string]lab.Service{"db": db}, func(*lab.Lab) {})
	pageHas(t, l, survivor, "/metrics", http.StatusOK,
		"earshot_survivor 1\n", "earshot_quorum 0\n", "earshot_answering 1\n", "earshot_voters_failed 1\n",
		`earshot_members{state="failed"} 1`,
		`earshot_buckets{service="web",state="own"} 1024`, `earshot_buckets_unanswered{service="web"} 0`,
		`earshot_buckets{service="db",state="own"} 0`, `earshot_buckets_unanswered{service="db"} 1024`)
	pageHas(t, l, survivor, "/readyz", http.StatusServiceUnavailable, "cannot serve db")
	awaitPages(t, l.Nodes, "EarshotOutage", "EarshotUnanswered")
}

func TestASurvivorOnlyWarns(t *testing.T) {
	longTest(t)
	var p *prometheus
	l, survivor := watchedSurvivor(t, map[string]lab.Service{}, func(l *lab.Lab) { p = startPrometheus(t, l) })
	pageHas(t, l, survivor, "/readyz", http.StatusOK)
	p.await("the warning fires", `ALERTS{alertname="EarshotSurvivor",alertstate="firing"} and on (instance) earshot_warnings > 0`)
	if pages, err := p.query(`count_over_time(ALERTS{alertstate="firing",severity="page"}[1h])`); err != nil || len(pages) > 0 {
		t.Errorf("pages: %v, %v", pages, err)
	}
	losesPower(t, l, survivor)
	p.await("a dead cluster pages", `ALERTS{alertname="EarshotClusterDown",alertstate="firing",severity="page"}`)
}
