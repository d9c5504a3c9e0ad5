package sim

import (
	"testing"
	"time"

	"earshot/hashmode"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// web is that service as a node's kernel has it.
func (w *world) web(n *node) spec.Service {
	w.traffic.mu.Lock()
	defer w.traffic.mu.Unlock()
	return w.traffic.table(n).sets["web"]
}

func TestADrainOfZeroEndsAtOnce(t *testing.T) {
	withServers(t, func(d *cluster.Definition) { d.Drain = 0 }, func(w *world) {
		w.drain = 0
		n := w.followers()[0]
		w.connect(hashmode.Range(0, webBuckets-1), time.Hour)
		w.takeOut(n)
		w.within(w.timing.Lease/2, "the node serves no connection", func() bool { return w.web(n).Heard().Empty() })
	})
}

// The refusal ends when one node passes its check again. The others still have buckets then.
func TestNodesThatStillFailGoOnRefusing(t *testing.T) {
	withServers(t, func(d *cluster.Definition) { d.Fallback = cluster.FallbackRefuse }, func(w *world) {
		for _, n := range w.all() {
			w.traffic.setServer(n, false, true)
		}
		ill, well := w.all()[1:], w.all()[0]
		w.within(time.Second, "all nodes refuse", func() bool { return w.web(ill[0]).Refuse && w.web(ill[1]).Refuse })
		if w.web(ill[0]).Opening().Union(w.web(ill[1]).Opening()).Empty() {
			ill, well = w.all()[:2], w.all()[2]
		}
		well.kernel.takeTime(w.timing.Lease / 4)
		w.traffic.setServer(well, false, false)
		w.within(5*time.Second, "one node serves all", func() bool {
			for _, n := range ill {
				if s := w.web(n); !s.Refuse && !s.Opening().Empty() {
					w.checker.fail("%s fails its check, and accepts clients in %s", n.name, s.Opening())
				}
			}
			return w.web(well).Opening().Len() == webBuckets && !w.web(well).Refuse
		})
	})
}
