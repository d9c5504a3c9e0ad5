package sim

import (
	"strings"
	"testing"
	"time"

	"earshot/hashmode"
)

// The product declares the node dead in each case. Only the checker knows what has happened to it.
func TestTheCheckerDecidesWhetherANodeHasFailed(t *testing.T) {
	for name, c := range map[string]struct {
		fault  func(*world, *node, time.Duration) func()
		victim int // the follower that the checker is told of; -1 for none
		want   excuse
	}{
		"power loss":           {reboot, 0, machineOff},
		"pause":                {stop, 0, falseDeath},
		"another node's fault": {stop, 1, bystandersDeath},
		"no fault":             {stop, -1, noExcuse},
	} {
		o := bubble(t, setting{nodes: 3, lease: 300 * time.Millisecond}, func(w *world) {
			w.startCluster()
			time.Sleep(12 * w.timing.Lease)
			w.connect(hashmode.Range(0, webBuckets-1), time.Hour)
			if w.calmDown(); c.victim >= 0 {
				w.countFault(w.followers()[c.victim])
			}
			defer c.fault(w, w.followers()[0], 0)()
			time.Sleep(4 * w.timing.Lease)
		})
		if strings.HasPrefix(o.violation, "I3") != (c.want == noExcuse) || o.coverage.Flows != webBuckets {
			t.Errorf("%s: violation %q, %d flows", name, o.violation, o.coverage.Flows)
		}
		for e := noExcuse + 1; e < excuseCount; e++ {
			if times := o.coverage.Excuses[e]; (times > 0) != (e == c.want) {
				t.Errorf("%s: %d times %q", name, times, excuseTexts[e])
			}
		}
	}
}
