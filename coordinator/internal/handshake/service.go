package handshake

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"earshot/internal/warning"
	"earshot/nft/spec"
)

// A service is what this node has seen of the clients of one. Its methods read no clock.
type service struct {
	name  string
	at    *address
	named []spec.Port // none: all
	owns  bool        // any bucket

	since     time.Time // the node has had buckets and a lease since then; zero: it has not
	ports     map[spec.Port]*port
	known     map[netip.Addr]bool // clients that have completed a handshake here
	missed    time.Time           // the last sample on a port that is not known to be in use
	inquiring bool
	next      time.Time // no inquiry before it

	yield    *yield
	returned time.Time // from the last yield
	onTrial  bool      // no test has shown the repair
	relapses int       // yields in a row that came soon after a trial
}

// A port is one that clients use. On others, only scanners fail.
type port struct {
	spec.Port
	outcomes outcomes
	served   time.Time     // the last completion
	answered time.Time     // the last SYN-ACK
	gap      time.Duration // the usual time between two of those
	sure     time.Time     // since when the outcomes prove a fault
	busy     time.Time     // a peer has last told of completions

	tested     time.Time
	testWorks  bool          // a test handshake has passed, so a firewall admits the nodes
	testFails  bool          // the last one
	wholePause time.Duration // after a whole test that passed
	wholeAfter time.Time

	fault *fault
}

// A fault is a failure that no other node can cure.
type fault struct {
	step             spec.Step
	doubtful, byTest bool
	queued           bool // connections wait for the server
	all              bool // no client of the service gets through
}

const (
	maxPorts = 32
	maxKnown = 1024
	// firstUnreserved is the first port that a server may open for one client alone, as FTP does. A test handshake
	// would take that client's place.
	firstUnreserved = 1024
)

func newService(v spec.Service, at *address) *service {
	s := &service{name: v.Name, at: at, named: v.Ports, ports: map[spec.Port]*port{}, known: map[netip.Addr]bool{}}
	for _, p := range v.Ports {
		if p.Last == 0 && p.Protocol.HasPorts() {
			s.ports[p] = &port{Port: p}
		}
	}
	return s
}

func (s *service) has(p spec.Port) bool {
	return len(s.named) == 0 || slices.ContainsFunc(s.named, p.Meets)
}

// testable reports whether a test handshake may go to the port.
func (s *service) testable(p spec.Port) bool {
	return p.Protocol == spec.TCP && (slices.Contains(s.named, p) || p.Number < firstUnreserved && s.has(p))
}

// port returns the record of a port of the service, and makes room for a new one.
func (s *service) port(at spec.Port) *port {
	if s.ports[at] != nil {
		return s.ports[at]
	}
	unnamed := slices.DeleteFunc(s.allPorts(), func(p *port) bool { return slices.Contains(s.named, p.Port) })
	if len(unnamed) >= maxPorts {
		delete(s.ports, slices.MinFunc(unnamed, func(a, b *port) int { return a.served.Compare(b.served) }).Port)
	}
	s.ports[at] = &port{Port: at}
	return s.ports[at]
}

func (s *service) allPorts() []*port {
	return slices.SortedFunc(maps.Values(s.ports), func(a, b *port) int {
		return int(a.Protocol)<<16 + int(a.Number) - int(b.Protocol)<<16 - int(b.Number)
	})
}

// record takes in the result of a sample (rule H1).
func (s *service) record(r result) {
	at, client := spec.Port{Protocol: r.Protocol, Number: r.Server.Port()}, r.Client.Addr()
	exists := r.step == spec.StepComplete || r.step == spec.StepWrongSource
	if !s.has(at) {
		return
	}
	if s.ports[at] == nil && !exists {
		s.missed = r.began
		return
	}
	p := s.port(at)
	if r.answered() && r.began.After(p.answered) {
		p.answer(r.began)
	}
	o := outcome{client: r.Client, began: r.began, step: r.step}
	switch {
	case r.early, r.began.Before(s.returned):
		return
	case r.step == spec.StepComplete:
		if len(s.known) >= maxKnown {
			clear(s.known)
		}
		s.known[client], p.served = true, r.began
		if p.testWorks && p.testFails && r.began.After(p.tested) { // the repair may admit clients alone, so learn anew
			p.testWorks, p.tested = false, time.Time{}
		}
	case r.step == spec.StepAborted, r.Protocol == spec.UDP && r.step == spec.StepNoReply: // many datagrams ask for none
		return
	case r.proven, s.known[client]:
		o.kind = failed
	case r.step == spec.StepNoACK:
		o.kind = silent
	default: // conntrack also lacks the flows of other zones, and those that IPVS forwards
		return
	}
	p.outcomes = p.outcomes.add(o)
}

func (p *port) answer(at time.Time) {
	if !p.answered.IsZero() {
		p.gap += (min(at.Sub(p.answered), longestQuiet) - p.gap) / 8
	}
	p.answered = at
}

// follow notes whether clients can come, and ends faults that are over.
func (s *service) follow(now time.Time, leased bool) {
	if !s.owns || !leased {
		s.since = time.Time{}
	} else if s.since.IsZero() {
		s.since = now
	}
	for _, p := range s.ports {
		switch f := p.fault; {
		case f == nil:
		case !s.owns, f.byTest && (!p.testFails || !p.testWorks), !f.byTest && p.outcomes.calm(now):
			p.fault = nil
		}
	}
}

// reset forgets all failures.
func (s *service) reset() {
	s.yield, s.since = nil, time.Time{}
	for _, p := range s.ports {
		p.outcomes, p.fault = nil, nil
	}
}

// servedSince reports whether any handshake of the service has completed since a time.
func (s *service) servedSince(since time.Time) bool {
	return slices.ContainsFunc(s.allPorts(), func(p *port) bool { return p.served.After(since) })
}

// troubled reports that the node is no refuge for another one's clients.
func (s *service) troubled(now time.Time) bool {
	return s.yield != nil || slices.ContainsFunc(s.allPorts(), func(p *port) bool {
		r := p.outcomes.run(now)
		return p.fault != nil && !p.fault.doubtful || r.proven >= suspectLead && r.failing >= sureClients && !r.completes
	})
}

// expectsClients reports that the node has just got its buckets, or has had clients a moment ago.
func (s *service) expectsClients(now time.Time) bool {
	lately := func(p *port) bool { return now.Sub(p.answered) < spec.SampleTime }
	return !s.since.IsZero() && (now.Sub(s.since) < spec.SampleTime || slices.ContainsFunc(s.allPorts(), lately))
}

// warnings has one for the service at most: the first fault that is not in doubt.
func (s *service) warnings() (found []warning.Warning) {
	for _, p := range s.allPorts() {
		if f := p.fault; f != nil && (found == nil || !f.doubtful) {
			if found = []warning.Warning{f.warning(s, p.Port)}; !f.doubtful {
				break
			}
		}
	}
	return found
}
