package coordinator

import (
	"log/slog"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"earshot/coordinator/coordtest"
	"earshot/hashmode"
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
		s := runSparing(t, h, kernel, &physician{verdict: well})
		defer s.stop()
		time.Sleep(time.Second)
		text = string(s.meter.Metrics())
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

// The table of docs/monitoring.md has every metric with its type, and no other.
func TestEveryMetricIsDocumented(t *testing.T) {
	page, err := os.ReadFile("../docs/monitoring.md")
	if err != nil {
		t.Fatal(err)
	}
	_, table, _ := strings.Cut(string(page), "## Metrics")
	var documented, written []string
	for _, m := range regexp.MustCompile("`(earshot_[a-z_]+)`").FindAllStringSubmatch(table, -1) {
		documented = append(documented, m[1])
	}
	// A metric without a sample is not on the page.
	text := measured(t, &coordtest.ModelKernel{Counted: map[spec.Packets]uint64{{Reason: spec.Foreign}: 1}})
	for _, m := range regexp.MustCompile(`(?m)^# TYPE (earshot_\S+)`).FindAllStringSubmatch(text, -1) {
		written = append(written, m[1])
	}
	slices.Sort(documented)
	slices.Sort(written)
	if !slices.Equal(documented, written) {
		t.Errorf("documented: %v\nwritten: %v", documented, written)
	}
}

// The asker learns who answers it, where its address alone decides that.
func TestAnAskerLearnsWhoAnswersIt(t *testing.T) {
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
