package coordinator

import (
	"log/slog"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"earshot/coordinator/coordtest"
	"earshot/hashmode"
	"earshot/internal/devtools/guide"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// measured runs node a, which has all buckets but one of the service web, and returns its metrics.
func measured(t *testing.T, kernel *coordtest.ModelKernel) string {
	h := coordtest.NewHistory(t)
	h.Join("a", 1)
	h.Join("b", 1)
	h.Define("web", 4)
	h.Pin("0-2", "a")
	h.Pin("3", "b")
	var text string
	synctest.Test(t, func(t *testing.T) {
		f := startWithoutDeaths(t, h, kernel, &fakeHealth{verdict: well})
		defer f.stop()
		time.Sleep(time.Second)
		text = string(f.meter.Metrics())
	})
	return text
}

func TestMetricsTellOfThisNode(t *testing.T) {
	text := measured(t, &coordtest.ModelKernel{
		FlowCounts: map[string]map[hashmode.Bucket]spec.FlowCount{"web": {0: {Active: 3}}},
		Conflicts:  []spec.Conflict{{Address: netip.MustParseAddr("192.0.2.20")}},
		Counted: map[spec.Packets]uint64{
			{Service: "web", Reason: spec.Foreign}: 12, {Reason: spec.Queued}: 5, {Reason: spec.Relayed}: 7,
		},
	})
	for _, want := range []string{
		`earshot_answering 1`,
		`earshot_leader 1`,
		`earshot_node_info{node="a",role="node"} 1`,
		`earshot_members{state="in"} 2`,
		`earshot_service_buckets{service="web"} 4`,
		`earshot_buckets{service="web",state="own"} 3`,
		`earshot_buckets_unanswered{service="web"} 0`,
		`earshot_flows{service="web"} 3`,
		`earshot_frames_dropped_total{reason="foreign",service="web"} 12`,
		`earshot_frames_held_total 5`,
		`earshot_frames_relayed_total{to="owner"} 7`,
		`earshot_serving{service="web"} 1`,
		`earshot_address_conflicts{service="web"} 1`,
		`earshot_warnings_by_code{code="address_conflict",severity="critical"} 1`,
		`earshot_warnings_by_code{code="disk_full",severity="warning"} 0`,
		`earshot_clients_served{service="web",verdict="some"} 1`,
		`earshot_clients_served{service="web",verdict="all"} 0`,
		`earshot_entry{service="web"} 0`,
		`earshot_lease_seconds 0.3`,
		`earshot_lease_losses_total 0`,
	} {
		if !strings.Contains(text, "\n"+want+"\n") {
			t.Errorf("no line %s", want)
		}
	}
	if t.Failed() {
		t.Log(text)
	}
}

// metricsIn returns the names of the metrics in a text, sorted. A histogram's series count as the histogram.
func metricsIn(text string) []string {
	var names []string
	for _, name := range regexp.MustCompile(`\bearshot_[a-z_]+`).FindAllString(text, -1) {
		names = append(names, strings.TrimSuffix(name, "_bucket"))
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Released metrics keep their names, and the manual leaves their meaning to /metrics.
func TestEveryMetricIsListedAndExplainsItself(t *testing.T) {
	// A metric without a sample is not on the page.
	text := measured(t, &coordtest.ModelKernel{Counted: map[spec.Packets]uint64{{Reason: spec.Foreign}: 1}})
	explained := metricsIn(strings.Join(regexp.MustCompile(`(?m)^# HELP \S+ \S`).FindAllString(text, -1), "\n"))
	written := metricsIn(strings.Join(regexp.MustCompile(`(?m)^# TYPE \S+`).FindAllString(text, -1), "\n"))
	listed := metricsIn(guide.Read(t, "testdata/metrics.txt"))
	if !slices.Equal(written, listed) || !slices.Equal(explained, listed) {
		t.Errorf("in testdata/metrics.txt: %v\nwritten: %v\nexplained: %v", listed, written, explained)
	}
}

func TestTheManualHasTheMetricsOfTheAlerts(t *testing.T) {
	documented := metricsIn(guide.Read(t, "../docs/monitoring.md#Metrics"))
	used := metricsIn(guide.Read(t, "../docs/earshot-alerts.yaml"))
	if len(used) == 0 || !slices.Equal(documented, used) {
		t.Errorf("documented: %v\nused: %v", documented, used)
	}
}

// The asker learns who answers it, where its address alone decides that.
func TestClientLearnsWhichNodeServesIt(t *testing.T) {
	h := coordtest.NewHistory(t)
	h.Join("a", 1)
	h.Define("web", 4)
	h.Define("other", 4)
	h.Change("other", func(d *cluster.Definition) { d.Hash = hashmode.SourceIPSourcePort })
	h.Replan()
	s := New(Config{Node: "a"}, coordtest.NewStore(h), nil, nil, slog.New(slog.DiscardHandler)).meter
	you := s.Which(netip.MustParseAddr("192.0.2.7"))
	if w := you["web"]; w.Node != "a" || w.Bucket == nil || w.Client != "192.0.2.7" {
		t.Errorf("web: %+v", w)
	}
	if o, reached := you["other"]; !reached || o.Node != "" || o.Bucket != nil {
		t.Errorf("other: %+v", o)
	}
	if six := s.Which(netip.MustParseAddr("2001:db8::1")); len(six) != 0 {
		t.Errorf("a client of IPv6 is told %v", six)
	}
}
