package handshake

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"earshot/coordinator/protocol"
	"earshot/coordinator/status/warning"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// A service is what this node has seen of one service's clients. Its methods read no clock.
type service struct {
	name  string
	at    *address
	named []spec.Port // none: all
	owns  bool        // this node owns a bucket
	// repliesToAll: each datagram is a request, as udp_repeat says.
	repliesToAll bool

	ownsSince     time.Time // the node has had buckets and a lease since then; zero: it has not
	ports         map[spec.Port]*port
	lastOtherPort time.Time // the last sample on a port that is not known to be in use
	jobRunning    bool

	yield    *yield
	nextLook time.Time // when to look for a repair
	resumed  time.Time // when the last yield ended
}

// A fault is a failure that no other node can cure.
type fault struct {
	step     spec.Step
	found    time.Time
	doubtful bool
	queued   bool // connections wait for the server
	all      bool // no client of the service gets through
}

const (
	maxPorts = 32
	// firstUnreserved is the first port that a server may open for one client alone, as FTP does. A test handshake
	// would take that client's place.
	firstUnreserved = 1024
)

func newService(v spec.Service, at *address) *service {
	s := &service{name: v.Name, at: at, named: v.Ports, ports: map[spec.Port]*port{}}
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

// testable reports whether a test may go to the port. No server gets a test datagram.
func (s *service) testable(p spec.Port) bool {
	if p.Protocol == spec.UDP {
		return s.has(p)
	}
	return p.Protocol == spec.TCP && (slices.Contains(s.named, p) || p.Number < firstUnreserved && s.has(p))
}

// port returns the record of a port of the service, and makes room for a new one.
func (s *service) port(at spec.Port) *port {
	if s.ports[at] != nil {
		return s.ports[at]
	}
	unnamed := slices.DeleteFunc(s.allPorts(), func(p *port) bool { return slices.Contains(s.named, p.Port) })
	if len(unnamed) >= maxPorts {
		delete(s.ports, slices.MinFunc(unnamed, func(a, b *port) int { return a.lastServed.Compare(b.lastServed) }).Port)
	}
	s.ports[at] = &port{Port: at}
	return s.ports[at]
}

func (s *service) allPorts() []*port {
	return slices.SortedFunc(maps.Values(s.ports), func(a, b *port) int {
		return int(a.Protocol)<<16 + int(a.Number) - int(b.Protocol)<<16 - int(b.Number)
	})
}

// record classifies the result of a sample as completed, failed or silent, or drops it (H1).
func (s *service) record(r result) {
	at, client := portOf(r.Flow), r.Client.Addr()
	exists := r.step == spec.StepComplete || r.step == spec.StepWrongSource
	if !s.has(at) {
		return
	}
	if s.ports[at] == nil && !exists {
		s.lastOtherPort = r.began
		return
	}
	p := s.port(at)
	p.lastSample = protocol.Latest(p.lastSample, r.began)
	p.replies = p.replies || exists
	if r.Protocol == spec.UDP && r.step == spec.StepNoReply {
		r.step = s.unanswered(p)
	}
	if r.answered() && r.began.After(p.lastSYNACK) {
		p.noteSYNACK(r.began)
	}
	o := outcome{client: r.Client, began: r.began, step: r.step}
	if r.noSocket {
		p.lastNoSocket = r.began
	}
	switch {
	case r.early, r.began.Before(s.resumed):
		return
	case r.step == spec.StepComplete:
	case r.step == spec.StepAborted, r.step == stepSaysNothing:
		return
	case r.proven, p.hasServed(client):
		o.kind = failed
	case r.step == spec.StepNoACK, r.step == stepUnanswered:
		o.kind = silent
	case r.Protocol == spec.UDP && (p.test.step != spec.StepComplete || p.inUse()): // a client does not repeat a datagram as it does a SYN
		o.kind = silent
	default: // conntrack also lacks the flows of other zones, and those that IPVS forwards
		return
	}
	p.note(o)
}

// What a datagram without a reply can count for, beside spec.StepComplete.
const (
	stepUnanswered  spec.Step = "unanswered"
	stepSaysNothing spec.Step = "says_nothing"
)

// unanswered judges a datagram that has passed the firewall, and got no reply.
func (s *service) unanswered(p *port) spec.Step {
	// The kernel limits its ICMP errors, so some datagrams to a dead server get none.
	refuses := p.lastSample.Sub(p.lastNoSocket) < spec.SampleTime
	switch {
	case s.repliesToAll:
		return stepUnanswered
	case p.replies, refuses:
		return stepSaysNothing
	}
	return spec.StepComplete // as with syslog
}

// followMap notes which of the served clients can come again.
func (s *service) followMap(v cluster.Service, node string) {
	s.owns = v.Map.Any(func(slot cluster.Slot) bool { return slot.Owner == node })
	hash := v.Spec()
	for _, p := range s.ports {
		for i, one := range p.visits {
			p.visits[i].moved = v.Map.At(hash.Bucket(one.client, p.Number)).Owner != node
		}
		if !s.owns {
			p.fault = nil
		}
	}
}

// follow notes whether clients can come.
func (s *service) follow(now time.Time, leased bool) {
	s.ownsSince = cmp.Or(s.ownsSince, now)
	if !s.owns || !leased {
		s.ownsSince = time.Time{}
	}
}

// reset forgets all failures.
func (s *service) reset() {
	s.yield, s.ownsSince = nil, time.Time{}
	for _, p := range s.ports {
		p.outcomes, p.fault, p.test.step, p.suspectSince = nil, nil, "", time.Time{}
	}
}

// resume ends a yield. Clients have gone on failing until the buckets had moved, and that must not count again.
func (s *service) resume(now time.Time) {
	s.reset()
	s.resumed = now
}

// keepFault remembers why the node has yielded. A filter in front of it leaves nothing to sample, and no peer may be left
// for a test.
func (s *service) keepFault(now time.Time) {
	if y := s.yield; y.testFailed {
		s.port(y.port).unrepaired = &fault{step: y.step, found: now, doubtful: !y.awaitsTest}
	}
}

// disproofTime covers a client that has to repeat its SYN, and the delay of its sample.
const disproofTime = 3 * time.Second

// faultOf is the fault of a port, or nil. One from before a yield counts when clients have had the time to disprove it.
func (s *service) faultOf(p *port, now time.Time) *fault {
	if p.fault != nil || p.unrepaired == nil || s.ownsSince.IsZero() || now.Sub(s.ownsSince) < disproofTime {
		return p.fault
	}
	f := *p.unrepaired
	f.all = !s.servedSince(f.found)
	return &f
}

// servedSince reports whether any handshake of the service has completed since a time.
func (s *service) servedSince(since time.Time) bool {
	return slices.ContainsFunc(s.allPorts(), func(p *port) bool { return p.lastServed.After(since) })
}

// troubled reports that the node cannot take a peer's clients.
func (s *service) troubled(now time.Time) bool {
	return s.yield != nil || slices.ContainsFunc(s.allPorts(), func(p *port) bool {
		e := p.evidence(now, s.ownsSince, nil)
		return p.fault.isCertain() || e.lostClients > 0 && !e.provesService()
	})
}

// expectsClients reports that the node has just got its buckets, or has had clients a moment ago.
func (s *service) expectsClients(now time.Time) bool {
	lately := func(p *port) bool { return now.Sub(p.lastSYNACK) < spec.SampleTime }
	return !s.ownsSince.IsZero() && (now.Sub(s.ownsSince) < spec.SampleTime || slices.ContainsFunc(s.allPorts(), lately))
}

// warnings returns at most one warning for the service: the first fault that is not in doubt.
func (s *service) warnings(now time.Time) (found []warning.Warning) {
	for _, p := range s.allPorts() {
		if f := s.faultOf(p, now); f != nil && (found == nil || !f.doubtful) {
			found = []warning.Warning{f.warning(s, p.Port)}
			if !f.doubtful {
				break
			}
		}
	}
	return found
}
