package handoff

import (
	"context"
	"time"

	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// follow is all that a witness does here. It owns no bucket and needs no kernel, so it has applied
// and released a map as soon as its log has it.
func (n *Node) follow(ctx context.Context, ready func()) error {
	changed, cancel := n.shared.Store.Changed()
	defer cancel()
	for {
		if st := n.shared.Store.State(); st.Index > 0 {
			n.applier.publish(n.shared.Store.State(), time.Now())
			n.progress.mapApplied(st.Index)
			n.progress.released(protocol.Progress{Released: st.Index}, false)
			ready()
			// The witness may have taken the name of a node that died with buckets.
			n.shared.commitEnds(ctx, leftovers(st, n.shared.Node))
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		}
	}
}

// leftovers returns the ends of all drains that a state has for a node.
func leftovers(st *cluster.State, node string) (ends []cluster.EndDrain) {
	for service, v := range st.Services {
		if left := shareOf(v.Map, node, nil)[Draining]; !left.Empty() {
			ends = append(ends, cluster.EndDrain{Node: node, Service: service, Buckets: left.String(), Seen: st.Index})
		}
	}
	return ends
}
