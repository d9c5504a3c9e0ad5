package handoff

import (
	"context"
	"time"

	"earshot/coordinator/protocol"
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
			for service, v := range st.Services {
				if left := shareOf(v.Map, n.shared.Node, nil)[Draining]; !left.Empty() {
					n.drains.commitEnd(ctx, service, left, st.Index)
				}
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		}
	}
}
