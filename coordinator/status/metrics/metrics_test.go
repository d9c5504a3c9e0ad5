package metrics

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestTheTextHasEveryKind(t *testing.T) {
	var page Text
	page.Gauge("buckets", "The buckets.").Set(12, "service", "web", "state", `a "quoted" \ one`+"\nor two")
	page.Gauge("leader", "Leads.").SetBool(true)
	page.Counter("process_cpu_seconds_total", "Time.").SetTime(1500 * time.Millisecond)
	h := NewHistogram(0.1, 1)
	for _, v := range []float64{0.05, 0.1, 0.5, 7} { // a value at a limit is within it
		h.Add(v)
	}
	page.Histogram("wait_seconds", "How long.", h)
	want := `# HELP earshot_buckets The buckets.
# TYPE earshot_buckets gauge
earshot_buckets{service="web",state="a \"quoted\" \\ one\nor two"} 12
# HELP earshot_leader Leads.
# TYPE earshot_leader gauge
earshot_leader 1
# HELP earshot_wait_seconds How long.
# TYPE earshot_wait_seconds histogram
earshot_wait_seconds_bucket{le="0.1"} 2
earshot_wait_seconds_bucket{le="1"} 3
earshot_wait_seconds_bucket{le="+Inf"} 4
earshot_wait_seconds_sum 7.65
earshot_wait_seconds_count 4
# HELP process_cpu_seconds_total Time.
# TYPE process_cpu_seconds_total counter
process_cpu_seconds_total 1.5
`
	assert.Equal(t, want, string(page.Bytes()))
}

func TestProcessMetrics(t *testing.T) {
	var page Text
	page.Process()
	values := map[string]float64{}
	for line := range strings.Lines(string(page.Bytes())) {
		if name, value, _ := strings.Cut(strings.TrimSpace(line), " "); name != "#" {
			values[name], _ = strconv.ParseFloat(value, 64)
		}
	}
	started := time.Unix(int64(values["process_start_time_seconds"]), 0)
	if age := time.Since(started); age < -2*time.Second || age > time.Hour {
		t.Errorf("started %v ago", age)
	}
	if values["process_resident_memory_bytes"] < 1<<20 || values["process_open_fds"] < 3 || values["go_goroutines"] < 2 {
		t.Errorf("values %v", values)
	}
	for _, name := range []string{"process_cpu_seconds_total", "go_gc_duration_seconds_count", "go_sched_latencies_seconds_count"} {
		if _, found := values[name]; !found {
			t.Errorf("%s is missing", name)
		}
	}
}

func TestABadSampleDoesNotSpoilThePage(t *testing.T) {
	var page Text
	page.Gauge("flows", "Flows.").Set(1, "service", "web")
	page.Set(2, "service", "web")
	page.Set(3, "", "no label name")
	page.Set(4, "service", "latin-1 \xe4")
	got, err := page.Encode()
	want := "# HELP earshot_flows Flows.\n# TYPE earshot_flows gauge\n" +
		"earshot_flows{service=\"latin-1 \uFFFD\"} 4\nearshot_flows{service=\"web\"} 1\n"
	if err == nil || string(got) != want {
		t.Errorf("error %v, page:\n%s", err, got)
	}
}
