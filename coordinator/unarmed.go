package coordinator

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"earshot/internal/warning"
	"earshot/raftstore/cluster"
)

// unarmed warns of a node that would not take over as the last one (rule S7).
type unarmed struct {
	mu    sync.Mutex
	since time.Time
}

// armsWithin is how many leases a new node may take to hear its peers.
const armsWithin = 20

func (u *unarmed) warnings(now time.Time, lease time.Duration, awaited []string) []warning.Warning {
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
	return []warning.Warning{warning.PeerUnheard.New("it does not hear %s on the clients' network, so it would not take over as the last node: "+
		"filters must pass IP protocol 253, and `earshot check` names the reason", warning.Some(awaited, 8))}
}

// awaitedPeers names the peers that this node has yet to hear before it may claim as the last one.
func (n *thisNode) awaitedPeers(st *cluster.State) (names []string) {
	self := n.cfg.Node
	if n.store.Armed() || !st.HasLastNode() || st.OfTwo(self) {
		return nil
	}
	services := st.ServiceNames()
	for _, peer := range st.Rivals(self) {
		shares := slices.ContainsFunc(services, func(name string) bool {
			v := st.Services[name]
			return st.ClaimableBy(self, v) && v.Allows(self) && peer.Serves(name)
		})
		if shares && !peer.Restarting() && !n.Hears(peer.ServerID) {
			names = append(names, peer.Name)
		}
	}
	return names
}
