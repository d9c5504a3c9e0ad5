package coordinator

import (
	"context"
	"maps"
	"time"

	"earshot/coordinator/protocol"
)

const (
	// A node without traffic pauses for idlePause per service between two readings of its counters. The kernel
	// lists all rules for one, which takes milliseconds with hundreds of services.
	idlePause    = 200 * time.Millisecond
	maxIdlePause = 30 * time.Second
)

// watchTraffic feeds the chart until ctx ends. A node talks to the leader only if it has connections to report,
// or a page to show them.
func (n *thisNode) watchTraffic(ctx context.Context) error {
	var rest time.Time // until then the counters are not read
	var own map[string]float64
	for next := time.Now(); ; {
		had := len(own) > 0
		if began := time.Now(); had || !began.Before(rest) {
			own = n.connectionRates()
			rest = began.Add(min(idlePause*time.Duration(len(n.store.State().Services)), maxIdlePause))
		}
		news := protocol.TrafficNews{n.cfg.Node: {Connections: own}}
		shown := n.hasPage()
		if shown || had || len(own) > 0 {
			news = n.reportTraffic(ctx, news)
		}
		steps := 1 + int(time.Since(next)/trafficStep) // more than one if the process was stopped
		if shown {
			n.chart.advance(steps, news, servedStore{n.store, n}.State())
		}
		next = next.Add(time.Duration(steps) * trafficStep)
		if !protocol.Pause(ctx, time.Until(next)) {
			return nil
		}
	}
}

// reportTraffic tells the leader this node's news, and returns those of all nodes. Without a leader, or with one of an
// older version, the others' reports run out.
func (n *thisNode) reportTraffic(ctx context.Context, own protocol.TrafficNews) protocol.TrafficNews {
	ctx, cancel := context.WithTimeout(ctx, trafficStep/2)
	defer cancel()
	n.chart.exchange(own, time.Now())
	var all protocol.TrafficNews
	if err := n.client.Ask(ctx, protocol.PathTraffic, own, &all, func() error { return nil }); err != nil {
		n.log.Debug("traffic not reported", "error", err)
	}
	return n.chart.exchange(all, time.Now())
}

// exchangeTraffic answers another node's report.
func (n *thisNode) exchangeTraffic(_ context.Context, news protocol.TrafficNews) (protocol.TrafficNews, error) {
	return n.chart.exchange(news, time.Now()), nil
}

func (n *thisNode) hasPage() bool {
	n.file.mu.Lock()
	defer n.file.mu.Unlock()
	return n.file.now.HTTP != nil
}

// rates is this node's traffic by service; nil if that is not known.
func (n *thisNode) rates() map[string]protocol.Rates {
	if n.kernel == nil {
		return nil
	}
	_, rates, err := n.traffic.read(n.kernel)
	if err != nil {
		n.log.Debug("traffic not counted", "error", err)
	}
	return rates
}

// connectionRates has the services with new connections.
func (n *thisNode) connectionRates() map[string]float64 {
	all := map[string]float64{}
	for service, r := range n.rates() {
		if r.Connections > 0 {
			all[service] = r.Connections
		}
	}
	return all
}

// withRates adds this node's rates to its flows.
func (n *thisNode) withRates(flows protocol.FlowsAnswer, err error) (protocol.FlowsAnswer, error) {
	if err != nil {
		return flows, err
	}
	all := map[string]protocol.FlowsOf{}
	maps.Copy(all, flows.Services)
	for service, r := range n.rates() {
		f := all[service]
		f.Traffic = &r
		all[service] = f
	}
	flows.Services = all
	return flows, nil
}
