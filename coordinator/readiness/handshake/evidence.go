package handshake

import (
	"net/netip"
	"slices"
	"time"

	"earshot/coordinator/protocol"
	"earshot/nft/spec"
)

// Anybody can fail a handshake, and a firewall may want that. So failures are only a suspicion. A client that was
// served is proof of service until it fails itself, or stays away (rule H2).

// A testResult is what the last test handshake says of a port.
type testResult int

const (
	testSaysNothing testResult = iota // the test has passed, is old, or is not admitted
	testFailsHere                     // the test has reached this node, so clients that fail are in the sample
	testIsLost                        // the test has not arrived, so clients that fail are not sampled either
)

const (
	// shortestFault is how long clients must fail. A server or a firewall restarts in less.
	shortestFault = 1500 * time.Millisecond
	// A served client's proof holds for proofLasts against other served clients or a test, and always against strangers.
	proofLasts = 3 * time.Minute
	// Served clients count as staying away if missedVisits visits, or missedHosts hosts, came in a time as long as the
	// present silence.
	missedVisits, missedHosts = 8, 20
)

// evidence is all that is known for and against a port.
type evidence struct {
	failureRun
	test    testResult
	silence time.Duration // since a client was served, or could come
	suspect bool
	// firstTest: the lost test is a calibration. It has met an allow-list, or a filter that hides the clients that fail.
	firstTest bool

	lostClients   int // were served, and fail in the run
	servedClients int // were served, and have not failed since
	// The visits and hosts of served clients that should have come again by now.
	expectedVisits, expectedHosts int
	// connected counts the hosts that have an open connection and have not failed. receiving counts the ones among them
	// that have got data during the run of failures.
	connected, receiving int
}

// evidence weighs the port's record. open has the connected hosts, each with the time since it last acknowledged data.
// It is nil if the connections are not known.
func (p *port) evidence(now, ownsSince time.Time, open map[netip.Addr]time.Duration) (e evidence) {
	e.failureRun, e.silence = p.failureRun(now), now.Sub(protocol.Latest(p.lastServed, ownsSince))
	t := p.test
	isLost := !t.arrived && now.Sub(p.lastSYNACK) >= shortestQuiet
	switch {
	case !fails(t.step), now.Sub(t.at) >= 2*retest:
	case !t.unwanted && isLost:
		e.test = testIsLost
	case !t.unwanted:
		e.test = testFailsHere
	case isLost && e.failures == 0 && p.isUnconfirmed(now):
		e.test, e.firstTest = testIsLost, true
	}
	// A refusal counts at once, and a completion later.
	mayComplete := now.Sub(p.lastSYNACK) < handshakeTimeout
	over := e.step != spec.StepNoACK && (mayComplete || p.lastSYNACK.After(e.last))
	lasting := e.failures >= suspectFailures && now.Sub(e.first) >= shortestFault && !over
	goesOn := e.last.Sub(e.first) >= time.Second && now.Sub(e.last) < 2*handshakeTimeout
	confirmed := e.test == testFailsHere || e.sure() && goesOn
	e.suspect = e.test == testIsLost || e.step == spec.StepWrongSource || lasting && confirmed
	if e.suspect || e.failures >= suspectFailures {
		e.countClients(p, now, ownsSince, open)
	}
	return e
}

func (e *evidence) countClients(p *port, now, ownsSince time.Time, open map[netip.Addr]time.Duration) {
	for host := range e.byHost {
		if _, connected := open[host]; connected || p.hasServed(host) {
			e.lostClients++
		}
	}
	for host, idle := range open {
		if _, failing := p.failingSince[host]; failing {
			continue
		}
		e.connected++
		if idle < e.silence/2 && idle < now.Sub(e.first)/2 { // the fault may have begun a little later
			e.receiving++
		}
	}
	var expectedFrom time.Time
	served, expected := map[netip.Addr]bool{}, map[netip.Addr]bool{}
	for _, v := range slices.Backward(p.visits) {
		host := v.client.Addr()
		if _, failing := p.failingSince[host]; failing || v.moved {
			continue
		}
		if expectedFrom.IsZero() {
			expectedFrom = v.at.Add(-now.Sub(protocol.Latest(v.at, ownsSince)))
		}
		if v.at.After(expectedFrom) {
			e.expectedVisits++
			expected[host] = true
		}
		if now.Sub(v.at) < proofLasts || e.lostClients == 0 && e.test == testSaysNothing {
			served[host] = true
		}
	}
	e.servedClients, e.expectedHosts = len(served), len(expected)
	if now.Sub(p.forgotten) < proofLasts {
		e.servedClients++
	}
}

// provesService reports that the node serves its wanted clients, as far as anybody can tell.
func (e evidence) provesService() bool {
	open, gone := e.connected, e.expectedHosts >= missedHosts
	if e.lostClients > 0 { // a fault leaves connections open, too
		open = e.receiving
	}
	switch e.test {
	case testIsLost:
		return e.servedClients > 0 && e.expectedVisits < missedVisits
	case testFailsHere:
		return !gone && e.lostClients == 0 && e.servedClients+open > 0
	}
	// Outsiders can come in crowds, get banned, or withhold the ACK. They cannot make a SYN that was admitted go unanswered.
	return open > 0 || e.servedClients > 0 && !(gone && e.step == spec.StepNoReply)
}

// failsWithoutPeer is Monitor.Failing for one port.
func (p *port) failsWithoutPeer(now, ownsSince time.Time) bool {
	e := p.evidence(now, ownsSince, nil)
	// A refusal counts at once, and a completion later. So banned hosts come first after a takeover.
	answers := now.Sub(protocol.Latest(p.lastSYNACK, ownsSince)) < shortestQuiet && e.lostClients == 0
	arrived, lost := e, e
	arrived.test, lost.test = testFailsHere, testIsLost
	goesOn := e.failures >= suspectFailures && e.last.Sub(e.first) >= shortestFault/3 && now.Sub(e.last) < 2*handshakeTimeout
	fails := goesOn && !answers && e.proven > 0
	servesEitherWay := arrived.provesService() && lost.provesService()
	return fails && !servesEitherWay
}

// A comparison is what takes time to find out about a suspect port.
type comparison struct {
	peers   []Report
	open    map[netip.Addr]time.Duration
	queued  bool // connections wait for the server
	crowded bool // this node's sample is full
	entry   bool // this node relays the frames of the peers' clients
	noRoute bool // datagrams get no reply, and there is no route to their senders
	// passedOnPeer: a test has passed on the former active node, which cannot be tested as a standby.
	passedOnPeer bool
}

// A verdict says what follows for a port.
type verdict int

const (
	serves  verdict = iota
	inDoubt         // a warning that is not critical
	outage          // a critical warning
	yields          // a peer is better
)

// judge decides whether the node serves, warns or yields. It yields only without a proof of service, and to a peer that
// does better (H3). hasPassed says that some test handshake with this port has passed.
func (e evidence) judge(c comparison, hasPassed bool) verdict {
	proof := e.provesService()
	switch {
	case !e.suspect, proof && !e.contradictsProof(), e.mayBeAllowList(c):
		return serves
	case proof:
		return inDoubt
	case e.hasBetterPeer(c):
		return yields
	case c.noRoute && c.allPeersFail():
		return outage
	case e.step == stepUnanswered: // the replies may only be late, as with a slow upstream
		return inDoubt
	case e.step == spec.StepWrongSource, e.hasLostClientsForLong(), e.failsAdmitted() && c.allPeersFail():
		return outage
	case slices.ContainsFunc(c.peers, e.isFine), e.servesConnections():
		return inDoubt
	case e.hasLostClients(), e.failsByTest(hasPassed), c.queued && !e.doubtful():
		return outage
	case e.failures == 0 && !c.passedOnPeer: // no node admits tests
		return serves
	}
	return inDoubt
}

func (e evidence) isTested() bool { return e.test != testSaysNothing }

// contradictsProof reports failures that banned hosts do not explain.
func (e evidence) contradictsProof() bool {
	return e.hasLostClients() || e.test == testFailsHere || e.step == spec.StepNoACK
}

// mayBeAllowList reports that only the first test has failed, and that no peer shows that clients are missing here.
func (e evidence) mayBeAllowList(c comparison) bool {
	hasClients := func(peer Report) bool { return e.isFine(peer) && peer.Completed >= sureClients }
	return e.firstTest && !slices.ContainsFunc(c.peers, hasClients)
}

// isFine reports that a peer has no fault, and passes the test that fails here.
func (e evidence) isFine(peer Report) bool {
	return !peer.Troubled && (!e.isTested() || peer.Test == spec.StepComplete)
}

func (e evidence) hasBetterPeer(c comparison) bool {
	return slices.ContainsFunc(c.peers, func(peer Report) bool { return e.losesByTest(peer, c) || e.losesBySamples(peer, c) })
}

// losesByTest needs more than the test. One that has not arrived may fail for another reason, such as the peer that made it.
func (e evidence) losesByTest(peer Report, c comparison) bool {
	clientsFailAlike := e.failures >= suspectFailures && e.test == testFailsHere
	return e.isTested() && e.isFine(peer) && (clientsFailAlike || peer.Completed >= sureClients || c.entry)
}

func (e evidence) losesBySamples(peer Report, c comparison) bool {
	mayRestart := e.step == spec.StepReset && !e.isTested() // only a test tells that from a server that is gone
	return !peer.Troubled && !mayRestart && e.beatenBy(peer, c.crowded)
}

// allPeersFail also holds without peers.
func (c comparison) allPeersFail() bool {
	return !slices.ContainsFunc(c.peers, func(peer Report) bool { return peer.Completed > 0 || peer.Failed == 0 })
}

// failsAdmitted reports that hosts fail which the firewall lets in, and so wants.
func (e evidence) failsAdmitted() bool {
	return (e.step == spec.StepNoACK || e.step == spec.StepNoReply) && !e.doubtful()
}

func (e evidence) hasLostClients() bool { return e.lostClients >= sureClients && !e.doubtful() }

func (e evidence) hasLostClientsForLong() bool { return e.hasLostClients() && e.silence > proofLasts }

func (e evidence) servesConnections() bool { return e.lostClients == 0 && e.receiving > 0 }

// failsByTest reports a failed test that an earlier pass or failing clients bear out.
func (e evidence) failsByTest(hasPassed bool) bool {
	return e.isTested() && (hasPassed || !e.doubtful())
}
