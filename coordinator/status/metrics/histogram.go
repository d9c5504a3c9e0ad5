// Package metrics keeps what a node measures and writes it in Prometheus' text format. It is a thin
// layer over prometheus/client_golang: values are read at scrape time, so nothing is registered globally.
package metrics

import (
	"math"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

// Histogram counts values by their size. Several goroutines may use it.
type Histogram struct {
	values prometheus.Histogram // Text.Histogram gives it its public name
}

// NewHistogram returns a histogram with a bucket up to each limit, and one for the rest. The limits
// must be in increasing order.
func NewHistogram(limits ...float64) *Histogram {
	if !slices.Contains(limits, math.Inf(1)) { // without any limit the library would use its defaults
		limits = append(slices.Clone(limits), math.Inf(1))
	}
	return &Histogram{prometheus.NewHistogram(prometheus.HistogramOpts{Name: "unnamed", Buckets: limits})}
}

// NewTimes returns a histogram for durations from a millisecond to half a minute.
func NewTimes() *Histogram {
	return NewHistogram(0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 10, 30)
}

// Add counts a value.
func (h *Histogram) Add(v float64) { h.values.Observe(v) }

// AddTime counts a duration, in seconds.
func (h *Histogram) AddTime(d time.Duration) { h.Add(d.Seconds()) }

// snapshot returns the current counts under a name.
func (h *Histogram) snapshot(desc *prometheus.Desc) (prometheus.Metric, error) {
	var m dto.Metric
	if err := h.values.Write(&m); err != nil {
		return nil, err
	}
	counts := m.GetHistogram()
	buckets := map[float64]uint64{}
	for _, b := range counts.GetBucket() {
		buckets[b.GetUpperBound()] = b.GetCumulativeCount()
	}
	return prometheus.NewConstHistogram(desc, counts.GetSampleCount(), counts.GetSampleSum(), buckets)
}
