package survivor

import (
	"cmp"
	"sync"
	"time"

	"earshot/coordinator/status/warning"
	"earshot/internal/text/words"
	"earshot/raftstore/cluster"
)

// unarmedTimer warns of a node that stays unarmed, and so would not take over as the last one (S7).
type unarmedTimer struct {
	mu    sync.Mutex
	since time.Time // the node has awaited some peer since then
}

// armsWithin is how many leases a new node may take to hear its peers.
const armsWithin = 20

func (u *unarmedTimer) warnings(now time.Time, lease time.Duration, awaited []string) []warning.Warning {
	u.mu.Lock()
	defer u.mu.Unlock()
	if len(awaited) == 0 {
		u.since = time.Time{}
		return nil
	}
	u.since = cmp.Or(u.since, now)
	if now.Sub(u.since) < armsWithin*lease {
		return nil
	}
	return []warning.Warning{warning.PeerUnheard.New("it gets no heartbeats from %s on the clients' network, so it would not take over as the last node: "+
		"allow IP protocol 253, and run `earshot check`", words.Some(awaited, 8))}
}

// awaitedPeers names the peers that this node has yet to hear before it may claim as the last one.
func (l *lastNode) awaitedPeers(st *cluster.State) (names []string) {
	if l.Store.Armed() || !st.HasLastNode() || st.OfTwo(l.Node) {
		return nil
	}
	for _, peer := range st.Rivals(l.Node) {
		heard := l.Neighbours != nil && l.Neighbours.HeardLately(peer.ServerID)
		if sharesLastNode(st, l.Node, peer) && !peer.Restarting() && !heard {
			names = append(names, peer.Name)
		}
	}
	return names
}
