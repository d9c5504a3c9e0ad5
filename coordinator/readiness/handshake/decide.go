package handshake

import (
	"cmp"
	"context"
	"maps"
	"net/netip"
	"slices"
	"time"

	"earshot/coordinator/protocol"
	"earshot/internal/supervisor"
	"earshot/nft/spec"
	"earshot/raftstore/cause"
)

// A yield is the record of a service that the node has given up. Package readiness keeps its hold-down (H5).
type yield struct {
	port        spec.Port
	step        spec.Step
	lastFailure time.Time
	tested      bool // a test handshake was made since the failure began
	testFailed  bool // a test has failed, so the next test that passes shows the repair
	awaitsTest  bool // a test is sure to pass after the repair. Otherwise clients get a trial
}

// decide begins what a service needs next. The caller holds the lock.
func (m *Monitor) decide(ctx context.Context, now time.Time, s *service, alone bool) {
	noPeerServes := func() bool { return alone || len(m.readyPeers(s.name, true)) == 0 }
	switch {
	case s.yield == nil:
	case noPeerServes():
		s.keepFault(now)
		m.endYield(s, false)
	case !m.Ready.Has(s.name, cause.Handshakes):
		m.endYield(s, false)
	}
	switch {
	case s.jobRunning || m.jobs == maxJobs:
	case s.yield != nil && !now.Before(s.nextLook):
		s.nextLook = now.Add(retest)
		m.lookForRepair(ctx, s, s.yield)
	case s.yield == nil && !s.ownsSince.IsZero():
		// A new fault goes before a known one, and then the port that has waited longest for a test.
		ports := s.allPorts()
		slices.SortStableFunc(ports, func(a, b *port) int {
			return cmp.Or(a.nextVerdict.Compare(b.nextVerdict), a.test.at.Compare(b.test.at))
		})
		for _, p := range ports {
			m.examine(ctx, now, s, p)
			if s.jobRunning {
				return
			}
		}
	}
}

// startJob runs slow work for a service in a goroutine. The next step calls the work's result under the lock, with the
// newest samples. The caller holds the lock.
func (m *Monitor) startJob(s *service, work func() (result func(now time.Time))) {
	s.jobRunning = true
	m.jobs++
	m.work.Go(func() {
		result := func(time.Time) {}
		_ = supervisor.Do(Part, func() { result = work() })
		m.mu.Lock()
		defer m.mu.Unlock()
		m.results = append(m.results, func(now time.Time) {
			s.jobRunning = false
			m.jobs--
			if m.services[s.name] == s {
				result(now)
			}
		})
	})
}

// examine compares a suspect port with the peers, or makes the test handshake that is due.
func (m *Monitor) examine(ctx context.Context, now time.Time, s *service, p *port) {
	e := p.evidence(now, s.ownsSince, nil)
	calibrate := e.failures == 0 && p.needsCalibration(now)
	due, whole := p.wantsTest(now, s.ownsSince, e.failureRun)
	switch {
	case !e.suspect || e.provesService():
		m.conclude(now, s, p, e, comparison{})
	case now.Before(p.nextVerdict):
	case e.isTested() && now.Sub(p.test.at) > retest/2: // the fault may be over
		due = true
	default:
		c := comparison{crowded: p.outcomes.crowded(now), entry: m.entries[s.at.Addr] == m.Node, passedOnPeer: p.test.passedOnPeer}
		address := s.at.Address
		m.startJob(s, func() func(time.Time) {
			c = m.compare(ctx, s.name, address, p.Port, e, c)
			return func(now time.Time) {
				p.nextVerdict = now.Add(min(busyStep+now.Sub(cmp.Or(p.suspectSince, now))/4, retest))
				if !s.ownsSince.IsZero() {
					m.conclude(now, s, p, p.evidence(now, s.ownsSince, c.open), c)
				}
			}
		})
		return
	}
	if !due && !calibrate || !s.testable(p.Port) {
		return
	}
	m.startJob(s, func() func(time.Time) {
		step := m.test(ctx, s.name, p.Port, whole, false)
		return func(ended time.Time) {
			p.noteTest(ended, step, whole)
			p.test.arrived = p.lastTestSYN.After(now)
			if calibrate {
				p.test.calibrate()
			}
		}
	})
}

// compare fills in the parts of a comparison that need the kernel or the peers.
func (m *Monitor) compare(ctx context.Context, service string, address spec.Address, at spec.Port, e evidence, c comparison) comparison {
	if at.Protocol == spec.TCP {
		waiting, _ := m.Network.Listening(address.Addr) // unknown counts as none
		c.queued, c.open = waiting[at.Number] > 0, m.Network.OpenConnections(netip.AddrPortFrom(address.Addr, at.Number))
	}
	c.noRoute = e.step == stepUnanswered && m.lacksRoutes(address, e.failureRun)
	// A full queue goes with the load, which would overload the next node. The health check knows busy from hung.
	if c.queued {
		return c
	}
	// If all clients pause, the peers' last ones come a moment after this node's.
	q := Request{Service: service, Port: at.String(), Since: e.silence - shortestQuiet/2, Direct: c.entry}
	q.Test, q.Whole = e.isTested(), e.step == spec.StepNoACK
	if e.failures > 0 {
		q.Since = time.Since(e.first)
	}
	c.peers = m.reports(ctx, m.somePeers(service), q)
	return c
}

// lacksRoutes reports that the node has no route to any host of a run.
func (m *Monitor) lacksRoutes(from spec.Address, r failureRun) bool {
	without, err := m.Network.RepliesBy(from, "", slices.Collect(maps.Keys(r.byHost)))
	return err == nil && len(without) == len(r.byHost)
}

// conclude acts on the verdict. A fault stays until a client is served, or nothing fails any more.
func (m *Monitor) conclude(now time.Time, s *service, p *port, e evidence, c comparison) {
	step, tested := e.step, e.isTested()
	if tested && e.proven == 0 {
		step = p.test.step
	}
	if e.suspect {
		p.suspectSince = cmp.Or(p.suspectSince, now)
	}
	switch v := e.judge(c, p.test.hasPassed); {
	case v == yields:
		s.reset()
		p.test.unwanted = p.test.unwanted && !e.firstTest
		s.yield = &yield{
			port: p.Port, step: step, lastFailure: cmp.Or(e.last, now),
			tested: tested, testFailed: tested, awaitsTest: tested && (p.test.hasPassed || !e.sure()),
		}
		m.holdDown(s)
	case v == outage:
		p.lastOutage = now
		p.fault = &fault{step: step, found: now, queued: c.queued, all: !s.servedSince(protocol.Latest(p.lastServed, e.first))}
	case v == inDoubt && now.Sub(p.suspectSince) >= p.doubtTime():
		p.fault = &fault{step: step, found: now, doubtful: true}
	case p.fault.isRecentWrongSource(now): // a tunnel tries seldom
	case v == serves && e.suspect:
		p.fault = nil
	case e.failures == 0 && !tested:
		p.fault, p.suspectSince, p.nextVerdict = nil, time.Time{}, time.Time{}
	case e.lacksReplies(): // admitted hosts are clients, and may only pause
	case p.fault.isCertain() && e.failsOnlyStrangers():
		p.fault = nil
	}
}

// isCertain reports that there is a fault, and no doubt about it.
func (f *fault) isCertain() bool { return f != nil && !f.doubtful }

func (f *fault) isRecentWrongSource(now time.Time) bool {
	return f != nil && f.step == spec.StepWrongSource && now.Sub(f.found) < proofLasts
}

func (e evidence) lacksReplies() bool { return e.step == spec.StepNoReply || e.step == stepUnanswered }

func (e evidence) failsOnlyStrangers() bool { return !e.suspect && !e.isTested() && e.lostClients == 0 }

// holdDown reports a yield to package readiness. Even a yield that a test can end has a time limit, because the repair
// may admit clients and not the nodes.
func (m *Monitor) holdDown(s *service) {
	m.Ready.HoldDown(s.name, cause.Handshakes, describe(s.at.Addr, s.yield.port, s.yield.step), s.yield.awaitsTest)
}

func (m *Monitor) endYield(s *service, repaired bool) {
	if s.yield != nil {
		m.Ready.EndHoldDown(s.name, cause.Handshakes, repaired)
		s.resume(time.Now())
	}
}

// lookForRepair ends a yield whose test passes again. A yield that waits for a trial also ends when clients fail on the
// peers, too.
func (m *Monitor) lookForRepair(ctx context.Context, s *service, y *yield) {
	byTest := y.testFailed || !y.tested
	byPeers := y.tested && !y.awaitsTest
	m.startJob(s, func() func(time.Time) {
		var step spec.Step
		if byTest {
			step = m.test(ctx, s.name, y.port, y.step == spec.StepNoACK, false)
		}
		peersFail := byPeers && m.allTroubled(ctx, s.name, y.port)
		// A test datagram reaches no server, so only the health check sees one return.
		serverBack := y.port.Protocol == spec.UDP && m.Ready.Recovered(s.name).After(y.lastFailure)
		return func(now time.Time) {
			p := s.port(y.port)
			p.noteTest(now, step, false)
			y.tested = true
			y.testFailed = y.testFailed || fails(step)
			switch {
			case s.yield != y:
			case peersFail, serverBack && !y.awaitsTest, y.testFailed && step == spec.StepComplete:
				m.endYield(s, !peersFail)
			case !y.awaitsTest && fails(step) && p.test.hasPassed:
				y.awaitsTest = true
				m.holdDown(s)
			}
		}
	})
}
