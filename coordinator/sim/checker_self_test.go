package sim

import (
	"strings"
	"testing"
	"time"

	"earshot/hashmode"
	"earshot/raftstore/cluster"
)

// The product declares the node dead in each case. Only the checker knows what has happened to it.
func TestTheCheckerDecidesWhetherANodeHasFailed(t *testing.T) {
	const lease = 300 * time.Millisecond
	for name, c := range map[string]struct {
		fault func(*world, *node, time.Duration) func()
		grace time.Duration
		told  bool // the checker knows of a fault
		want  excuse
	}{
		"power loss": {reboot, 0, true, machineOff},
		"long pause": {stop, 2 * lease, true, graceOver},
		"no grace":   {stop, cluster.NoGrace, true, withoutGrace},
		"no fault":   {stop, cluster.NoGrace, false, noExcuse},
		"false death": {func(w *world, n *node, d time.Duration) func() {
			w.grace = cluster.DefaultGrace // only the checker has it
			return stop(w, n, d)
		}, cluster.NoGrace, true, noExcuse},
	} {
		o := bubble(t, setting{nodes: 3, lease: lease, grace: c.grace}, func(w *world) {
			w.startCluster()
			time.Sleep(12 * lease)
			w.connect(hashmode.Range(0, webBuckets-1), time.Hour)
			if w.calmDown(); c.told {
				w.countFault()
			}
			defer c.fault(w, w.followers()[0], 0)()
			time.Sleep(5 * lease)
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
