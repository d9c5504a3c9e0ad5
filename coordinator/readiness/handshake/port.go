package handshake

import (
	"net/netip"
	"slices"
	"time"

	"earshot/coordinator/protocol"
	"earshot/nft/spec"
)

// A port is the record of a port that clients use. On other ports, only scanners fail. Its methods read no clock.
type port struct {
	spec.Port
	outcomes     outcomes
	visits       []visit                  // the oldest first
	forgotten    time.Time                // the last visit of a host that was dropped from visits
	failingSince map[netip.Addr]time.Time // hosts whose last handshake has failed
	replies      bool                     // its server has replied to some client
	lastSample   time.Time
	lastNoSocket time.Time
	lastServed   time.Time
	lastSYNACK   time.Time
	usualGap     time.Duration // between two SYN-ACKs
	busyOnPeer   time.Time     // when a peer last reported completed handshakes
	lastTestSYN  time.Time
	suspectSince time.Time
	lastOutage   time.Time // when that was last the verdict
	nextVerdict  time.Time // the peers are asked less often while a suspicion lasts
	test         testRecord
	fault        *fault
	unrepaired   *fault // of a yield that has ended only because no peer was left
}

// A visit is a handshake that has completed.
type visit struct {
	client netip.AddrPort
	at     time.Time
	moved  bool // another node has its bucket, so the client cannot come again
}

// A testRecord is what test handshakes have shown of a port.
type testRecord struct {
	at           time.Time
	step         spec.Step // of the last test
	arrived      bool      // its SYN has reached this node's rules
	hasPassed    bool      // some test has passed
	passedOnPeer bool      // some test has passed on the former active node
	unwanted     bool      // tests fail while clients are served, so a firewall does not admit the nodes
	presumed     time.Time // when unwanted was concluded only from clients that came before the test

	wholePause time.Duration // after a whole test that passed
	nextWhole  time.Time
}

const (
	maxVisits  = 512
	maxFailing = 1024

	// retest is the usual time between two test handshakes of a port. A server that restarts is asked more often.
	retest, retestReset = 2 * time.Second, 300 * time.Millisecond
	// idleTestPause replaces retest while there is no news.
	idleTestPause = time.Minute
	// A port is quiet after quietGaps of its usual gaps without a SYN-ACK, within these limits (rule H4).
	quietGaps                   = 6
	shortestQuiet, longestQuiet = 1200 * time.Millisecond, time.Minute
	// The pause after a whole test doubles: servers log a connection without a request, and MySQL locks a host out
	// after a hundred.
	firstWholePause, longestWholePause = 10 * time.Second, time.Hour
)

func (p *port) noteSYNACK(at time.Time) {
	if !p.lastSYNACK.IsZero() {
		p.usualGap += (min(at.Sub(p.lastSYNACK), longestQuiet) - p.usualGap) / 8
	}
	p.lastSYNACK = at
}

// note records the outcome of a sample.
func (p *port) note(o outcome) {
	host := o.client.Addr()
	since, failing := p.failingSince[host]
	switch {
	case o.kind == completed:
		if !o.began.Before(since) {
			delete(p.failingSince, host)
		}
		p.noteVisit(visit{client: o.client, at: o.began})
	case p.unwanted(host):
		return
	case !failing:
		if p.failingSince == nil || len(p.failingSince) >= maxFailing {
			p.failingSince = map[netip.Addr]time.Time{}
		}
		p.failingSince[host] = o.began
	}
	p.outcomes = p.outcomes.add(o)
	if p.failsWithFirstTest(o) {
		p.test.unwanted = false
	}
}

// calibrate judges a test that was made just after a client was served.
func (t *testRecord) calibrate() {
	if fails(t.step) && !t.hasPassed && !t.unwanted {
		t.unwanted = true
		t.presumed = t.at
	}
}

// isUnconfirmed reports that the calibration has failed lately, and that no client was served since.
func (p *port) isUnconfirmed(at time.Time) bool {
	return !p.lastServed.After(p.test.presumed) && at.Sub(p.test.presumed) < window
}

// failsWithFirstTest reports that a served client fails then. So the test has met a fault, and no allow-list.
func (p *port) failsWithFirstTest(o outcome) bool {
	return p.isUnconfirmed(o.began) && o.kind == failed && p.hasServed(o.client.Addr())
}

// noteVisit keeps only a few visits of each host, so that a busy host cannot push out the others.
func (p *port) noteVisit(v visit) {
	same := 0
	for i, was := range slices.Backward(p.visits) {
		if was.client.Addr() == v.client.Addr() {
			same++
		}
		if same == missedVisits || i == 0 && len(p.visits) == maxVisits {
			p.visits = slices.Delete(p.visits, i, i+1)
			if !p.hasServed(was.client.Addr()) {
				p.forgotten = was.at
			}
			break
		}
	}
	p.visits = append(p.visits, v)
	p.lastServed = protocol.Latest(p.lastServed, v.at)
	p.fault, p.unrepaired, p.suspectSince = nil, nil, time.Time{}
	if fails(p.test.step) && !p.test.unwanted && v.at.After(p.test.at) { // the next test shows whether this was a repair
		p.test = testRecord{unwanted: true}
	}
}

// inUse reports that some node has seen a client served, so conntrack shows the flows of this port.
func (p *port) inUse() bool { return !p.lastServed.IsZero() || !p.busyOnPeer.IsZero() }

func (p *port) hasServed(host netip.Addr) bool {
	return slices.ContainsFunc(p.visits, func(v visit) bool { return v.client.Addr() == host })
}

// unwanted reports that another client has been served since the host began to fail.
func (p *port) unwanted(host netip.Addr) bool {
	since, failing := p.failingSince[host]
	return failing && since.Before(p.lastServed)
}

// noteTest records the result of a test handshake, which is "" if none could be made.
func (p *port) noteTest(now time.Time, step spec.Step, whole bool) {
	t := &p.test
	// Whatever has stopped the tests so far does not send resets. Other failures can alternate: ICMP has a rate limit.
	firstReset := step == spec.StepReset && fails(t.step) && t.step != spec.StepReset
	if firstReset {
		t.unwanted = false
	}
	t.at, t.step = now, step
	if step != spec.StepComplete {
		return
	}
	t.hasPassed, t.unwanted, p.unrepaired = true, false, nil
	if whole {
		t.wholePause = min(max(2*t.wholePause, firstWholePause), longestWholePause)
		t.nextWhole = now.Add(t.wholePause)
	}
	// The resets meant that no server listened. The test has just found one.
	p.outcomes = slices.DeleteFunc(p.outcomes, func(o outcome) bool {
		if o.step == spec.StepReset {
			delete(p.failingSince, o.client.Addr())
		}
		return o.step == spec.StepReset
	})
}

// needsCalibration reports that clients are served, so that a test would show whether a firewall admits the nodes.
func (p *port) needsCalibration(now time.Time) bool {
	pause := idleTestPause
	if p.test.unwanted && p.test.step == "" { // a fault that is over may have failed the last test
		pause = retest
	}
	return now.Sub(p.lastServed) < spec.SampleTime && now.Sub(p.test.at) >= pause
}

// wantsTest reports whether a test handshake is due, and whether it is a whole test, which completes the connection.
func (p *port) wantsTest(now, ownsSince time.Time, r failureRun) (due, whole bool) {
	pause, suspect := retest, r.failures >= suspectFailures
	whole = suspect && r.step == spec.StepNoACK
	switch {
	case whole && now.Before(p.test.nextWhole):
		return false, false
	case suspect && r.step == spec.StepReset && p.fault == nil && !p.test.unwanted:
		pause = retestReset
	case suspect, p.awaitsRepair(), p.test.hasPassed && p.mayRelapse(now):
	case !p.quiet(now, ownsSince):
		return false, false
	case !p.hadClients():
		pause = idleTestPause
	}
	return now.Sub(p.test.at) >= pause, whole
}

// doubtTime is how long a doubt stays out of the status. Mostly the next client ends it, but none may ever reach a new
// active node.
func (p *port) doubtTime() time.Duration {
	if p.test.passedOnPeer && p.lastServed.IsZero() {
		return disproofTime
	}
	return window
}

// awaitsRepair reports that tests fail, and should not.
func (p *port) awaitsRepair() bool {
	return p.unrepaired != nil || fails(p.test.step) && (p.test.hasPassed || p.test.passedOnPeer)
}

// mayRelapse reports a recent outage, after which no client has come. If it comes again, no client will be missed, and so
// only a test can show it.
func (p *port) mayRelapse(now time.Time) bool {
	return p.lastOutage.After(p.lastServed) && now.Sub(p.lastOutage) < proofLasts
}

// hadClients reports that the last test has not explained the port's present silence.
func (p *port) hadClients() bool { return p.lastSYNACK.After(p.test.at.Add(-shortestQuiet)) }

// quiet reports that clients have stopped coming, or come only to other nodes. A firewall in front of the node
// leaves nothing to sample (rule H4).
func (p *port) quiet(now, ownsSince time.Time) bool {
	expected := now.Sub(p.busyOnPeer) < 2*slowSurvey || p.test.hasPassed && p.hadClients()
	return expected && now.Sub(protocol.Latest(p.lastSYNACK, ownsSince)) > min(max(quietGaps*p.usualGap, shortestQuiet), longestQuiet)
}

func fails(test spec.Step) bool { return test != "" && test != spec.StepComplete }
