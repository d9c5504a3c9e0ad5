package leader

import (
	"cmp"
	"maps"
	"time"

	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// A check that fails on all nodes must not hide what the other checks find. So of the nodes whose servers are alive,
// only those that fail least are fallbacks (P36).

// fallbackOf is the node's FallbackReady, without the services for which a peer does better. The caller holds the lock.
func (t *leaseTable) fallbackOf(now time.Time, st *cluster.State, e *nodeLease) map[string]bool {
	fallback := e.fallback
	for service, failed := range e.failed {
		ranksItself := len(st.Services[service].FallbackChecks) > 0
		if fallback[service] && !ranksItself && t.hasBetterFallback(now, st, service, failed) {
			fallback = maps.Clone(fallback)
			fallback[service] = false
		}
	}
	return fallback
}

// hasBetterFallback reports whether a fallback of a service fails less than that. The caller holds the lock.
func (t *leaseTable) hasBetterFallback(now time.Time, st *cluster.State, service string, than protocol.FailedChecks) bool {
	for n, peer := range t.entries(st) {
		failed, known := peer.failed[service]
		isFallback := n.In() && now.Before(peer.until) && peer.fallback[service]
		if known && isFallback && failsLess(failed, than) {
			return true
		}
	}
	return false
}

// failsLess ranks by the kind of failure first. An uncertain number of checks is no better: that node may just have started,
// or would get the load that has made the others late.
func failsLess(a, b protocol.FailedChecks) bool {
	byKind := cmp.Or(cmp.Compare(a.Silent, b.Silent), cmp.Compare(a.Closing, b.Closing))
	return byKind < 0 || byKind == 0 && !a.Uncertain && a.Count < b.Count
}
