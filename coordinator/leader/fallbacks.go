package leader

import (
	"maps"
	"time"

	"earshot/raftstore/cluster"
)

// A check that fails on all nodes must not hide what the other checks find. So of the nodes whose servers are alive,
// only those that fail the fewest checks are fallbacks. A node whose count is uncertain is no better: it may just
// have started, or would get the load that has made the others late (P36).

// fallbackOf is the node's FallbackReady, without the services for which a peer does better. The caller holds the lock.
func (t *leaseTable) fallbackOf(now time.Time, st *cluster.State, e *nodeLease) map[string]bool {
	fallback := e.fallback
	for service, failed := range e.failed {
		ranksItself := len(st.Services[service].FallbackChecks) > 0
		if fallback[service] && !ranksItself && t.failsFewer(now, st, service, failed.Count) {
			fallback = maps.Clone(fallback)
			fallback[service] = false
		}
	}
	return fallback
}

// failsFewer reports whether a fallback fails fewer checks of a service than so many. The caller holds the lock.
func (t *leaseTable) failsFewer(now time.Time, st *cluster.State, service string, than int) bool {
	for n, peer := range t.entries(st) {
		failed, known := peer.failed[service]
		isFallback := n.In() && now.Before(peer.until) && peer.fallback[service]
		if known && isFallback && !failed.Uncertain && failed.Count < than {
			return true
		}
	}
	return false
}
