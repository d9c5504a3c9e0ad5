package metrics

import (
	"bytes"
	"errors"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/common/expfmt"
)

// ContentType is the media type of the text which Text makes.
const ContentType = "text/plain; version=0.0.4; charset=utf-8"

// prefix begins the names of all metrics but the process's, which have the same names in all
// programs.
const prefix = "earshot_"

// Text is a page of metrics. Each Gauge or Counter begins a metric, whose values Set then writes.
type Text struct {
	name, help string // of the metric that Set adds to
	kind       prometheus.ValueType

	samples samples
	process bool
}

// Gauge begins a metric that rises and falls.
func (t *Text) Gauge(name, help string) *Text { return t.begin(name, help, prometheus.GaugeValue) }

// Counter begins a metric that only rises.
func (t *Text) Counter(name, help string) *Text { return t.begin(name, help, prometheus.CounterValue) }

func (t *Text) begin(name, help string, kind prometheus.ValueType) *Text {
	t.name, t.help, t.kind = fullName(name), help, kind
	return t
}

func fullName(name string) string {
	if strings.HasPrefix(name, "process_") {
		return name
	}
	return prefix + name
}

// Set writes a value with labels, which are names and values by turns.
func (t *Text) Set(value float64, labels ...string) {
	pairs := prometheus.Labels{}
	for i := 0; i+1 < len(labels); i += 2 {
		pairs[labels[i]] = strings.ToValidUTF8(labels[i+1], "\uFFFD")
	}
	desc := prometheus.NewDesc(t.name, t.help, nil, pairs)
	m, err := prometheus.NewConstMetric(desc, t.kind, value)
	t.add(desc, m, err)
}

// SetBool writes 1 for true.
func (t *Text) SetBool(value bool, labels ...string) {
	n := 0.0
	if value {
		n = 1
	}
	t.Set(n, labels...)
}

// SetTime writes a duration in seconds.
func (t *Text) SetTime(value time.Duration, labels ...string) { t.Set(value.Seconds(), labels...) }

// Histogram writes a histogram as a metric of its own.
func (t *Text) Histogram(name, help string, h *Histogram) {
	desc := prometheus.NewDesc(fullName(name), help, nil, nil)
	m, err := h.snapshot(desc)
	t.add(desc, m, err)
}

func (t *Text) add(desc *prometheus.Desc, m prometheus.Metric, err error) {
	if err != nil {
		m = prometheus.NewInvalidMetric(desc, err) // Encode reports it
	}
	t.samples = append(t.samples, m)
}

// Encode returns the page, sorted by name. Invalid and duplicate samples are left out and reported:
// Prometheus would reject the whole scrape for one of them.
func (t *Text) Encode() ([]byte, error) {
	own := prometheus.NewRegistry()
	own.MustRegister(t.samples) // an unchecked collector cannot conflict
	all := prometheus.Gatherers{own}
	if t.process {
		all = append(all, processRegistry())
	}
	families, err := all.Gather()
	var out bytes.Buffer
	for _, family := range families {
		_, writeErr := expfmt.MetricFamilyToText(&out, family)
		err = errors.Join(err, writeErr)
	}
	return out.Bytes(), err
}

// Bytes is the page as it was written so far, without the samples that Encode would report.
func (t *Text) Bytes() []byte {
	page, _ := t.Encode()
	return page
}

// samples is a collector of values that were already read.
type samples []prometheus.Metric

// Describe sends nothing: which metrics exist depends on the node's role and services.
func (samples) Describe(chan<- *prometheus.Desc) {}

func (s samples) Collect(to chan<- prometheus.Metric) {
	for _, m := range s {
		to <- m
	}
}
