package survivor

import (
	"time"

	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// disarmAfter is for how many leases a peer may be unheard. A dead peer is in the log much sooner.
const disarmAfter = 10

// arm saves whether this node hears all peers that serve one of its claimable services. Only then their silence can
// mean that they are gone (S7).
func (l *lastNode) arm(now time.Time) {
	st := l.view.Load().state
	heard, unheard := 0, 0
	for _, n := range st.Rivals(l.Node) {
		switch {
		case l.Neighbours.HeardLately(n.ServerID):
			heard++
		case !n.Restarting() && sharesLastNode(st, l.Node, n):
			unheard++
		}
	}
	if unheard == 0 {
		l.allHeardAt = now
	}
	switch {
	case unheard == 0 && (heard > 0 || len(st.Rivals(l.Node)) == 0):
		l.saveArmed(true, "all peers are reachable on the clients' network: this node takes over if it is the last one")
	case now.Sub(protocol.Latest(l.allHeardAt, l.leaselessAt)) > disarmAfter*l.Timing.Lease:
		l.saveArmed(false, "a peer is unreachable on the clients' network: this node will not take over if it is the last one")
	}
}

// sharesLastNode reports whether the peer serves a service that self may claim.
func sharesLastNode(st *cluster.State, self string, peer cluster.Node) bool {
	for name, v := range st.Services {
		if st.ClaimableBy(self, v) && v.Allows(self) && peer.Serves(name) {
			return true
		}
	}
	return false
}
