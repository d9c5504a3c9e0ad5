package survivor

import (
	"slices"
	"time"

	"earshot/coordinator/protocol"
)

// A role that a claim has taken outlasts the claim. Until the log has it, the node goes on announcing a claim. So its
// peer does not begin to serve (rule S9), and commits the role (rule S12). That is rule O12.

// Roles are those that this node has taken without the log.
type Roles interface {
	ClaimedRoles() []string
	YieldRoles()
}

func (s *Survivor) holdsRoles() bool { return s.Roles != nil && len(s.Roles.ClaimedRoles()) > 0 }

// holdsPrimary reports whether the peer's copy of a database lacks this node's writes.
func (s *Survivor) holdsPrimary() bool {
	st := s.seen.Load().state
	isDatabase := func(name string) bool { return st.Services[name].FollowsPrimary() }
	return s.Roles != nil && slices.ContainsFunc(s.Roles.ClaimedRoles(), isDatabase)
}

func (s *Survivor) yieldRoles() {
	if s.Roles != nil {
		s.Roles.YieldRoles()
	}
}

// judgeRoles gives the roles of a lapsed claim up where a running claim would yield.
func (s *Survivor) judgeRoles(now time.Time) {
	if !s.holdsRoles() {
		return
	}
	s.mu.Lock()
	s.monitor.explainKernelReply(now, s.reach())
	yields := !s.claiming && s.monitor.yields(now, s.reach())
	s.mu.Unlock()
	if yields {
		s.Log.Warn("the peer serves: this node gives up the roles of its last claim", "services", s.Roles.ClaimedRoles())
		s.yieldRoles()
	}
}

// longestAwait limits the wait of awaitsSurvivor, because all services wait with it.
const longestAwait = 10 * time.Second

// awaitsSurvivor reports whether the peer may have claimed a role from this node, and be in its grace (rule O9). It
// has never been heard, or last with a claim. The caller holds the lock.
func (s *Survivor) awaitsSurvivor(now time.Time) bool {
	st := s.seen.Load().state
	mayHaveClaimed := s.monitor.lastSignOfLife.IsZero() || !s.monitor.peerClaimsAt.IsZero()
	if !mayHaveClaimed || st.Other(s.Node).Failed {
		return false
	}
	away := now.Sub(protocol.Latest(s.monitor.begun, s.monitor.peerClaimsAt))
	for _, v := range st.Services {
		contested := v.OneActive() && st.Claimable(v) && v.Map.At(0).Owner == s.Node
		if contested && away < s.monitor.claimTimeout()+min(v.Grace, longestAwait) {
			return true
		}
	}
	return false
}

// noteWaiting takes in whether the peer's newest beacon has named one of ours, and says that it serves nobody.
func (e *peerMonitor) noteWaiting(now time.Time, waits bool) {
	switch {
	case !waits:
		e.waitsSince = time.Time{}
	case e.waitsSince.IsZero(), now.Sub(e.lastAcked) >= e.maxBeaconGap():
		e.waitsSince = now
	}
}

// peerWaits reports whether the peer has heard this node for T, and has served nobody. If a claim was announced all
// that time, the peer has no lease and takes none. Without TCP, nobody serves until that claim begins again.
func (e *peerMonitor) peerWaits(now time.Time) bool {
	since := protocol.Latest(e.waitsSince, e.listeningSince)
	return !e.waitsSince.IsZero() && now.Sub(since) >= e.claimTimeout() && now.Sub(e.lastAcked) < e.maxBeaconGap()
}

// Reclaims reports whether this node's claim has expired, and the peer has given no sign of life since.
func (s *Survivor) Reclaims() bool {
	if s.seen.Load().last && !s.isLast.Load() {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.served == nil && s.monitor.lastSignOfLife.Before(s.expired)
}
