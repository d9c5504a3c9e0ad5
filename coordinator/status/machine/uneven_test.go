package machine

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/protocol"
	"earshot/hashmode"
	"earshot/raftstore/cluster"
)

func TestUnevenLoadIsNotedAfterMinutes(t *testing.T) {
	const advice = "a has had 1.8 times its share of new connections for 2 minutes. If a client may use several nodes: `earshot service set web hash=sourceip-sourceport`"
	for name, c := range map[string]struct {
		rateA, rateB float64
		weightA      int
		steps        int
		want         string
	}{
		"skewed":      {rateA: 90, rateB: 10, weightA: 1, steps: 30, want: advice},
		"a burst":     {rateA: 90, rateB: 10, weightA: 1, steps: 10},
		"nearly even": {rateA: 60, rateB: 40, weightA: 1, steps: 30},
		"by weight":   {rateA: 90, rateB: 10, weightA: 9, steps: 30},
		"few clients": {rateA: 4, weightA: 1, steps: 30},
	} {
		v := cluster.Service{Name: "web", Hash: hashmode.SourceIP}
		st := &cluster.State{
			Nodes: map[string]cluster.Node{"a": {Name: "a", Weight: c.weightA}, "b": {Name: "b", Weight: 1}}, Services: map[string]cluster.Service{"web": v},
		}
		var u unevenLoad
		now := time.Now()
		for range c.steps {
			now = now.Add(trafficStep)
			u.note(now, st, protocol.TrafficNews{"a": {Connections: map[string]float64{"web": c.rateA}}, "b": {Connections: map[string]float64{"web": c.rateB}}})
		}
		if got := u.text(now, v); !strings.HasPrefix(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: %q", name, got)
		}
		for range 3 {
			now = now.Add(trafficStep)
			u.note(now, st, protocol.TrafficNews{"b": {Connections: map[string]float64{"web": 100}}})
		}
		assert.Empty(t, u.text(now, v), "%s, and then a burst on b", name)
	}
}
