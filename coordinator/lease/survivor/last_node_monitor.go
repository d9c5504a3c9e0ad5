package survivor

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// lastNodeMonitor judges whether any other node serves or claims. It has no goroutine and reads no clock. The package
// comment derives its times.
//
// Two rules keep a claim apart from all other leases. A claim is announced for longer than a lease before it begins,
// and any sign of service meanwhile abandons it (L4). And a node that hears the announcement takes no first lease (L5).
type lastNodeMonitor struct {
	lease    time.Duration // L
	interval time.Duration // B
	self     string        // this node's server id

	// How long this node has listened and sent beacons.
	lastStep       time.Time
	listeningSince time.Time
	backlog        bool // the socket has not been read since a stall
	lastSent       time.Time
	sendFails      bool

	// What shows that a node serves, or could.
	peers           map[string]peerStatus // by server id
	leaseEnd        time.Time             // of this node's last ordinary lease
	ownQuorum       time.Time             // when this node last heard a leader, or was offered a lease
	kernelRepliedAt time.Time             // the first reply to a probe that no step has judged yet
	lastSign        time.Time             // the last sign of service from a beacon or a kernel
	claimHeard      time.Time             // when a peer last served clients by a claim
	// claimants are the peers that have served clients by a claim, and have had no ordinary lease since. Their
	// connections may be in any bucket.
	claimants []string
	// overheard is when the last connection began that another node has served.
	overheard time.Time
	// isolated: nothing but such a connection has shown that another node serves (L2).
	isolated bool

	// This node's claim.
	own             standing
	quietSince      time.Time // nothing has spoken against a claim since then
	announced       time.Time // the notice counts from then; stalls move it
	kernelServes    bool      // a kernel has replied to a probe, and no peer claims
	quorumSince     time.Time // a leader could have committed the claim since then
	betterPeerSince time.Time // a peer could have served more since then
	firstClient     time.Time // the first client's frame after a pause
	lastClient      time.Time
}

// A peerStatus is what is known of a peer from its newest beacon.
type peerStatus struct {
	standing
	serves bool // the beacon had no standing
	heard  time.Time
	// defiesSince: the peer has kept its claim since then, although this node had a lease or a quorum.
	defiesSince time.Time
}

// maxGap is G: for how long a working network may bring no beacon of a node without a lease. Three may be lost.
func (m *lastNodeMonitor) maxGap() time.Duration { return 4 * m.interval }

// claimMemory is for how long a claim may run after its last beacon was heard. Its agent may stall for a lease, and
// then renew it while beacons are lost (L5).
func (m *lastNodeMonitor) claimMemory() time.Duration { return 2*m.lease + m.maxGap() }

// noticePeriod is for how long a claim is announced before it begins (L4). A peer may miss the announcement for a gap,
// and take a lease. That lease shows at most a gap after its end. The period also has room for four probes.
func (m *lastNodeMonitor) noticePeriod() time.Duration {
	return max(m.lease+2*m.maxGap(), 4*slowProbeInterval)
}

// quietPeriod is the time without a sign of service before the announcement (L1). An election is over by then, and
// clients have had time to show that other nodes serve.
func (m *lastNodeMonitor) quietPeriod() time.Duration { return max(3*m.lease, 900*time.Millisecond) }

// commitTimeout is how long a claim that serves clients may keep a quorum waiting (L7).
func (m *lastNodeMonitor) commitTimeout() time.Duration { return 50 * m.lease }

// wake notes that the agent runs. leaseEnd is the end of its last ordinary lease, or zero.
func (m *lastNodeMonitor) wake(now, leaseEnd time.Time) {
	m.leaseEnd = cmp.Or(leaseEnd, m.leaseEnd) // it goes back when a grant replaces a restart lease
	// After a longer stall, the socket may have dropped the newest beacons.
	if now.Sub(protocol.Latest(m.lastStep, m.leaseEnd)) > 2*m.lease {
		m.listeningSince, m.backlog = now, true
	}
	m.lastStep = now
	maps.DeleteFunc(m.peers, func(_ string, peer peerStatus) bool { return now.Sub(peer.heard) >= m.claimMemory() })
}

// noteRead takes in that all beacons are read. Those that have waited through a stall are old, so the node listens from
// now on.
func (m *lastNodeMonitor) noteRead(now time.Time) {
	if m.backlog {
		m.listeningSince, m.backlog = now, false
	}
}

// noteSent takes in whether a beacon has left. A node without a link has heard nothing either.
func (m *lastNodeMonitor) noteSent(now time.Time, left bool) {
	if left && m.sendFails {
		m.listeningSince = now
	}
	switch pause := now.Sub(m.lastSent); {
	case pause >= m.lease: // peers may have forgotten the announcement
		m.announced = now
	case pause > 2*m.interval: // the pause is no notice; to start again might never end on a busy machine
		m.announced = m.announced.Add(pause - m.interval)
	}
	m.lastSent, m.sendFails = now, !left
}

// hear takes in the standing from a peer's beacon. part is empty if the peer has an ordinary lease.
func (m *lastNodeMonitor) hear(now time.Time, server string, part []byte) {
	reported, leaseless := decodeStanding(part)
	peer := peerStatus{standing: reported, serves: !leaseless, heard: now}
	if reported.claims && m.hasQuorum(now) {
		peer.defiesSince = cmp.Or(m.peers[server].defiesSince, now)
	}
	m.peers[server] = peer
	if reported.reached || peer.serves {
		m.claimants = slices.DeleteFunc(m.claimants, func(other string) bool { return other == server })
	}
	if reported.reached {
		m.claimHeard = now
		m.claimants = append(m.claimants, server)
	}
	if peer.serves || peer.claims || peer.hasQuorum {
		m.lastSign = now
	}
}

// hearKernel takes in a reply to a probe, which shows that some kernel has a lease.
func (m *lastNodeMonitor) hearKernel(now time.Time) {
	m.kernelRepliedAt = cmp.Or(m.kernelRepliedAt, now)
	m.lastSign = now
}

// noteQuorum takes in when this node has heard a leader, or was offered a lease.
func (m *lastNodeMonitor) noteQuorum(at time.Time) { m.ownQuorum = protocol.Latest(m.ownQuorum, at) }

// hasQuorum reports whether this node has had a leader, an offer of a lease or a lease within the last L.
func (m *lastNodeMonitor) hasQuorum(now time.Time) bool {
	return now.Sub(protocol.Latest(m.ownQuorum, m.leaseEnd)) < m.lease
}

// lastService returns when a node last served or could have served, as far as the nodes show it. It leaves out what
// only clients show.
func (m *lastNodeMonitor) lastService() time.Time {
	return protocol.Latest(m.lastSign, protocol.Latest(m.ownQuorum, m.leaseEnd))
}

// overhear takes in when a connection last began that another node has served, and when a client last repeated its SYN.
// Few connections may end, so a node that has found itself isolated does not claim until a client fails (L2).
func (m *lastNodeMonitor) overhear(served, repeated time.Time) {
	m.overheard = served
	unexplained := served.Sub(m.lastService()) > m.lease
	m.isolated = unexplained && !repeated.After(served)
}

// hearClients takes in whether a client's frame has come since the last step.
func (m *lastNodeMonitor) hearClients(now time.Time, heard bool) {
	if now.Sub(m.lastClient) >= clientsIdleAfter*m.interval {
		m.firstClient = time.Time{}
	}
	if heard {
		m.firstClient = cmp.Or(m.firstClient, now)
		m.lastClient = now
	}
}

// reachesClients reports that a claimant has heard clients for long enough to go off guard. If its port has just
// opened, it has heard its peers by then.
func (m *lastNodeMonitor) reachesClients(now time.Time) bool {
	return !m.firstClient.IsZero() && now.Sub(m.firstClient) >= m.maxGap()
}

// anyPeer reports whether a test holds for a peer that has been heard lately.
func (m *lastNodeMonitor) anyPeer(test func(server string, peer peerStatus) bool) bool {
	for server, peer := range m.peers {
		if test(server, peer) {
			return true
		}
	}
	return false
}

// hearsMajority reports that enough voters run for an election, or for promises.
func (m *lastNodeMonitor) hearsMajority(now time.Time, voters []cluster.Server) bool {
	heard := 0
	for _, v := range voters {
		if v.ID == m.self || now.Sub(m.peers[v.ID].heard) <= m.maxGap() {
			heard++
		}
	}
	return heard >= cluster.Majority(len(voters))
}

// goesFirst reports whether a peer is to claim instead of this node: by ability, then by the newer log, then by the
// lower server id (L3).
func (m *lastNodeMonitor) goesFirst(server string, peer peerStatus) bool {
	return cmp.Or(cmp.Compare(peer.ability, m.own.ability), cmp.Compare(peer.index, m.own.index), cmp.Compare(m.self, server)) > 0
}

// judge ends the listening of a step. It starts the quiet period again if anything speaks against a claim, and notes
// the reasons for which a running claim may have to yield.
func (m *lastNodeMonitor) judge(now time.Time, voters []cluster.Server) {
	m.own.hasQuorum = m.hasQuorum(now)
	cannotTell := m.sendFails || m.isolated
	othersTurn := m.hearsMajority(now, voters) || m.anyPeer(func(server string, peer peerStatus) bool {
		return now.Sub(peer.heard) <= m.maxGap() && m.goesFirst(server, peer)
	})
	leaseMayBeShorter := m.quietSince.After(now) // a grant may have replaced a restart lease
	if cannotTell || othersTurn || leaseMayBeShorter {
		m.quietSince = now
	}
	for _, at := range []time.Time{m.lastService(), m.overheard, m.listeningSince} {
		m.quietSince = protocol.Latest(m.quietSince, at)
	}

	quorum := m.own.hasQuorum || m.anyPeer(func(_ string, peer peerStatus) bool { return peer.hasQuorum })
	m.quorumSince = when(quorum, cmp.Or(m.quorumSince, now))
	hasBetterPeer := m.anyPeer(func(_ string, peer peerStatus) bool { return peer.ability > m.own.ability })
	m.betterPeerSince = when(hasBetterPeer, cmp.Or(m.betterPeerSince, now))

	// The kernel of another claimant replies to probes, too. So a reply counts only when that node's beacon has had
	// time to come.
	answered := !m.kernelRepliedAt.IsZero() && now.Sub(m.kernelRepliedAt) >= m.interval
	claimant := m.anyPeer(func(_ string, peer peerStatus) bool { return peer.claims })
	m.kernelServes = answered && !claimant
	if answered || claimant {
		m.kernelRepliedAt = time.Time{}
	}
}

// isQuiet reports that for a whole quiet period nothing has shown that another node serves, or is to serve (L1 to L3).
func (m *lastNodeMonitor) isQuiet(now time.Time) bool {
	return now.Sub(m.quietSince) >= m.quietPeriod()
}

// announce begins or ends the claim in this node's beacons.
func (m *lastNodeMonitor) announce(now time.Time, claims bool) {
	m.own.claims, m.own.begun, m.own.reached = claims, false, false
	m.announced = now
	m.firstClient = time.Time{}
}

// asCandidate returns the facts for the decision to announce a claim.
func (m *lastNodeMonitor) asCandidate(now time.Time) candidate {
	quiet := m.isQuiet(now)
	return candidate{canServe: m.own.ability > unable, agentSilent: quiet, kernelSilent: quiet}
}

// asClaimant adds to the facts of a claim whether its notice still runs (L4), and whether it must yield (L7). granted
// says that a leader's grant waits. A leader that grants a lease without committing the claim has refused it (L6).
func (m *lastNodeMonitor) asClaimant(now time.Time, c claimant, granted bool) claimant {
	refused := granted && !c.committed
	c.mustYield = refused || m.yields(now)
	c.tooEarly = now.Sub(m.announced) < m.noticePeriod()
	return c
}

// noteClaim takes in whether the claim has had a lease, and notes when it has served clients.
func (m *lastNodeMonitor) noteClaim(now time.Time, begun bool) {
	serves := begun && m.reachesClients(now) && !m.yields(now)
	m.own.begun = begun
	m.own.reached = m.own.reached || serves
}

// guards reports whether the kernel is to be on guard.
func (m *lastNodeMonitor) guards(now time.Time) bool {
	mayClaim := m.own.claims || m.asCandidate(now).mayClaim()
	servesClients := m.own.reached && m.reachesClients(now)
	return mayClaim && !servesClients
}

// standsAside reports that a peer has long been able to serve clients that this claimant fails (L3).
func (m *lastNodeMonitor) standsAside(now time.Time) bool {
	return !m.betterPeerSince.IsZero() && now.Sub(m.betterPeerSince) >= m.quietPeriod()
}

// yields reports whether a claim must end although no leader has committed it (L7).
func (m *lastNodeMonitor) yields(now time.Time) bool {
	if !m.own.reached { // to yield costs no connection
		return !m.isQuiet(now)
	}
	goesOn := func(server string, peer peerStatus) bool { return peer.serves || peer.reached && server < m.self }
	notCommitted := !m.quorumSince.IsZero() && now.Sub(m.quorumSince) >= m.commitTimeout()
	return m.kernelServes || m.anyPeer(goesOn) || notCommitted || m.standsAside(now)
}

// holdsBack reports whether a peer's claim keeps this node from a first lease. A claimant that should have yielded long
// ago is deaf, and must not stop the cluster.
func (m *lastNodeMonitor) holdsBack(_ string, peer peerStatus) bool {
	limit := m.claimMemory()
	if peer.reached {
		limit += m.commitTimeout()
	}
	deaf := !peer.defiesSince.IsZero() && peer.heard.Sub(peer.defiesSince) > limit
	return peer.claims && !deaf
}

// hasListened reports that this node would have heard any claim that runs (L5). others are the server ids of all nodes
// that could claim.
func (m *lastNodeMonitor) hasListened(now time.Time, others []string) bool {
	// After a stall, a hypervisor may deliver more old beacons.
	fresh := func(peer peerStatus) bool { return peer.heard.Sub(m.listeningSince) >= m.interval/2 }
	oneServes := m.anyPeer(func(_ string, peer peerStatus) bool { return peer.serves && fresh(peer) })
	allHeard := true
	for _, server := range others {
		allHeard = allHeard && fresh(m.peers[server])
	}
	return oneServes || allHeard || now.Sub(m.listeningSince) >= m.claimMemory()
}

// mayStartServing reports whether this node may take a lease after it has had none (L5).
func (m *lastNodeMonitor) mayStartServing(now time.Time, others []string) bool {
	return !m.own.claims && !m.anyPeer(m.holdsBack) && m.hasListened(now, others)
}
