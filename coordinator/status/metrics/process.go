package metrics

import (
	"regexp"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
)

// Process adds the standard process_* and go_* metrics. What cannot be read is left out.
func (t *Text) Process() { t.process = true }

// processRegistry is built at the first scrape, so an agent that nobody scrapes does not pay for it.
var processRegistry = sync.OnceValue(func() *prometheus.Registry {
	// Beyond the defaults: how long runnable goroutines wait for a CPU, which explains late renewals.
	latencies := collectors.GoRuntimeMetricsRule{Matcher: regexp.MustCompile(`^/sched/latencies:seconds$`)}
	r := prometheus.NewRegistry()
	r.MustRegister(
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
		collectors.NewGoCollector(collectors.WithGoCollectorRuntimeMetrics(latencies)),
	)
	return r
})
