package handoff

import (
	"time"

	"earshot/coordinator/status/metrics"
	"earshot/hashmode"
	"earshot/raftstore/cluster"
)

// takeoverTimes measures how long new clients of a bucket wait: from when this node learns that the bucket is its own
// until its kernel serves them. The applier alone uses since.
type takeoverTimes struct {
	times *metrics.Histogram
	since map[uint64]time.Time // when a move was first seen that waits for a release
}

// note compares what the kernel did before with what it does now. began is when the agent began to
// bring the newest map into the kernel.
func (t *takeoverTimes) note(st *cluster.State, before *openBuckets, now openBuckets, began time.Time) {
	waiting := map[uint64]time.Time{}
	for service, queued := range now.queued {
		for run := range now.slots[service].Of(queued.Minus(now.decidable[service])) {
			waiting[run.MovedAt] = t.learned(run.MovedAt, began)
		}
	}
	if before != nil { // a starting agent finds open what the previous agent had opened
		measured := map[uint64]bool{}
		for name, v := range st.Services {
			serves, served := now.serves(name), before.serves(name)
			if serves.Within(served) {
				continue
			}
			for run := range v.Map.Of(serves.Minus(served)) {
				if moved := run.MovedAt; !measured[moved] {
					measured[moved] = true
					t.times.AddTime(time.Since(t.learned(moved, began)))
				}
			}
		}
	}
	t.since = waiting
}

func (t *takeoverTimes) learned(move uint64, began time.Time) time.Time {
	if since, known := t.since[move]; known {
		return since
	}
	return began
}

// serves returns the buckets of a service whose new clients this node serves.
func (o openBuckets) serves(service string) hashmode.Set {
	return hashmode.UnionOf(o.open[service], o.decidable[service])
}

// Measured is what a node counts of its flows in one service.
type Measured struct {
	Open     int    // flows
	Draining int    // the open flows in buckets that the node has given away
	Cut      uint64 // connections that it has reset at the end of a drain
}

// Measure counts this node's flows by service. The numbers may be ten seconds old.
func (n *Node) Measure() (map[string]Measured, error) {
	counts, err := n.counter.count(maxAgeForMetrics)
	if err != nil {
		return nil, err
	}
	st, all := n.shared.served(), map[string]Measured{}
	for name, v := range st.Services {
		m := Measured{Cut: n.drains.cutIn(name)}
		for b, flows := range counts[name] {
			m.Open += flows.Active + flows.Other
			if int(b) < v.Map.Len() && v.Map.At(b).Owner != n.shared.Node {
				m.Draining += flows.Active + flows.Other
			}
		}
		all[name] = m
	}
	return all, nil
}

// TakeoverTimes are how long new clients of a moved bucket waited for this node.
func (n *Node) TakeoverTimes() *metrics.Histogram { return n.applier.takeovers.times }

// InstallTimes are how long this node took to bring new maps into its kernel.
func (n *Node) InstallTimes() *metrics.Histogram { return n.applier.installs }

// cutIn is how many connections of a service were reset at the end of a drain.
func (d *drainer) cutIn(service string) uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.cut[service]
}
