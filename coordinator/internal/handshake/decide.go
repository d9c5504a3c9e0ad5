package handshake

import (
	"context"
	"time"

	"earshot/coordinator/protocol"
	"earshot/nft/spec"
)

// A yield is a service that the node has given up.
type yield struct {
	reason string // its words stay, because each change is an entry in the log
	port   spec.Port
	step   spec.Step
	// shown: a test handshake fails here and passes elsewhere. So the next one that passes shows the repair.
	shown  bool
	tested bool      // since the failure began
	until  time.Time // then clients try it
}

const (
	// A node without a test that shows its fault lets clients try after firstTrial, and four times as late after each
	// relapse. Each trial fails clients for two or three seconds (rule H5).
	firstTrial, lastTrial = 30 * time.Second, 15 * time.Minute
	// relapseWithin is how long after a return a failure counts as the same one.
	relapseWithin = 10 * time.Minute
	// retest is the least time between two test handshakes of a port.
	retest = 2 * time.Second

	// A port is quiet after quietGaps of its usual gaps without a SYN-ACK, within these limits (rule H4).
	quietGaps                   = 6
	shortestQuiet, longestQuiet = 1200 * time.Millisecond, time.Minute
	// idleTestPause is the time between two tests of a port that only other nodes' clients use.
	idleTestPause = time.Minute
	// The pause after a whole test doubles: servers log a connection without a request, and MySQL locks a host out
	// after a hundred.
	firstWholePause, longestWholePause = 10 * time.Second, time.Hour
)

// An inquiry is what a port needs that takes time: the peers' reports, and test handshakes.
type inquiry struct {
	service string
	port    *port
	run     run
	crowded bool
	test    bool // make one if the reports do not decide
	whole   bool
	// learn: clients are served. The test only shows whether a failing one will mean anything.
	learn bool
	alone bool // no peer needs a test
}

// A finding is the result of an inquiry.
type finding struct {
	test   spec.Step // "" if none was made
	better bool      // a peer is
	queued bool
}

// decide begins what a service needs next. The caller holds the lock.
func (m *Monitor) decide(ctx context.Context, now time.Time, s *service, alone bool) {
	y := s.yield
	if y != nil && (alone || len(m.refuges(s.name, true)) == 0 || !now.Before(y.until)) {
		s.takeBack(now, true)
	}
	if s.inquiring || now.Before(s.next) || m.inquiries == maxInquiries {
		return
	}
	if y = s.yield; y != nil && (y.shown || !y.tested) {
		q := inquiry{service: s.name, port: s.port(y.port), test: true, whole: y.step == spec.StepNoACK, alone: y.shown}
		m.begin(s, func() func() {
			found := m.inquire(ctx, q)
			return func() { s.retested(time.Now(), y, found) }
		})
	} else if y != nil {
		m.begin(s, func() func() {
			troubled := m.allTroubled(ctx, s.name, y.port)
			return func() { s.compared(time.Now(), y, troubled) }
		})
	} else if q, needed := s.needs(now); needed {
		m.begin(s, func() func() {
			found := m.inquire(ctx, q)
			return func() { s.conclude(time.Now(), q, found) }
		})
	}
}

// begin does some work for a service, and then what that returns under the lock. The caller holds the lock.
func (m *Monitor) begin(s *service, work func() (then func())) {
	s.inquiring = true
	m.inquiries++
	m.work.Go(func() {
		then := work()
		m.mu.Lock()
		defer m.mu.Unlock()
		s.inquiring = false
		m.inquiries--
		then()
	})
}

// needs returns the inquiry of the port that needs one most.
func (s *service) needs(now time.Time) (most inquiry, needed bool) {
	if s.since.IsZero() {
		return most, false
	}
	for _, p := range s.allPorts() {
		r := p.outcomes.run(now)
		q := inquiry{service: s.name, port: p, run: r, crowded: p.outcomes.crowded(now)}
		if !r.sure() {
			p.sure = time.Time{}
		} else if p.sure.IsZero() {
			p.sure = now
		}
		suspect := r.lead >= suspectLead && !r.completes
		if q.whole = suspect && r.step == spec.StepNoACK; s.testable(p.Port) {
			q.learn = r.lead == 0 && p.tested.IsZero() && !p.served.IsZero()
			q.test = q.learn || p.wantsTest(now, s.since, suspect, q.whole)
		}
		if (q.test || r.sure()) && (!needed || q.urgency() > most.urgency()) {
			most, needed = q, true
		}
	}
	return most, needed
}

// urgency puts a port with a new fault before one whose fault is known.
func (q inquiry) urgency() int {
	if q.port.fault != nil {
		return -1
	}
	return q.run.lead
}

// wantsTest reports whether a test handshake is due. While there is no news, it is repeated seldom.
func (p *port) wantsTest(now, since time.Time, suspect, whole bool) bool {
	pause := retest
	switch {
	case whole && now.Before(p.wholeAfter):
		return false
	case suspect, p.fault != nil && p.fault.byTest:
	case !p.quiet(now, since):
		return false
	case !p.hadClients():
		pause = idleTestPause
	}
	return now.Sub(p.tested) >= pause
}

// hadClients reports that the last test has not explained the port's present silence.
func (p *port) hadClients() bool { return p.answered.After(p.tested.Add(-shortestQuiet)) }

// quiet reports that clients have stopped coming, or come only to other nodes. A firewall in front of the node
// leaves nothing to sample (rule H4).
func (p *port) quiet(now, since time.Time) bool {
	last := protocol.Latest(p.answered, since)
	expected := now.Sub(p.busy) < 2*slowSurvey || p.testWorks && p.hadClients()
	return expected && now.Sub(last) > min(max(quietGaps*p.gap, shortestQuiet), longestQuiet)
}

// inquire compares this node with some peers: by their samples, or else by test handshakes (rule H3).
func (m *Monitor) inquire(ctx context.Context, q inquiry) (f finding) {
	at, peers := q.port.Port, m.somePeers(q.service)
	if q.run.lead >= suspectLead {
		f.queued = m.queued(q.service, at)
	}
	if q.run.sure() && !f.queued {
		for _, r := range m.reports(ctx, peers, Request{Service: q.service, Port: at.String(), Since: time.Since(q.run.since)}) {
			f.better = f.better || !r.Troubled && q.run.beatenBy(r, q.crowded)
		}
	}
	if f.better && (q.run.step == spec.StepReset || q.run.step == spec.StepUnreachable) { // a refused test takes no time
		f.test = m.test(ctx, q.service, at, false, false)
	}
	if f.better || !q.test {
		return f
	}
	if f.test = m.test(ctx, q.service, at, q.whole, false); !fails(f.test) || q.learn || q.alone {
		return f
	}
	// A full queue goes with the load, which would overload the next node. The health check knows busy from hung.
	if f.queued = m.queued(q.service, at); f.queued {
		return f
	}
	request := Request{Service: q.service, Port: at.String(), Test: true, Whole: q.whole, Direct: m.isEntry(q.service)}
	for _, r := range m.reports(ctx, peers, request) {
		f.better = f.better || !r.Troubled && r.Test == spec.StepComplete
	}
	return f
}

func fails(test spec.Step) bool { return test != "" && test != spec.StepComplete }

// conclude takes in what an inquiry has found.
func (s *service) conclude(now time.Time, q inquiry, f finding) {
	p := q.port
	if q.test {
		p.noteTest(now, f.test, q.whole)
	}
	if s.next = now.Add(busyStep); p.fault != nil {
		s.next = now.Add(retest)
	}
	switch byTest := fails(f.test) && !q.learn; {
	case s.since.IsZero(), byTest && q.run.lead < suspectLead && now.Sub(p.answered) < shortestQuiet: // things have changed meanwhile
	case f.better && byTest && (p.testWorks || !q.run.sure()):
		s.giveUp(now, yield{port: p.Port, step: f.test, shown: true, tested: true})
	case f.better:
		s.giveUp(now, yield{port: p.Port, step: q.run.step})
	case q.run.sure() && now.Sub(p.sure) < retest && !byTest: // a peer may yet show that it does better
	case q.run.sure() && (!q.run.doubtful() || now.Sub(p.served) > spec.SampleTime && !(byTest && p.testWorks)):
		p.fault = &fault{step: q.run.step, doubtful: q.run.doubtful(), queued: f.queued, all: !s.servedSince(q.run.since)}
	case byTest && p.testWorks:
		p.fault = &fault{step: f.test, byTest: true, queued: f.queued, all: !s.servedSince(p.served)}
	}
}

func (p *port) noteTest(now time.Time, step spec.Step, whole bool) {
	if p.tested = now; step == "" {
		return
	}
	p.testFails = fails(step)
	p.testWorks = p.testWorks || !p.testFails
	if whole && !p.testFails {
		p.wholePause = min(max(2*p.wholePause, firstWholePause), longestWholePause)
		p.wholeAfter = now.Add(p.wholePause)
	}
}

// giveUp begins a yield. Even one that tests can end has a last trial: the repair may admit clients alone.
func (s *service) giveUp(now time.Time, y yield) {
	if s.relapses++; !s.onTrial || now.Sub(s.returned) > relapseWithin {
		s.relapses = 0
	}
	wait := firstTrial
	for range s.relapses {
		wait = min(4*wait, lastTrial)
	}
	if y.shown {
		wait = lastTrial
	}
	y.reason, y.until = describe(s.at.Addr, y.port, y.step), now.Add(wait)
	s.reset()
	s.yield = &y
}

// takeBack ends a yield. Clients have gone on failing until the buckets had moved, and that must not count again.
func (s *service) takeBack(now time.Time, onTrial bool) {
	s.reset()
	s.returned, s.onTrial = now, onTrial
}

// retested ends a yield whose test passes again. The first test after a verdict of the sample tells whether tests
// show the fault at all.
func (s *service) retested(now time.Time, y *yield, f finding) {
	s.next = now.Add(retest)
	p := s.port(y.port)
	p.noteTest(now, f.test, false)
	switch {
	case s.yield != y:
	case y.shown && f.test == spec.StepComplete:
		s.takeBack(now, false)
	case !y.tested && fails(f.test) && (p.testWorks || f.better):
		y.shown, y.until = true, now.Add(lastTrial)
	}
	y.tested = true
}

// compared ends the wait for a trial if clients fail on the peers: this node may have been repaired (rule H5).
func (s *service) compared(now time.Time, y *yield, peersTroubled bool) {
	if s.next = now.Add(retest); s.yield == y && peersTroubled {
		s.takeBack(now, true)
	}
}
