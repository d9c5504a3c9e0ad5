package survivor

import (
	"slices"
	"time"

	"earshot/coordinator/protocol"
)

func (l *lastNode) allowsClaim(now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.minority.asCandidate(now).mayClaim()
}

func (l *lastNode) judgeClaim(now time.Time, c claimant, granted bool) claimant {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.minority.asClaimant(now, c, granted)
}

func (l *lastNode) transmit() error { return l.Neighbours.SendStanding(l.seen.Load().addresses) }

// beforeRenewal has nothing to do: each step begins with a beacon.
func (*lastNode) beforeRenewal() {}

// hearNews leaves them to the next step: no node waits for a reply.
func (*lastNode) hearNews() {}

func (l *lastNode) stayAwake() {
	now := l.hearOthers()
	l.judgeMinority(now)
	l.sendBeacon()
	l.probeAsLastNode(now)
}

func (l *lastNode) noteClaiming(claims bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.minority.announce(time.Now(), claims && l.seen.Load().last)
}

func (l *lastNode) afterBeacon(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.minority.noteSent(time.Now(), err == nil)
}

func (l *lastNode) standing(leased bool) []byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	if leased && !l.minority.own.claims {
		return nil
	}
	own := l.minority.own
	own.hasQuorum = l.minority.hasQuorum(time.Now())
	if !leased { // the agent may have stalled, and the next claimant must not yield to it
		own.begun, own.reached = false, false
	}
	return own.encode()
}

func (l *lastNode) hearStanding(server string, part []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	was := l.minority.rivals[server]
	l.minority.hear(time.Now(), server, part)
	meets := l.minority.own.claims && was.heard.IsZero()
	if meets || l.minority.rivals[server].claims != was.claims {
		protocol.Signal(l.woken)
	}
}

// asLastNode reports whether this node's claim is that of a last node, and whether it has served clients.
func (l *lastNode) asLastNode() (claims, reached bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.minority.own.claims, l.minority.own.reached
}

// noLastNode reports that no last node claims, or can do so before a lease from now on ends (rule L5). Call it when the
// node could have one: its beacons then say so.
func (l *lastNode) noLastNode() bool {
	if l.Neighbours == nil {
		return true
	}
	now, others := l.hearOthers(), l.possibleClaimants()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.minority.noteQuorum(now)
	may := l.minority.mayStartServing(now, others)
	l.heldBack = when(!may, now)
	return may
}

// possibleClaimants include the nodes that a pair leaves out: they may not know that.
func (l *lastNode) possibleClaimants() (servers []string) {
	st := l.Store.Newest()
	if !st.HasLastNode() {
		return nil
	}
	for name, n := range st.Nodes {
		if name != l.Node && !n.Witness {
			servers = append(servers, n.ServerID)
		}
	}
	return servers
}

func (l *lastNode) holdsBack() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Since(l.heldBack) < l.Timing.Lease
}

func (l *lastNode) claimant() string {
	st := l.seen.Load().state
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, name := range st.NodeNames() {
		r := l.minority.rivals[st.Nodes[name].ServerID]
		if r.begun && time.Since(r.heard) < l.minority.memory() {
			return name
		}
	}
	return ""
}

func (l *lastNode) hasClaimed(server string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Contains(l.minority.claimants, server)
}

func (l *lastNode) isolated() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.minority.isolated
}

// heardLastNode is HeardClaim for such a claim.
func (l *lastNode) heardLastNode() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Since(l.minority.claimHeard) < l.minority.memory()
}
