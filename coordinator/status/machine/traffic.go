package machine

import (
	"context"
	"log/slog"
	"maps"
	"time"

	"earshot/coordinator/protocol"
	"earshot/coordinator/server/web"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

const (
	// A node without traffic pauses for idlePause per service between two readings of its counters. The kernel
	// lists all rules for a reading, which takes milliseconds with hundreds of services.
	idlePause    = 200 * time.Millisecond
	maxIdlePause = 30 * time.Second
)

// Traffic measures this node's traffic, and keeps the chart of all nodes.
type Traffic struct {
	Node   string
	Kernel trafficCounter // nil on a witness
	Leader interface {
		Ask(ctx context.Context, path string, request, answer any, here func() error) error
	}
	State func() *cluster.State // as the node serves it
	Shown func() bool           // the node has a status page
	Log   *slog.Logger

	counters trafficRates
	chart    trafficChart
	uneven   unevenLoad
}

// Sums are the kernel's counters, by service.
func (t *Traffic) Sums() (map[string]spec.Traffic, error) {
	sums, _, err := t.counters.read(t.Kernel)
	return sums, err
}

// Charts has the chart of each service that had connections.
func (t *Traffic) Charts() map[string]web.Chart { return t.chart.charts() }

// Run feeds the chart until ctx ends. A node talks to the leader only if it has connections to report,
// or a page to show them.
func (t *Traffic) Run(ctx context.Context) error {
	var rest time.Time // until then the counters are not read
	var own map[string]float64
	for next := time.Now(); ; {
		had := len(own) > 0
		if began := time.Now(); had || !began.Before(rest) {
			own = t.connectionRates()
			rest = began.Add(min(idlePause*time.Duration(len(t.State().Services)), maxIdlePause))
		}
		news := protocol.TrafficNews{t.Node: {Connections: own}}
		shown := t.Shown()
		if shown || had || len(own) > 0 {
			news = t.report(ctx, news)
		}
		t.uneven.note(time.Now(), t.State(), news)
		steps := 1 + int(time.Since(next)/trafficStep) // more than one if the process was stopped
		if shown {
			t.chart.advance(steps, news, t.State())
		}
		next = next.Add(time.Duration(steps) * trafficStep)
		if !protocol.Pause(ctx, time.Until(next)) {
			return nil
		}
	}
}

// report sends this node's news to the leader, and returns the news of all nodes. Without a leader, the other
// nodes' reports expire.
func (t *Traffic) report(ctx context.Context, own protocol.TrafficNews) protocol.TrafficNews {
	ctx, cancel := context.WithTimeout(ctx, trafficStep/2)
	defer cancel()
	t.chart.exchange(own, time.Now())
	var all protocol.TrafficNews
	if err := t.Leader.Ask(ctx, protocol.PathTraffic, own, &all, func() error { return nil }); err != nil {
		t.Log.Debug("traffic not reported", "error", err)
	}
	return t.chart.exchange(all, time.Now())
}

// Exchange answers another node's report.
func (t *Traffic) Exchange(_ context.Context, news protocol.TrafficNews) (protocol.TrafficNews, error) {
	return t.chart.exchange(news, time.Now()), nil
}

// rates is this node's traffic by service; nil if that is not known.
func (t *Traffic) rates() map[string]protocol.Rates {
	if t.Kernel == nil {
		return nil
	}
	_, rates, err := t.counters.read(t.Kernel)
	if err != nil {
		t.Log.Debug("traffic not counted", "error", err)
	}
	return rates
}

// connectionRates has the services with new connections.
func (t *Traffic) connectionRates() map[string]float64 {
	all := map[string]float64{}
	for service, r := range t.rates() {
		if r.Connections > 0 {
			all[service] = r.Connections
		}
	}
	return all
}

// WithRates adds this node's rates to its flows.
func (t *Traffic) WithRates(flows protocol.FlowsAnswer, err error) (protocol.FlowsAnswer, error) {
	if err != nil {
		return flows, err
	}
	all := map[string]protocol.FlowsOf{}
	maps.Copy(all, flows.Services)
	for service, r := range t.rates() {
		f := all[service]
		f.Traffic = &r
		all[service] = f
	}
	flows.Services = all
	return flows, nil
}
