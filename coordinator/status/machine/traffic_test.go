package machine

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/protocol"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// steadyTraffic open connections to web at a rate.
type steadyTraffic struct {
	rate, sum float64
	at        time.Time
	reads     int
}

func (c *steadyTraffic) Traffic() (map[string]spec.Traffic, error) {
	c.sum, c.at, c.reads = c.sum+c.rate*time.Since(c.at).Seconds(), time.Now(), c.reads+1
	return map[string]spec.Traffic{"web": {Connections: uint64(c.sum), BytesOut: 1000 * uint64(c.sum)}}, nil
}

func TestRatesFollowTheCounters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r trafficRates
		clients := &steadyTraffic{rate: 100, sum: 1e6, at: time.Now()}
		after := func(d time.Duration) map[string]protocol.Rates {
			time.Sleep(d)
			_, rates, _ := r.read(clients)
			return rates
		}
		if after(0) != nil || after(readingsEvery/2) != nil || clients.reads != 1 {
			t.Errorf("rates within the first second, or %d readings", clients.reads)
		}
		assert.Equal(t, protocol.Rates{Connections: 100, BytesOut: 100_000}, after(readingsEvery / 2)["web"], "after a second")
		clients.rate = 10
		for range 20 {
			after(time.Second)
		}
		if got := after(trafficStep)["web"].Connections; got != 10 || len(r.readings) > 6 {
			t.Errorf("after a change: %v a second, of %d readings", got, len(r.readings))
		}
		clients.sum = 0
		if got := after(trafficStep)["web"].Connections; got != 10 {
			t.Errorf("after the sum began anew: %v a second", got)
		}
	})
}

func TestTheChartKeepsThePastOfAFailedNode(t *testing.T) {
	var c trafficChart
	now := time.Now()
	st := &cluster.State{Nodes: map[string]cluster.Node{"a": {}, "b": {}}}
	step := func(steps int, news protocol.TrafficNews) {
		now = now.Add(time.Duration(steps) * trafficStep)
		c.advance(steps, c.exchange(news, now), st)
	}
	web := func(rate float64, age time.Duration) protocol.NodeTraffic {
		return protocol.NodeTraffic{Connections: map[string]float64{"web": rate}, Age: age}
	}
	assertRates := func(node string, rates ...float64) {
		t.Helper()
		if got := c.charts()["web"].Nodes[node]; !slices.Equal(got, rates) {
			t.Errorf("%s has %v, want %v", node, got, rates)
		}
	}
	step(1, protocol.TrafficNews{"a": web(5, 0)})
	step(1, protocol.TrafficNews{"a": web(1, 2*trafficStep), "b": web(7, 0)}) // an older report does not count
	st.Nodes["b"] = cluster.Node{Failed: true}
	step(1, protocol.TrafficNews{"a": web(12, 0)})
	step(2, nil)
	step(1, nil) // a's report has run out
	assertRates("a", 5, 5, 12, 12, 12, 0)
	assertRates("b", 0, 7, 0, 0, 0, 0)
	step(chartPoints-1, protocol.TrafficNews{"a": web(3, 0)})
	assertRates("a", append([]float64{0}, slices.Repeat([]float64{3}, chartPoints-1)...)...)
	assertRates("b")
	step(10*chartPoints, nil)
	assert.Zero(t, len(c.series)+len(c.reports), "left over: %v, %v", c.series, c.reports)
}
