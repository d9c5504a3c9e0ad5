package survivor

import (
	"time"

	"earshot/coordinator/protocol"
)

// A role that a claim has taken outlasts the claim. Until the log has it, the node goes on announcing a claim. So its
// peer does not begin to serve (rule S9), and commits the role (rule S12). That is rule O12.

// judgeRoles gives the roles of a lapsed claim up where a running claim would yield.
func (t *twoNodes) judgeRoles(now time.Time) {
	if !t.holdsRoles() {
		return
	}
	t.mu.Lock()
	t.monitor.explainKernelReply(now, t.ownContact())
	yields := !t.claim.claims() && t.monitor.yields(now, t.ownContact())
	t.mu.Unlock()
	if yields {
		t.Log.Warn("the peer serves: this node gives up the roles of its last claim", "services", t.Roles.ClaimedRoles())
		t.yieldRoles()
	}
}

// longestAwait limits the wait of awaitsSurvivor, because all services wait with it.
const longestAwait = 10 * time.Second

// awaitsSurvivor reports whether the peer may have claimed a role from this node, and be in its grace (rule O9). It
// has never been heard, or last with a claim. The caller holds the lock.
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

// noteWaiting takes in whether the peer's newest beacon has named one of ours, and says that it serves nobody.
func (p *peerMonitor) noteWaiting(now time.Time, waits bool) {
	switch {
	case !waits:
		p.waitsSince = time.Time{}
	case p.waitsSince.IsZero(), now.Sub(p.lastAcked) >= p.maxBeaconGap():
		p.waitsSince = now
	}
}

// peerWaits reports whether the peer has heard this node for T, and has served nobody. If a claim was announced all
// that time, the peer has no lease and takes none. Without TCP, nobody serves until that claim begins again.
func (p *peerMonitor) peerWaits(now time.Time) bool {
	since := protocol.Latest(p.waitsSince, p.listeningSince)
	return !p.waitsSince.IsZero() && now.Sub(since) >= p.claimTimeout() && now.Sub(p.lastAcked) < p.maxBeaconGap()
}
