package survivor

import (
	"time"

	"earshot/coordinator/protocol"
)

// A claim may make this node the active one of a service with `active: one`. That role outlasts the claim, because the
// peer's data is stale. Until the log has the role, the node's beacons go on announcing a claim (O12). So the peer does
// not begin to serve (S9), and commits the role (S12).

// judgeRoles gives up the roles of a claim that has ended, if a running claim would yield to the peer (S13, S18, S22).
func (t *twoNodes) judgeRoles(now time.Time) {
	if !t.holdsRoles() {
		return
	}
	t.mu.Lock()
	t.monitor.explainKernelReply(now, t.ownContact())
	yields := !t.claim.claims() && (t.monitor.yields(now, t.ownContact()) || t.avoidsLink)
	t.mu.Unlock()
	if yields {
		t.Log.Debug("the peer serves: this node gives up the roles of its last claim", "services", t.Roles.ClaimedRoles())
		t.yieldRoles()
	}
}

// longestAwait limits the wait of awaitsSurvivor, because all services wait with it.
const longestAwait = 10 * time.Second

// awaitsSurvivor reports whether this node must wait before it serves a role that the log gives it. Its peer may have
// claimed that role and have newer data, if it has never been heard or was last heard with a claim (O12). The silent
// peer then gets the grace of an active node (O9). The caller holds the lock.
func (t *twoNodes) awaitsSurvivor(now time.Time) bool {
	st := t.view.Load().state
	mayHaveClaimed := t.monitor.lastSignOfLife.IsZero() || !t.monitor.peerClaimsAt.IsZero()
	if !mayHaveClaimed || st.Other(t.Node).Failed {
		return false
	}
	away := now.Sub(protocol.Latest(t.monitor.begun, t.monitor.peerClaimsAt))
	for _, v := range st.Services {
		contested := v.OneActive() && st.Claimable(v) && v.Map.At(0).Owner == t.Node
		if contested && away < t.monitor.claimTimeout()+min(v.Grace, longestAwait) {
			return true
		}
	}
	return false
}

// noteWaiting takes in whether the peer's newest beacon acknowledges one of ours, and says that the peer serves nobody.
func (p *peerMonitor) noteWaiting(now time.Time, waits bool) {
	switch {
	case !waits:
		p.waitsSince = time.Time{}
	case p.waitsSince.IsZero(), now.Sub(p.lastAcked) >= p.maxBeaconGap():
		p.waitsSince = now
	}
}

// peerWaits reports whether the peer has heard this node for a claimTimeout, and has served nobody. If this node has
// announced a claim all that time, the peer has no lease and takes none. Without TCP, nobody then serves until the
// claim begins again.
func (p *peerMonitor) peerWaits(now time.Time) bool {
	since := protocol.Latest(p.waitsSince, p.listeningSince)
	return !p.waitsSince.IsZero() && now.Sub(since) >= p.claimTimeout() && now.Sub(p.lastAcked) < p.maxBeaconGap()
}
