package status

import (
	"fmt"
	"maps"
	"time"

	"earshot/coordinator/event"
	"earshot/raftstore/cluster"
)

// hiccups has when each node was last known to serve.
type hiccups map[string]lastServed

type lastServed struct {
	node cluster.Node // as it was then
	at   time.Time
}

// returnTime is how long a node may take to be back in the log after its silence: TCP has backed off.
const returnTime = 2 * time.Second

// observe returns a hiccup event for each node that has been dead and has kept its connections. It goes by
// Node.Changed, because the node that stood still may see its death and its return at once.
func (h hiccups) observe(now time.Time, st *cluster.State, v event.View, lease time.Duration) (events []event.Event) {
	maps.DeleteFunc(h, func(name string, last lastServed) bool {
		return st.Nodes[name].ServerID != last.node.ServerID || cluster.AbsenceReason(st.Nodes[name]) != ""
	})
	for _, name := range st.NodeNames() {
		n := st.Nodes[name] // another node is missed after a lease
		served := now.Add(-lease)
		if name == v.Self {
			served = now
		}
		if n.Failed || cluster.AbsenceReason(n) != "" || name == v.Self && !v.Lease {
			continue
		}
		last, known := h[name]
		h[name] = lastServed{n, served}
		if silent := now.Sub(last.at); known && n.Changed != last.node.Changed && keptConnections(st, name, silent) {
			events = append(events, event.Event{
				Type: event.Hiccup, By: v.Self, Epoch: v.Epoch, Node: name, SilentMS: silent.Milliseconds(),
				Reason: fmt.Sprintf("it was away for %.1f s, and keeps its connections", silent.Seconds()),
			})
		}
	}
	return events
}

func keptConnections(st *cluster.State, node string, silent time.Duration) bool {
	for _, v := range st.Services {
		if v.Grace > 0 && silent < v.Grace+returnTime && v.Map.Any(func(slot cluster.Slot) bool { return slot.Names(node) }) {
			return true
		}
	}
	return false
}
