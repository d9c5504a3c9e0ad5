package sim

import (
	"testing"
	"time"

	"earshot/hashmode"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// web is that service as a node's kernel has it.
func (sim *simCluster) web(n *node) spec.Service {
	sim.traffic.mu.Lock()
	defer sim.traffic.mu.Unlock()
	return sim.traffic.table(n).sets["web"]
}

func TestADrainOfZeroEndsAtOnce(t *testing.T) {
	withServers(t, func(d *cluster.Definition) { d.Drain = 0 }, func(sim *simCluster) {
		sim.drain = 0
		n := sim.followers()[0]
		sim.connect(hashmode.Range(0, webBuckets-1), time.Hour)
		sim.takeOut(n)
		sim.within(sim.timing.Lease/2, "the node serves no connection", func() bool { return sim.web(n).Concerned().Empty() })
	})
}

// The refusal ends when one node passes its check again. The others still have buckets then.
func TestNodesThatStillFailGoOnRefusing(t *testing.T) {
	withServers(t, func(d *cluster.Definition) { d.Fallback = cluster.FallbackRefuse }, func(sim *simCluster) {
		for _, n := range sim.all() {
			sim.traffic.setServer(n, false, true)
		}
		ill, well := sim.all()[1:], sim.all()[0]
		sim.within(time.Second, "all nodes refuse", func() bool { return sim.web(ill[0]).Refuse && sim.web(ill[1]).Refuse })
		if sim.web(ill[0]).Opening().Union(sim.web(ill[1]).Opening()).Empty() {
			ill, well = sim.all()[:2], sim.all()[2]
		}
		well.kernel.takeTime(sim.timing.Lease / 4)
		sim.traffic.setServer(well, false, false)
		sim.within(5*time.Second, "one node serves all", func() bool {
			for _, n := range ill {
				if s := sim.web(n); !s.Refuse && !s.Opening().Empty() {
					sim.checker.fail("%s fails its check, and accepts clients in %s", n.name, s.Opening())
				}
			}
			return sim.web(well).Opening().Len() == webBuckets && !sim.web(well).Refuse
		})
	})
}
