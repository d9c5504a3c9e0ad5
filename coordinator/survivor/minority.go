package survivor

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// minority is the peerMonitor of a node that is not one of two. It judges whether any other node serves or claims. It has
// no goroutine and reads no clock. Rules L1 to L7 of docs/internals/protocol.md derive the times.
//
// Two rules keep a claim apart from all other leases. A claim is announced for longer than a lease before it begins,
// and any sign of service meanwhile abandons it. And a node that hears the announcement takes no first lease.
type minority struct {
	lease    time.Duration // L
	interval time.Duration // B
	self     string        // this node's server id

	// How long this node has listened and spoken.
	lastStep       time.Time
	listeningSince time.Time
	backlog        bool // the socket has not been read since a stall
	lastSent       time.Time
	sendFails      bool

	// What shows that a node serves, or could.
	rivals       map[string]rival // by server id
	leaseEnd     time.Time        // of this node's last ordinary lease
	ownQuorum    time.Time        // this node has last heard a leader, or was offered a lease
	kernelAnswer time.Time        // the first answer to a probe that no step has judged yet
	lastSign     time.Time        // by a beacon or a kernel
	claimHeard   time.Time        // a peer has last served clients by a claim
	// claimants are the peers that have done so, and have had no ordinary lease since. Their connections are in any bucket.
	claimants []string
	// overheard is when the last connection began that another node has served. isolated: nothing else has shown that.
	overheard time.Time
	isolated  bool

	// This node's claim.
	own          standing
	quietSince   time.Time // nothing has spoken against a claim since then
	announced    time.Time // its beacons have announced it for as long as since then
	kernelServes bool
	quorumSince  time.Time // the log could have had it since then
	outdoneSince time.Time // a peer could have served more since then
	firstClient  time.Time // after a pause
	lastClient   time.Time
}

// A rival is another node, as of its newest beacon.
type rival struct {
	standing
	serves bool
	heard  time.Time
	// defies: it has kept its claim since then, although this node had a lease or a quorum.
	defies time.Time
}

// gap is for how long a network that works may bring no beacon of a node without a lease: three may be lost.
func (m *minority) gap() time.Duration { return 4 * m.interval }

// memory is for how long a claim may run after the last beacon that was heard of it. Its agent may stall for a lease,
// and then renew it while beacons are lost.
func (m *minority) memory() time.Duration { return 2*m.lease + m.gap() }

// notice is for how long a claim is announced. A node may miss that for a gap, and take a lease. That shows a gap after
// its end at the latest.
func (m *minority) notice() time.Duration { return max(m.lease+2*m.gap(), 4*lastingQuestions) }

// quiet is the time before the announcement. An election is over by then, and clients have had time to give a sign.
func (m *minority) quiet() time.Duration { return max(3*m.lease, 900*time.Millisecond) }

// patience is how long a claim that serves clients may keep a quorum waiting.
func (m *minority) patience() time.Duration { return 50 * m.lease }

// wake notes that the agent runs. leaseEnd is that of an ordinary lease, or zero.
func (m *minority) wake(now, leaseEnd time.Time) {
	m.leaseEnd = cmp.Or(leaseEnd, m.leaseEnd) // it goes back when a grant replaces a restart lease
	// After a longer stall, the socket may have dropped the newest beacons.
	if now.Sub(protocol.Latest(m.lastStep, m.leaseEnd)) > 2*m.lease {
		m.listeningSince, m.backlog = now, true
	}
	m.lastStep = now
	maps.DeleteFunc(m.rivals, func(_ string, r rival) bool { return now.Sub(r.heard) >= m.memory() })
}

// noteRead takes in that all beacons are read. After a stall they are old ones, however long the reading took.
func (m *minority) noteRead(now time.Time) {
	if m.backlog {
		m.listeningSince, m.backlog = now, false
	}
}

// noteSent takes in whether a beacon has left. A node without a link has heard nothing either.
func (m *minority) noteSent(now time.Time, left bool) {
	if left && m.sendFails {
		m.listeningSince = now
	}
	switch pause := now.Sub(m.lastSent); {
	case pause >= m.lease: // peers may have forgotten the announcement
		m.announced = now
	case pause > 2*m.interval: // it does not count, but a busy machine must come to an end
		m.announced = m.announced.Add(pause - m.interval)
	}
	m.lastSent, m.sendFails = now, !left
}

// hear takes in the part of a peer's beacon.
func (m *minority) hear(now time.Time, server string, part []byte) {
	told, leaseless := decodeStanding(part)
	r := rival{standing: told, serves: !leaseless, heard: now}
	if told.claims && m.hasQuorum(now) {
		r.defies = cmp.Or(m.rivals[server].defies, now)
	}
	m.rivals[server] = r
	if told.reached || r.serves {
		m.claimants = slices.DeleteFunc(m.claimants, func(other string) bool { return other == server })
	}
	if told.reached {
		m.claimHeard = now
		m.claimants = append(m.claimants, server)
	}
	if r.serves || r.claims || r.hasQuorum {
		m.lastSign = now
	}
}

// hearKernel takes in the answer of a kernel that has a lease.
func (m *minority) hearKernel(now time.Time) {
	m.kernelAnswer = cmp.Or(m.kernelAnswer, now)
	m.lastSign = now
}

// noteQuorum takes in when this node has heard a leader, or was offered a lease.
func (m *minority) noteQuorum(at time.Time) { m.ownQuorum = protocol.Latest(m.ownQuorum, at) }

func (m *minority) hasQuorum(now time.Time) bool {
	return now.Sub(protocol.Latest(m.ownQuorum, m.leaseEnd)) < m.lease
}

// lastService is when a node last served or could have, as far as the nodes show it.
func (m *minority) lastService() time.Time {
	return protocol.Latest(m.lastSign, protocol.Latest(m.ownQuorum, m.leaseEnd))
}

// overhear takes in when a connection last began that another node has served, and when a client last repeated its SYN.
// Few connections may end, so a node that has found itself isolated stays silent until a client fails (rule L2).
func (m *minority) overhear(served, repeated time.Time) {
	m.overheard = served
	unexplained := served.Sub(m.lastService()) > m.lease
	m.isolated = unexplained && !repeated.After(served)
}

// hearClients takes in whether a client's frame has come since the last step.
func (m *minority) hearClients(now time.Time, heard bool) {
	if now.Sub(m.lastClient) >= reachLasts*m.interval {
		m.firstClient = time.Time{}
	}
	if heard {
		m.firstClient = cmp.Or(m.firstClient, now)
		m.lastClient = now
	}
}

// reachesClients reports that a claimant may go off guard. If its port has just opened, it has heard the others by now.
func (m *minority) reachesClients(now time.Time) bool {
	return !m.firstClient.IsZero() && now.Sub(m.firstClient) >= m.gap()
}

// anyRival reports whether a test holds for a peer that has been heard lately.
func (m *minority) anyRival(test func(server string, r rival) bool) bool {
	for server, r := range m.rivals {
		if test(server, r) {
			return true
		}
	}
	return false
}

// hearsMajority reports that enough voters run for an election, or for promises.
func (m *minority) hearsMajority(now time.Time, voters []cluster.Server) bool {
	heard := 0
	for _, v := range voters {
		if v.ID == m.self || now.Sub(m.rivals[v.ID].heard) <= m.gap() {
			heard++
		}
	}
	return heard >= cluster.Majority(len(voters))
}

// goesFirst reports whether a peer is to claim instead of this node (rule L3).
func (m *minority) goesFirst(server string, r rival) bool {
	return cmp.Or(cmp.Compare(r.ability, m.own.ability), cmp.Compare(r.index, m.own.index), cmp.Compare(m.self, server)) > 0
}

// judge ends a step's listening: it notes what speaks against a claim.
func (m *minority) judge(now time.Time, voters []cluster.Server) {
	m.own.hasQuorum = m.hasQuorum(now)
	cannotTell := m.sendFails || m.isolated
	othersTurn := m.hearsMajority(now, voters) || m.anyRival(func(server string, r rival) bool {
		return now.Sub(r.heard) <= m.gap() && m.goesFirst(server, r)
	})
	leaseMayBeShorter := m.quietSince.After(now) // a grant may have replaced a restart lease
	if cannotTell || othersTurn || leaseMayBeShorter {
		m.quietSince = now
	}
	for _, at := range []time.Time{m.lastService(), m.overheard, m.listeningSince} {
		m.quietSince = protocol.Latest(m.quietSince, at)
	}

	quorum := m.own.hasQuorum || m.anyRival(func(_ string, r rival) bool { return r.hasQuorum })
	m.quorumSince = when(quorum, cmp.Or(m.quorumSince, now))
	outdone := m.anyRival(func(_ string, r rival) bool { return r.ability > m.own.ability })
	m.outdoneSince = when(outdone, cmp.Or(m.outdoneSince, now))

	// The kernel of another claimant answers, too. So an answer waits for that one's beacon.
	answered := !m.kernelAnswer.IsZero() && now.Sub(m.kernelAnswer) >= m.interval
	claimant := m.anyRival(func(_ string, r rival) bool { return r.claims })
	m.kernelServes = answered && !claimant
	if answered || claimant {
		m.kernelAnswer = time.Time{}
	}
}

// isQuiet reports that nothing has shown for long enough that another node serves, or is to (rules L1 to L3).
func (m *minority) isQuiet(now time.Time) bool { return now.Sub(m.quietSince) >= m.quiet() }

// announce begins or ends the claim in this node's beacons.
func (m *minority) announce(now time.Time, claims bool) {
	m.own.claims, m.own.begun, m.own.reached = claims, false, false
	m.announced, m.firstClient = now, time.Time{}
}

// asCandidate has the facts for the decision to announce a claim.
func (m *minority) asCandidate(now time.Time) candidate {
	quiet := m.isQuiet(now)
	return candidate{canServe: m.own.ability > unable, agentSilent: quiet, kernelSilent: quiet}
}

// asClaimant completes the facts of a claim (rules L4, L6 and L7). granted: a lease of the leader waits.
func (m *minority) asClaimant(now time.Time, c claimant, granted bool) claimant {
	refused := granted && !c.committed
	c.mustYield = refused || m.yields(now)
	c.tooEarly = now.Sub(m.announced) < m.notice()
	return c
}

// noteClaim takes in whether the claim has had a lease.
func (m *minority) noteClaim(now time.Time, begun bool) {
	serves := begun && m.reachesClients(now) && !m.yields(now)
	m.own.begun = begun
	m.own.reached = m.own.reached || serves
}

// guards reports whether the kernel is to be on guard.
func (m *minority) guards(now time.Time) bool {
	mayClaim := m.own.claims || m.asCandidate(now).mayClaim()
	servesClients := m.own.reached && m.reachesClients(now)
	return mayClaim && !servesClients
}

// standsAside reports that a peer could serve clients that this claimant fails.
func (m *minority) standsAside(now time.Time) bool {
	return !m.outdoneSince.IsZero() && now.Sub(m.outdoneSince) >= m.quiet()
}

// yields reports whether a claim must end although the log does not have it (rule L7).
func (m *minority) yields(now time.Time) bool {
	if !m.own.reached { // then it costs no connection
		return !m.isQuiet(now)
	}
	goesOn := func(server string, r rival) bool { return r.serves || r.reached && server < m.self }
	notEntered := !m.quorumSince.IsZero() && now.Sub(m.quorumSince) >= m.patience()
	return m.kernelServes || m.anyRival(goesOn) || notEntered || m.standsAside(now)
}

// holdsBack reports whether a peer's claim keeps this node from a first lease. A claimant that should have yielded long
// ago is deaf, and must not stop the cluster.
func (m *minority) holdsBack(_ string, r rival) bool {
	limit := m.memory()
	if r.reached {
		limit += m.patience()
	}
	deaf := !r.defies.IsZero() && r.heard.Sub(r.defies) > limit
	return r.claims && !deaf
}

// hasListened reports that this node would have heard any claim that runs (rule L5). others are the server ids of all
// nodes that could claim.
func (m *minority) hasListened(now time.Time, others []string) bool {
	// After a stall, a hypervisor may deliver more old beacons.
	fresh := func(r rival) bool { return r.heard.Sub(m.listeningSince) >= m.interval/2 }
	oneServes := m.anyRival(func(_ string, r rival) bool { return r.serves && fresh(r) })
	allHeard := true
	for _, server := range others {
		allHeard = allHeard && fresh(m.rivals[server])
	}
	return oneServes || allHeard || now.Sub(m.listeningSince) >= m.memory()
}

// mayStartServing reports whether this node may take a lease after none (rule L5).
func (m *minority) mayStartServing(now time.Time, others []string) bool {
	return !m.own.claims && !m.anyRival(m.holdsBack) && m.hasListened(now, others)
}
